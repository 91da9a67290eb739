//! The outage that a silence is meant for. When it has recovered, the silence ends for all hosts,
//! because a host that stays down has a fault of its own.

use std::collections::{BTreeSet, HashSet};

use serde::{Deserialize, Serialize};

use super::HostList;

/// An incident at the moment when it was silenced. It is saved on disk and sent to other monitors:
/// add fields with a default, and rename none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilencedOutage {
    /// How many hosts had its symptom, or were removed already.
    hosts: usize,
    /// Whether that symptom is silence. A host that returns as a zombie has then recovered from it.
    is_silence: bool,
    /// The services that the incident is about; empty: any.
    services: BTreeSet<String>,
}

/// What has become of a listed host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It answers, if only as a zombie.
    Alive,
    /// It does not answer, or may be in a list that is unread.
    Silent,
    /// It has left the inventory.
    Removed,
}

impl SilencedOutage {
    /// Describes the outage of these hosts. `presence` takes the key of a host.
    pub fn new(
        lists: &[&HostList],
        services: BTreeSet<String>,
        presence: &dyn Fn(u64) -> Presence,
    ) -> Self {
        let mut outage = Self { hosts: 0, is_silence: false, services };
        let [alive, silent, removed] = outage.count(lists, presence);
        outage.is_silence = silent > alive;
        outage.hosts = outage.failing(alive, silent) + removed;
        outage
    }

    /// Returns whether at least half of its hosts have recovered, given those that are still
    /// listed. Removed hosts can never recover, so they are in neither count.
    pub fn has_recovered(&self, lists: &[&HostList], presence: &dyn Fn(u64) -> Presence) -> bool {
        let [alive, silent, removed] = self.count(lists, presence);
        let hosts = self.hosts.saturating_sub(removed);
        hosts > 0 && 2 * self.failing(alive, silent) <= hosts
    }

    const fn failing(&self, alive: usize, silent: usize) -> usize {
        if self.is_silence { silent } else { alive + silent }
    }

    /// Counts the listed hosts of the outage in the order of [`Presence`].
    fn count(&self, lists: &[&HostList], presence: &dyn Fn(u64) -> Presence) -> [usize; 3] {
        let is_meant = |name: &String| self.services.is_empty() || self.services.contains(name);
        let lists = lists.iter().filter(|list| list.service.as_ref().is_none_or(is_meant));
        let keys: HashSet<_> = lists.flat_map(|list| list.keys.iter().copied()).collect();
        let mut counts = [0; 3];
        for key in keys {
            counts[presence(key) as usize] += 1;
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::{
        Presence::{Alive, Removed, Silent},
        *,
    };

    fn list(keys: Range<u64>, service: Option<&str>) -> HostList {
        HostList {
            were_silent: false,
            hosts: String::new(),
            keys: keys.collect(),
            until_up: true,
            service: service.map(str::to_owned),
        }
    }

    #[test]
    fn dark_rack_recovers_when_half_of_it_is_up_or_answers() {
        let outage = SilencedOutage::new(&[&list(0..10, None)], BTreeSet::new(), &|_| Silent);
        assert!(!outage.has_recovered(&[&list(0..6, None)], &|_| Silent));
        assert!(outage.has_recovered(&[&list(0..5, None)], &|_| Silent));
        assert!(outage.has_recovered(&[&list(0..10, None)], &|_| Alive), "no service has started");
    }

    #[test]
    fn removed_hosts_are_in_neither_count() {
        let six_removed = |key| if key < 6 { Removed } else { Silent };
        let all = list(0..10, None);
        let removed_before = SilencedOutage::new(&[&all], BTreeSet::new(), &six_removed);
        let removed_later = SilencedOutage::new(&[&all], BTreeSet::new(), &|_| Silent);
        for outage in [removed_before, removed_later] {
            assert!(!outage.has_recovered(&[&list(0..9, None)], &six_removed));
            assert!(outage.has_recovered(&[&list(0..8, None)], &six_removed));
            assert!(!outage.has_recovered(&[&all], &|_| Removed), "the hosts were retired");
        }
    }

    #[test]
    fn service_recovers_whatever_else_is_down_on_its_hosts() {
        let [app, cache] = ["app", "cache"].map(|service| list(0..3, Some(service)));
        let outage = SilencedOutage::new(&[&app, &cache], ["app".to_owned()].into(), &|_| Alive);
        assert!(!outage.has_recovered(&[&app], &|_| Alive));
        assert!(outage.has_recovered(&[&cache], &|_| Alive));
    }
}
