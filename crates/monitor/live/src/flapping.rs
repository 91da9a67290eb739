//! Targets and services that are flapping.

use std::{
    collections::HashSet,
    hash::Hash,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The indexes or keys of the flapping targets and services. Only the publisher writes them.
#[derive(Debug)]
pub struct Flapping<K>(Mutex<HashSet<K>>);

impl<K> Default for Flapping<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Copy + Eq + Hash> Flapping<K> {
    /// Records whether a target or service is flapping.
    pub fn set(&self, who: K, is_flapping: bool) {
        let mut all = self.lock();
        if is_flapping {
            all.insert(who);
        } else {
            all.remove(&who);
        }
    }

    /// Returns a copy of the set, so that the publisher never waits for a reader.
    pub fn all(&self) -> HashSet<K> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, HashSet<K>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
