//! Since when the monitor has observed each target without a break. After a restart, an outage of the monitor or a change of its
//! address, a target may live although its verdict is still the old one, so no action begins until it could be judged again. Pure.
//!
//! A dead host stays `dead` while its link or route is gone. If that lasts for `dead_after` pings,
//! the verdict is stale too, and rules wait for fresh pings.

use std::{
    cell::Cell,
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_cluster::{lost_votes::LostVotes, stale_votes::StaleVotes};
use heartprobe_fleet::{Class, Fleet, Service};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    session::SessionPolicy,
    verdict::{PingState, State},
};
use probe_common::index::TargetIndex;

use super::{MARGIN, MAX_BEAT, silence::GroupSilence};

/// Any target has been judged afresh this long after it was added.
const ADDED_KEPT: Duration = Duration::from_hours(1);

/// Since when the monitor has observed the targets of its newest fleet.
#[derive(Debug, Default)]
pub struct Observation {
    since: Moment,
    fleet: Arc<Fleet>,
    /// When targets got another address.
    moved: HashMap<TargetIndex, Moment>,
    /// When the targets were added that may have a verdict from before their removal.
    added: HashMap<TargetIndex, Moment>,
    /// When groups got the targets of a list that was unread. These may have verdicts of the last run.
    completed: HashMap<Arc<str>, Moment>,
    /// In ascending order.
    dead: Arc<Vec<(TargetIndex, DeadHost)>>,
    /// The position in `dead` after the last host that was found.
    cursor: Cell<usize>,
    stale_votes: Arc<StaleVotes>,
    lost_votes: Arc<LostVotes>,
    /// By class, when an ancestor last returned.
    returns: Arc<[Option<Moment>]>,
    pub silence: GroupSilence,
}

/// A dead host stays dead while its link is down, but its count of missed pings stands still.
#[derive(Clone, Copy, Debug)]
struct DeadHost {
    pings: PingState,
    changed: Moment,
    /// When the count was last found standing still.
    hidden: Moment,
    /// How many pings in a row each followed such a gap, as those to a vacant address do.
    sparse: u32,
}

impl DeadHost {
    /// Returns whether the host has missed its latest pings, and enough of them since any gap.
    fn is_fresh(self, class: &Class, now: Moment) -> bool {
        self.pings.missed > 0
            && now <= self.changed + class.interval + class.timeout + MARGIN
            && now.since(self.hidden + MARGIN) >= judging_time(class, State::Dead)
    }
}

impl Observation {
    pub fn new(stale_votes: Arc<StaleVotes>, lost_votes: Arc<LostVotes>) -> Self {
        Self { stale_votes, lost_votes, ..Self::default() }
    }

    /// Tells the other monitors for which dead hosts this one lacks fresh pings at `now`.
    pub fn share_stale(&self, now: Moment) {
        let stale = self.dead.iter().filter_map(|&(index, host)| {
            let target = self.fleet.target(index)?;
            (!host.is_fresh(self.fleet.class_of(target), now)).then(|| self.fleet.key_of(target))
        });
        self.stale_votes.set(stale.collect());
    }

    /// Notes that the monitor could not judge until `now`.
    pub fn interrupt(&mut self, now: Moment) {
        self.since = now;
        self.moved.clear();
        self.added.clear();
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
        if !self.completed.is_empty() {
            let groups = fleet.groups.iter().filter(|group| !group.gone);
            let names: HashSet<_> = groups.map(|group| &group.name).collect();
            self.completed.retain(|name, _| names.contains(name));
        }
        let moved = fleet.iter().filter(|&(index, target)| {
            let before = old.target(index);
            before.is_some_and(|before| before.address != target.address)
        });
        self.moved.extend(moved.map(|(index, _)| (index, now)));
        self.added.retain(|_, at| now < *at + ADDED_KEPT);
        if !old.groups.is_empty() {
            let added = fleet.iter().filter(|&(index, _)| old.target(index).is_none());
            self.added.extend(added.map(|(index, _)| (index, now)));
        }
    }

    /// Returns whether a target was added so lately that its verdict may be from before its
    /// removal.
    pub fn is_just_added(&self, target: TargetIndex, state: State, now: Moment) -> bool {
        let added = self.added.get(&target).zip(self.fleet.target(target));
        added.is_some_and(|(&at, target)| {
            now.since(at + MARGIN) < judging_time(self.fleet.class_of(target), state)
        })
    }

    /// Takes the ping states of all dead hosts at `now`, in ascending order, to find those that no
    /// ping reaches.
    pub fn follow_dead(&mut self, dead: &[(TargetIndex, PingState)], now: Moment) {
        let mut before = self.dead.iter().peekable();
        let hosts = dead.iter().filter_map(|&(index, pings)| {
            let class = self.fleet.class_of(self.fleet.target(index)?);
            while before.next_if(|known| known.0 < index).is_some() {}
            let known = before.next_if(|known| known.0 == index);
            let new = DeadHost { pings, changed: now, hidden: Moment(0), sparse: 0 };
            let mut host = known.map_or(new, |known| known.1);
            if host.pings != pings {
                host.sparse = if host.hidden > host.changed { host.sparse + 1 } else { 0 };
                if host.sparse.min(pings.missed) > class.policy.dead_after {
                    host.hidden = Moment(0);
                }
                host.pings = pings;
                host.changed = now;
            } else if now.since(host.changed + MARGIN) > judging_time(class, State::Dead) {
                host.hidden = now;
            }
            class.pinged.then_some((index, host))
        });
        let mut all = Vec::with_capacity(dead.len());
        all.extend(hosts);
        self.dead = all.into();
    }

