//! The current [vetoes](heartprobe_cluster::veto), which the publisher lists for the tracker.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use heartprobe_cluster::{members::MemberSet, veto::Veto};
use heartprobe_time::Moment;

/// The vetoes in the whole fleet, by the keys of their hosts.
#[derive(Debug, Default)]
pub struct VetoBoard(Mutex<HashMap<u64, VetoedHost>>);

#[derive(Clone, Copy, Debug)]
pub struct VetoedHost {
    pub veto: Veto,
    /// The monitors whose votes count.
    pub voters: MemberSet,
    pub since: Moment,
    /// Whether the host was down before. Each recovery looks like a veto for a moment.
    pub may_be_recovery: bool,
    /// Whether this monitor finds the host silent behind a dead parent.
    pub is_behind_dead_parent: bool,
}

impl VetoBoard {
    /// Returns a copy, so that the publisher never waits for a step of the tracker.
    pub fn all(&self) -> Vec<(u64, VetoedHost)> {
        self.lock().iter().map(|(&key, &host)| (key, host)).collect()
    }

    /// Replaces the entry of a host.
    pub(super) fn update(
        &self,
        key: u64,
        update: impl FnOnce(Option<VetoedHost>) -> Option<VetoedHost>,
    ) {
        let mut hosts = self.lock();
        if let Some(host) = update(hosts.remove(&key)) {
            hosts.insert(key, host);
        }
    }

    pub(super) fn retain(&self, is_listed: impl Fn(u64) -> bool) {
        let mut hosts = self.lock();
        hosts.retain(|&key, _| is_listed(key));
        hosts.shrink_to_fit();
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, VetoedHost>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
