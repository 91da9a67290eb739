//! Since when the monitor has observed each target without a break. After a restart, an outage of the monitor or a change of its
//! address, a target may live although its verdict is still the old one, so no action begins until it could be judged again. Pure.

use std::{collections::HashMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, Service};
use heartprobe_time::Moment;
use heartprobe_verdicts::{session::SessionPolicy, verdict::State};
use probe_common::index::TargetIndex;

/// The maximum delay until rules see a verdict.
const MARGIN: Duration = Duration::from_secs(1);

/// The longest time that a rule waits for a beat after a gap. A daily backup is unlikely to have beaten during the gap, and the
/// news of its death must not wait for a day.
const LONGEST_BEAT: Duration = Duration::from_mins(1);

/// Since when the monitor has observed the targets of its newest fleet.
#[derive(Debug, Default)]
pub struct Observation {
    since: Moment,
    fleet: Arc<Fleet>,
    /// When targets got another address.
    moved: HashMap<TargetIndex, Moment>,
    /// When groups got the targets of a list that was unread. These may have verdicts of the last run.
    completed: HashMap<Arc<str>, Moment>,
}

impl Observation {
    /// Notes that the monitor could not judge until `now`.
    pub fn interrupt(&mut self, now: Moment) {
        self.since = now;
        self.moved.clear();
        self.completed.clear();
    }

    /// Notes at `now` which targets of a new fleet have another address than before.
    pub fn follow(&mut self, fleet: &Arc<Fleet>, now: Moment) {
        if Arc::ptr_eq(&self.fleet, fleet) {
            return;
        }
        let old = std::mem::replace(&mut self.fleet, fleet.clone());
        let groups = old.unread.iter().map(|list| (list.group.clone(), now));
        self.completed.extend(groups);
        let moved = fleet.iter().filter(|&(index, target)| {
            let before = old.target(index);
            before.is_some_and(|before| before.address != target.address)
        });
        self.moved.extend(moved.map(|(index, _)| (index, now)));
    }

    /// Returns whether a target, or one of its services, has been observed for so long at `now` that it would have left this
    /// state if it were alive.
    pub fn is_enough(
        &self,
        target: TargetIndex,
        service: Option<&Service>,
        state: State,
        now: Moment,
    ) -> bool {
        let Some(known) = self.fleet.target(target) else {
            return true;
        };
        let since = self.moved.get(&target).copied().unwrap_or(self.since);
        let completed = self.completed.get(&self.fleet.group_of(known).name);
        let since = since.max(completed.copied().unwrap_or_default());
        let time = match service {
            Some(service) => beat_time(service.policy),
            None => judging_time(self.fleet.class_of(known), state),
        };
        now.since(since) >= time.saturating_add(MARGIN.as_nanos() as u64)
    }
}

/// Returns how long it takes to judge a target that is in this state, ns.
pub fn judging_time(class: &Class, state: State) -> u64 {
    let nanos = |time: Duration| time.as_nanos() as u64;
    let policy = class.policy;
    let count = policy.dead_after.max(policy.up_after.into());
    let pings = nanos(class.interval)
        .saturating_mul(count.into())
        .saturating_add(nanos(class.timeout));
    let services = class.services.iter();
    let beats = services.map(|service| beat_time(service.policy));
    match state {
        // Any of its services may be the dead one.
        State::Zombie => beats.fold(pings, u64::max),
        _ if class.pinged => pings,
        _ => beats.min().unwrap_or(pings),
    }
}

/// Returns how long to wait for a beat of a service, ns.
fn beat_time(policy: SessionPolicy) -> u64 {
    policy.limits(0).overdue.min(LONGEST_BEAT.as_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::ExpectedService;

    use super::*;

    #[test]
    fn rules_wait_for_pings_but_not_for_a_daily_beat() {
        let hours = |hours: u64| hours * 3_600_000_000_000;
        let backup = ExpectedService {
            name: "backup".into(),
            policy: SessionPolicy {
                timeout: hours(26),
                interval: hours(24),
                critical_after: 1,
            },
        };
        let class = Class {
            services: [backup].into(),
            ..Class::default()
        };
        assert_eq!(judging_time(&class, State::Dead), 16_000_000_000);
        assert_eq!(
            judging_time(&class, State::Zombie),
            LONGEST_BEAT.as_nanos() as u64
        );
    }
}
