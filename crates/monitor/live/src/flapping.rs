//! Targets and services that are flapping.

use std::{
    collections::HashSet,
    hash::Hash,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

/// The indexes or keys of the flapping targets and services. Only the publisher writes them.
#[derive(Debug)]
pub struct Flapping<K> {
    all: Mutex<HashSet<K>>,
    changes: AtomicU64,
}

impl<K> Default for Flapping<K> {
    fn default() -> Self {
        Self {
            all: Mutex::default(),
            changes: AtomicU64::new(0),
        }
    }
}

impl<K: Copy + Eq + Hash> Flapping<K> {
    /// Records whether a target or service is flapping.
    pub fn set(&self, who: K, is_flapping: bool) {
        let mut all = self.lock();
        let has_changed = if is_flapping {
            all.insert(who)
        } else {
            all.remove(&who)
        };
        self.changes
            .fetch_add(has_changed.into(), Ordering::Release);
    }

    /// Returns a copy of the set, so that the publisher never waits for a reader.
    pub fn all(&self) -> HashSet<K> {
        self.lock().clone()
    }

    /// Returns how often the set has changed.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    fn lock(&self) -> MutexGuard<'_, HashSet<K>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
