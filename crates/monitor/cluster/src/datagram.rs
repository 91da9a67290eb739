//! Seals the datagrams of the gossip, so that only monitors with the key of the cluster can write or read them.

use std::io;

use chacha20poly1305::{KeyInit as _, XChaCha20Poly1305, XNonce, aead::Aead as _};
use heartprobe_os::random;
use probe_common::siphash::Key;

use super::secret::{Purpose, secret};

/// The largest datagram, bytes: it fits into every network that carries IPv6.
pub const MOST_BYTES: usize = 1_200;
/// The size of a nonce, bytes: long enough to be drawn at random for each datagram.
const NONCE: usize = 24;
/// What sealing adds to a message, bytes: a nonce and a tag.
pub const SEAL: usize = NONCE + 16;

/// Seals with the first key, and opens with both.
pub struct DatagramCipher([XChaCha20Poly1305; 2]);

impl DatagramCipher {
    /// Makes a cipher from the current key of the cluster and another one that is accepted.
    pub fn new(keys: &[Key; 2]) -> Self {
        Self(keys.map(|key| XChaCha20Poly1305::new(&secret(&key, Purpose::Datagrams).into())))
    }

    /// Returns a datagram that contains a message.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub fn seal(&self, message: &[u8]) -> io::Result<Vec<u8>> {
        let nonce: [u8; NONCE] = random::bytes()?;
        let sealed = self.0[0].encrypt(&XNonce::from(nonce), message);
        let sealed = sealed.map_err(|_| io::Error::other("the message is too long"))?;
        Ok([&nonce[..], &sealed].concat())
    }

    /// Returns the message in a datagram; `None` if it was not sealed with one of the keys.
    pub fn open(&self, datagram: &[u8]) -> Option<Vec<u8>> {
        let (&nonce, sealed) = datagram.split_first_chunk::<NONCE>()?;
        let mut ciphers = self.0.iter();
        ciphers.find_map(|cipher| cipher.decrypt(&XNonce::from(nonce), sealed).ok())
    }
}
