//! Derives the secrets of the ciphers from the cluster's key.

use probe_common::siphash::{Key, siphash24};

/// Keeps the secrets apart. The numbers belong to the cluster's protocol.
#[derive(Clone, Copy)]
pub enum Purpose {
    Streams = 0,
    Datagrams = 1,
}

/// Returns a secret of 256 bits from the 128 of a key.
pub fn secret(key: &Key, purpose: Purpose) -> [u8; 32] {
    let mut secret = [0; 32];
    for (part, number) in secret.as_chunks_mut::<8>().0.iter_mut().zip(0..) {
        *part = siphash24(key, [number, purpose as u64, 0, 0, 0, 0, 0]).to_le_bytes();
    }
    secret
}
