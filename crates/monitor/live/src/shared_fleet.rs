//! The whole fleet of a sharded cluster, with its verdicts. Each monitor observes one shard, and learns the other verdicts from
//! votes. An [overview](super::overview) reads it.

use std::sync::Arc;

use arc_swap::ArcSwap;
use heartprobe_fleet::Fleet;
use probe_common::index::{ServiceIndex, TargetIndex};

use super::{events::Events, flapping::Flapping, verdicts::Verdicts};

/// The shared fleet. The publisher writes it, and everyone can read it.
#[derive(Debug, Default)]
pub struct SharedFleet {
    /// The current fleet with its verdicts.
    pub judged: ArcSwap<JudgedFleet>,
    /// The flapping targets and services, by the keys that all monitors know them by.
    pub flapping: Flapping<u64>,
    /// Every change of these verdicts.
    pub events: Events,
}

/// A fleet with the verdicts on its targets and services.
#[derive(Debug)]
pub struct JudgedFleet {
    /// The fleet.
    pub fleet: Arc<Fleet>,
    /// The verdict on each target.
    pub verdicts: Verdicts<TargetIndex>,
    /// The verdict on each service.
    pub service_verdicts: Verdicts<ServiceIndex>,
}

impl Default for JudgedFleet {
    fn default() -> Self {
        Self::new(Arc::default())
    }
}

impl JudgedFleet {
    fn new(fleet: Arc<Fleet>) -> Self {
        Self {
            verdicts: Verdicts::new(fleet.targets.len()),
            service_verdicts: Verdicts::new(fleet.services.len()),
            fleet,
        }
    }

    /// Returns the verdicts for the next fleet. Targets and services that remain keep their index and their verdict.
    #[must_use]
    pub fn followed_by(&self, fleet: Arc<Fleet>) -> Self {
        let next = Self::new(fleet);
        for (index, _) in next.fleet.iter() {
            if self.fleet.target(index).is_some() {
                next.verdicts.set(index, self.verdicts.get(index));
            }
        }
        for (index, _) in next.fleet.services() {
            if self.fleet.service(index).is_some() {
                let verdict = self.service_verdicts.get(index);
                next.service_verdicts.set(index, verdict);
            }
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use heartprobe_fleet::{Class, Group, Name, Target};
    use heartprobe_time::Moment;
    use heartprobe_verdicts::{cause::Cause, verdict::State};
    use proptest::prelude::*;

    use super::*;
    use crate::verdicts::Verdict;

    fn fleet(hosts: &BTreeMap<u8, bool>, old: &Fleet) -> Arc<Fleet> {
        let target =
            |host: &u8| Target { name: Name::Given(host.to_string().into()), ..Target::default() };
        let group = Group { name: "web".into(), labels: [].into(), gone: false, min_up: None };
        let fleet = Fleet {
            groups: vec![group],
            classes: vec![Class::default()],
            targets: hosts.keys().map(target).map(Some).collect(),
            ..Fleet::default()
        };
        Arc::new(fleet.succeed(old, &[]))
    }

    proptest! {
        #[test]
        fn who_stays_keeps_the_verdict(versions: [BTreeMap<u8, bool>; 4]) {
            let mut judged = JudgedFleet::default();
            let mut known = BTreeMap::new();
            for hosts in versions {
                judged = judged.followed_by(fleet(&hosts, &judged.fleet));
                let mut next = BTreeMap::new();
                for (index, target) in judged.fleet.iter() {
                    let host: u8 = target.label().to_string().parse().unwrap();
                    let expected = known.get(&host).copied().unwrap_or_default();
                    prop_assert_eq!(judged.verdicts.get(index).state(), expected, "{}", host);
                    let state = if hosts[&host] { State::Up } else { State::Dead };
                    judged.verdicts.set(index, Verdict::new(state, &Cause::Answers, Moment(0)));
                    next.insert(host, state);
                }
                known = next;
            }
        }
    }
}
