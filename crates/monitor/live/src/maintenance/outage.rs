//! The outage that a silence is meant for. When it has recovered, the silence ends for all hosts,
//! because a host that stays down has a fault of its own.

use std::collections::{BTreeSet, HashSet};

use serde::{Deserialize, Serialize};

use super::HostList;

/// An incident at the moment when it was silenced. It is saved on disk and sent to other monitors:
/// add fields with a default, and rename none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilencedOutage {
    /// How many hosts had its symptom.
    hosts: usize,
    /// Whether that symptom is silence. A host that returns as a zombie has then recovered from it.
    is_silence: bool,
    /// The services that the incident is about; empty: any.
    services: BTreeSet<String>,
}

impl SilencedOutage {
    /// Describes the outage of these hosts. `is_alive` takes the key of a host.
    pub fn new(
        lists: &[&HostList],
        services: BTreeSet<String>,
        is_alive: &dyn Fn(u64) -> bool,
    ) -> Self {
        let mut outage = Self { hosts: 0, is_silence: false, services };
        let all = outage.count_failing(lists, is_alive);
        let silent = Self { is_silence: true, ..outage.clone() }.count_failing(lists, is_alive);
        outage.is_silence = 2 * silent > all;
        outage.hosts = if outage.is_silence { silent } else { all };
        outage
    }

    /// Returns whether at least half of its hosts have recovered, given those that are still listed.
    pub fn has_recovered(&self, lists: &[&HostList], is_alive: &dyn Fn(u64) -> bool) -> bool {
        2 * self.count_failing(lists, is_alive) <= self.hosts
    }

    fn count_failing(&self, lists: &[&HostList], is_alive: &dyn Fn(u64) -> bool) -> usize {
        let is_meant = |name: &String| self.services.is_empty() || self.services.contains(name);
        let lists = lists.iter().filter(|list| list.service.as_ref().is_none_or(is_meant));
        let keys = lists.flat_map(|list| list.keys.iter().copied());
        let failing: HashSet<_> = keys.filter(|&key| !(self.is_silence && is_alive(key))).collect();
        failing.len()
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn list(keys: Range<u64>, service: Option<&str>) -> HostList {
        HostList {
            hosts: String::new(),
            keys: keys.collect(),
            until_up: true,
            service: service.map(str::to_owned),
        }
    }

    #[test]
    fn dark_rack_recovers_when_half_of_it_is_up_or_answers() {
        let outage = SilencedOutage::new(&[&list(0..10, None)], BTreeSet::new(), &|_| false);
        assert!(!outage.has_recovered(&[&list(0..6, None)], &|_| false));
        assert!(outage.has_recovered(&[&list(0..5, None)], &|_| false));
        assert!(outage.has_recovered(&[&list(0..10, None)], &|_| true), "no service has started");
    }

    #[test]
    fn service_recovers_whatever_else_is_down_on_its_hosts() {
        let [app, cache] = ["app", "cache"].map(|service| list(0..3, Some(service)));
        let outage = SilencedOutage::new(&[&app, &cache], ["app".to_owned()].into(), &|_| true);
        assert!(!outage.has_recovered(&[&app], &|_| true));
        assert!(outage.has_recovered(&[&cache], &|_| true));
    }
}
