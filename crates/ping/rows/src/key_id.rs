//! Tells the fleet's keys apart, without a copy of a key for each sender.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use probe_common::siphash::Key;
use zerocopy::FromZeros;

/// The fingerprint of a key. It is never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyId(u32);

impl KeyId {
    /// Returns the fingerprint of this key.
    pub fn of(key: &Key) -> Self {
        Self(key.fingerprint())
    }

    /// Returns it as [`Key::fingerprint`] does.
    pub const fn get(self) -> u32 {
        self.0
    }
}

/// A [`KeyId`] that threads share.
#[derive(Debug, Default, FromZeros)]
pub struct SharedKeyId(AtomicU32);

impl SharedKeyId {
    /// Returns the fingerprint, if there is one.
    pub fn get(&self) -> Option<KeyId> {
        Some(self.0.load(Relaxed)).filter(|&id| id != 0).map(KeyId)
    }

    /// Replaces the fingerprint.
    pub fn set(&self, key: Option<KeyId>) {
        self.0.store(key.map_or(0, |key| key.0), Relaxed);
    }
}
