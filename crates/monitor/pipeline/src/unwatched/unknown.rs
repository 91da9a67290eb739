//! Remembers since when hosts have had no verdict, also if they are renamed or listed again. Pure.

use std::{collections::HashMap, sync::Arc};

use heartprobe_cluster::faults::UNWATCHED_AFTER;
use heartprobe_fleet::Fleet;
use heartprobe_time::Moment;
use probe_common::index::TargetIndex;

/// Why a host is unwatched, and since when.
#[derive(Clone, Copy, Debug)]
struct Gap {
    cause: &'static str,
    since: Moment,
}

#[derive(Debug, Default)]
pub struct UnknownHosts {
    fleet: Arc<Fleet>,
    /// The hosts of the previous step and of this one, by their keys.
    previous: HashMap<u64, Gap>,
    current: HashMap<u64, Gap>,
    /// The hosts that left the fleet in the last minute, by their endpoints, and when they left.
    removed: HashMap<String, Vec<(Gap, Moment)>>,
    /// The hosts that continue a removed one since this step, in ascending order.
    returned: Vec<TargetIndex>,
}

impl UnknownHosts {
    /// Begins a step. Listed hosts that are not noted during a step are forgotten.
    pub fn begin(&mut self, fleet: &Arc<Fleet>, now: Moment) {
        self.previous = std::mem::take(&mut self.current);
        self.returned.clear();
        self.removed.retain(|_, hosts| {
            hosts.retain(|&(_, left)| now < left + UNWATCHED_AFTER);
            !hosts.is_empty()
        });
        let old = std::mem::replace(&mut self.fleet, fleet.clone());
        if Arc::ptr_eq(&old, fleet) {
            return;
        }
        for (&key, &gap) in &self.previous {
            if fleet.find_key(key).is_none()
                && let Some(target) = old.find_key(key).and_then(|host| old.target(host))
            {
                self.removed
                    .entry(target.endpoint())
                    .or_default()
                    .push((gap, now));
            }
        }
    }

    /// Returns whether no host is remembered from earlier steps.
    pub fn is_empty(&self) -> bool {
        self.previous.is_empty() && self.removed.is_empty()
    }

    /// Notes a host that is `unknown` since a moment, or else pending. Hosts must come in ascending
    /// order. Returns since when it is unwatched, which a pending host is only if it was before.
    pub fn note(
        &mut self,
        host: TargetIndex,
        cause: &'static str,
        unknown: Option<Moment>,
    ) -> Option<Moment> {
        let target = self.fleet.target(host)?;
        let key = self.fleet.key_of(target);
        let previous = self.previous.get(&key).map(|gap| gap.since);
        let mut since = previous.or(unknown);
        if !self.removed.is_empty()
            && let Some(removed) = self.removed.get_mut(&target.endpoint())
            && !removed.is_empty()
        {
            since = removed.iter().map(|(gap, _)| gap.since).chain(since).min();
            self.returned.extend((since != previous).then_some(host));
            // A known host may be a second target for the machine, and the first one may return.
            removed.pop_if(|_| previous.is_none());
        }
        self.current.insert(
            key,
            Gap {
                cause,
                since: since?,
            },
        );
        since
    }

    /// Notes that a host was already unwatched when an incident of an earlier run `opened`.
    pub fn backdate(&mut self, host: TargetIndex, opened: Moment) {
        if let Some(target) = self.fleet.target(host)
            && let Some(gap) = self.current.get_mut(&self.fleet.key_of(target))
        {
            gap.since = gap.since.min(opened);
        }
    }

    pub fn has_just_returned(&self, host: TargetIndex) -> bool {
        self.returned.binary_search(&host).is_ok()
    }

    /// Returns whether a removed host may return to an incident with this cause and beginning.
    pub fn may_return(&self, cause: &str, opened: Moment) -> bool {
        let mut removed = self.removed.values().flatten();
        removed.any(|(gap, _)| gap.cause == cause && gap.since <= opened)
    }
}

#[test]
fn removed_host_continues_under_any_name_for_a_minute() {
    let at = |seconds| Moment(0) + std::time::Duration::from_secs(seconds);
    let (fleet, host) = (
        heartprobe_live::testing::sample().live.whole_fleet(),
        TargetIndex(0),
    );
    let mut renamed = Fleet::clone(&fleet);
    for group in &mut renamed.groups {
        group.name = format!("new-{}", group.name).into();
    }
    let renamed = Arc::new(renamed);
    for (back, since) in [(159, Some(at(10))), (160, None)] {
        let mut hosts = UnknownHosts::default();
        hosts.begin(&fleet, at(10));
        hosts.note(host, "unreachable", Some(at(10)));
        hosts.begin(&Arc::default(), at(100));
        assert!(hosts.may_return("unreachable", at(70)));
        assert!(!hosts.may_return("unreachable", at(9)));
        assert!(!hosts.may_return("unresolved", at(70)));
        hosts.begin(&renamed, at(back));
        assert_eq!(hosts.note(host, "unreachable", None), since);
        assert!(!hosts.may_return("unreachable", at(70)));
    }
}
