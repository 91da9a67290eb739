//! Hosts that came back before they were announced.
//!
//! When three hosts of a group have come back without a page within ten minutes, one warning counts
//! them. It ends ten minutes after the last one.

use std::collections::BTreeMap;

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

use crate::tracker::{
    clocks::known::KnownHosts,
    thresholds::{BACKOFF_QUIET, MAX_SKEW},
    values::{Clock, group_of, sort},
};

/// The hosts that no ticket of restarts counts yet, by their keys.
#[derive(Debug, Default)]
pub struct Restarts {
    /// Since when unannounced hosts have been without a symptom.
    expected: BTreeMap<u64, Clock>,
    back: BTreeMap<u64, Clock>,
    has_news: bool,
}

impl Restarts {
    pub fn expect(&mut self, fleet: &Fleet, host: TargetIndex, clock: Clock) {
        self.expected.extend(fleet.target(host).map(|target| (fleet.key_of(target), clock)));
    }

    pub fn note_up(&mut self, fleet: &Fleet, host: TargetIndex, clock: Clock) {
        let target = fleet.target(host).filter(|_| !self.expected.is_empty());
        if let Some((key, _)) =
            target.and_then(|target| self.expected.remove_entry(&fleet.key_of(target)))
        {
            self.back.insert(key, clock);
            self.has_news = true;
        }
    }

    /// Returns the hosts that are back by group and owner, if there is a new one among them.
    pub fn take_news(&mut self, known: KnownHosts<'_>, clock: Clock) -> Vec<Vec<TargetIndex>> {
        let fleet = known.fleet;
        self.expected.retain(|_, since| clock < *since + MAX_SKEW);
        if !std::mem::take(&mut self.has_news) {
            return Vec::new();
        }
        self.back.retain(|_, since| clock < *since + BACKOFF_QUIET);
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for host in self.back.keys().filter_map(|&key| fleet.find_key(key)) {
            let key = (group_of(fleet, host), known.audience(host).owner);
            groups.entry(key).or_default().push(host);
        }
        groups.values_mut().for_each(sort);
        groups.into_values().collect()
    }

    /// Forgets the hosts that a ticket now counts.
    pub fn note_counted(&mut self, fleet: &Fleet, hosts: &[TargetIndex]) {
        for target in hosts.iter().filter_map(|&host| fleet.target(host)) {
            self.back.remove(&fleet.key_of(target));
        }
    }
}
