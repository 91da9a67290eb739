//! Targets and services that are flapping.

use std::{
    collections::{HashMap, HashSet},
    hash::Hash,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use heartprobe_time::Moment;
use heartprobe_verdicts::flapping::RecentOutages;

/// The indexes or keys of the flapping targets and services. Only the publisher writes them.
#[derive(Debug)]
pub struct Flapping<K> {
    all: Mutex<HashMap<K, Option<RecentOutages>>>,
    changes: AtomicU64,
    /// When each service was last `dead`. Services that do not flap can make their host flap.
    last_dead: Mutex<HashMap<K, Moment>>,
}

impl<K> Default for Flapping<K> {
    fn default() -> Self {
        Self { all: Mutex::default(), changes: AtomicU64::new(0), last_dead: Mutex::default() }
    }
}

impl<K: Copy + Eq + Hash> Flapping<K> {
    /// Records whether a target or service is flapping.
    pub fn set(&self, who: K, is_flapping: bool) {
        let mut all = self.lock();
        let before = all.len();
        if is_flapping {
            all.entry(who).or_default();
        } else {
            all.remove(&who);
        }
        self.count_change(all.len() != before);
    }

    /// Records that a target or service is flapping, with these outages.
    pub fn set_outages(&self, who: K, outages: RecentOutages) {
        let is_new = self.lock().insert(who, Some(outages)).is_none();
        self.count_change(is_new);
    }

    /// Returns how often the set has changed.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    fn count_change(&self, has_changed: bool) {
        self.changes.fetch_add(has_changed.into(), Ordering::Release);
    }

    /// Returns the outages of a target or service that is flapping.
    pub fn outages(&self, who: K) -> Option<RecentOutages> {
        *self.lock().get(&who)?
    }

    /// Returns a copy of the set, so that the publisher never waits for a reader.
    pub fn all(&self) -> HashSet<K> {
        self.lock().keys().copied().collect()
    }

    /// Returns the time at which each service last ceased to be `dead`. Hold the lock briefly.
    pub fn last_dead(&self) -> MutexGuard<'_, HashMap<K, Moment>> {
        self.last_dead.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<K, Option<RecentOutages>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
