//! Targets and services that are flapping.

use std::{
    collections::HashSet,
    hash::Hash,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// Who flaps, by a number or key of each. Written by the publisher, read by everyone.
#[derive(Debug)]
pub struct Flapping<K>(Mutex<HashSet<K>>);

impl<K> Default for Flapping<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Copy + Eq + Hash> Flapping<K> {
    /// Notes whether somebody flaps.
    pub fn set(&self, who: K, is_flapping: bool) {
        let mut all = self.lock();
        if is_flapping {
            all.insert(who);
        } else {
            all.remove(&who);
        }
    }

    /// Returns all of them, as of now: the publisher must not wait for a reader.
    pub fn all(&self) -> HashSet<K> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, HashSet<K>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