    /// Takes the dead hosts from an observation that follows them.
    pub fn copy_dead(&mut self, other: &Self) {
        self.dead = other.dead.clone();
    }

    /// Takes the last return of an ancestor of each class.
    pub fn set_returns(&mut self, returns: Arc<[Option<Moment>]>) {
        self.returns = returns;
    }

    /// Returns when an ancestor of a host last returned, or when the cluster lost the last monitor
    /// that reached the host or its service.
    pub fn last_disturbance(&self, host: TargetIndex, service: Option<&Service>) -> Option<Moment> {
        let fleet = &self.fleet;
        let target = self.fleet.target(host)?;
        let key = || {
            service.map_or_else(|| Some(fleet.key_of(target)), |service| fleet.service_key(service))
        };
        let returned = self.returns.get(target.class.get()).copied().flatten();
        returned.max(self.lost_votes.last_loss(key))
    }

    /// Rules ask for the hosts in ascending order, which spares most searches.
    fn dead_host(&self, target: TargetIndex) -> Option<&DeadHost> {
        let mut position = self.cursor.get();
        if self.dead.get(position).is_none_or(|entry| entry.0 != target) {
            position = self.dead.binary_search_by_key(&target, |entry| entry.0).ok()?;
        }
        self.cursor.set(position + 1);
        Some(&self.dead[position].1)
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
        let own = self
            .dead_host(target)
            .filter(|host| host.pings.state == State::Dead || !self.stale_votes.are_shared());
        let is_stale = match own {
            Some(host) => service.is_none() && !host.is_fresh(self.fleet.class_of(known), now),
            None => {
                state == State::Dead && self.stale_votes.may_decide(self.fleet.key_of(known), now)
            }
        };
        let since = own.map_or(since, |host| since.max(host.hidden));
        let time = match service {
            Some(service) => beat_time(service.policy),
            None => judging_time(self.fleet.class_of(known), state),
        };
        !is_stale && now.since(since) >= time.saturating_add(MARGIN.as_nanos() as u64)
    }
}

/// Returns how long it takes to judge a target that is in this state, ns.
pub fn judging_time(class: &Class, state: State) -> u64 {
    let nanos = |time: Duration| time.as_nanos() as u64;
    let policy = class.policy;
    let count = policy.dead_after.max(policy.up_after.into());
    let pings =
        nanos(class.interval).saturating_mul(count.into()).saturating_add(nanos(class.timeout));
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
    policy.limits(0).overdue.min(MAX_BEAT.as_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{ExpectedService, Group, UnreadList};
    use heartprobe_verdicts::verdict::{Outcome, Policy};

    use super::*;

    #[test]
    fn rules_wait_only_for_the_dead_host_that_a_link_hides() {
        use Outcome::{Missed, Unsent};

        let mut observation = Observation::default();
        let mut now = Moment(0);
        observation.follow(&heartprobe_web::testing::groups().live.whole_fleet(), now);
        let mut dead = [0, 1].map(|index| (TargetIndex(index), PingState::default()));
        let mut run = |count, outcomes: [Outcome; 2]| {
            for _ in 0..count {
                now = now + Class::default().interval;
                for ((_, pings), outcome) in dead.iter_mut().zip(outcomes) {
                    *pings = pings.after(outcome, Policy::default());
                }
                observation.follow_dead(&dead, now);
            }
            dead.map(|(index, _)| observation.is_enough(index, None, State::Dead, now))
        };
        assert_eq!(run(1_000, [Missed, Missed]), [true, true]);
        assert_eq!(run(4, [Unsent, Missed]), [false, true]);
        assert_eq!(run(3, [Missed, Missed]), [false, true]);
        assert_eq!(run(1, [Missed, Missed]), [true, true]);
        // A vacant address gets a ping only every few minutes.
        for is_enough in [false, false, false, true, true] {
            assert_eq!(run(60, [Unsent, Missed]), [false, true]);
            assert_eq!(run(1, [Missed, Missed]), [is_enough, true]);
        }
    }

    #[test]
    fn groups_that_have_left_are_forgotten() {
        let mut observation = Observation::default();
        for newest in 0..10 {
            let name = |number: u64| format!("group-{number}");
            let unread =
                UnreadList { group: name(newest).into(), source: String::new(), is_loading: false };
            let fleet = Fleet {
                groups: (newest.saturating_sub(1)..=newest)
                    .map(|number| Group::named(&name(number)))
                    .collect(),
                unread: [unread].into(),
                ..Fleet::default()
            };
            observation.follow(&Arc::new(fleet), Moment(newest));
        }
        let expected = HashMap::from([("group-8".into(), Moment(9))]);
        assert_eq!(observation.completed, expected);
    }

    #[test]
    fn rules_wait_for_pings_but_not_for_a_daily_beat() {
        let hours = |hours: u64| hours * 3_600_000_000_000;
        let backup = ExpectedService {
            name: "backup".into(),
            policy: SessionPolicy { timeout: hours(26), interval: hours(24), critical_after: 1 },
        };
        let class = Class { services: [backup].into(), ..Class::default() };
        assert_eq!(judging_time(&class, State::Dead), 16_000_000_000);
        assert_eq!(judging_time(&class, State::Zombie), MAX_BEAT.as_nanos() as u64);
    }
}
