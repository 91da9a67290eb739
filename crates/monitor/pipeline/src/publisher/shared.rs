//! The verdicts on the whole fleet of a sharded cluster: this monitor's own for its shard, and those from the votes of other
//! monitors for the rest.
//!
//! They are updated in short slices while the publisher is idle, so this monitor's own verdicts never wait for them.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use heartprobe_cluster::votes::{Changed, STAND_IN};
use heartprobe_fleet::Fleet;
use heartprobe_live::{
    shared_fleet::{JudgedFleet, SharedFleet},
    verdicts::Verdict,
};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    flapping::{FlapDamping, is_outage},
    verdict::State,
};
use probe_common::index::TargetIndex;

use super::{Publisher, TargetOrService, unconfirmed::Unconfirmed};

/// How long an update runs before the publisher checks for messages again.
const TIME_SLICE: Duration = Duration::from_millis(1);

/// If more updates are queued, the whole fleet is updated instead.
const MAX_WAITING: usize = 1 << 20;

/// The queue of verdicts to update, and the flapping state of the whole fleet.
#[derive(Default)]
pub(super) struct SharedVerdicts {
    /// Targets and services, by the keys that all monitors know them by.
    waiting: VecDeque<u64>,
    /// The next target, while all are brought up to date.
    next: Option<TargetIndex>,
    /// When the whole fleet is updated again, because the votes of a lost monitor expire.
    again: Option<Moment>,
    damping: FlapDamping<u64>,
    unconfirmed: Unconfirmed,
}

impl SharedVerdicts {
    /// Returns whether something is to be brought up to date.
    pub(super) fn is_due(&self) -> bool {
        self.next.is_some() || !self.waiting.is_empty()
    }

    fn add(&mut self, keys: impl IntoIterator<Item = u64>) {
        self.waiting.extend(keys);
        if self.waiting.len() > MAX_WAITING {
            self.add_all();
        }
    }

    fn add_all(&mut self) {
        self.waiting = VecDeque::new();
        self.next = Some(TargetIndex(0));
    }
}

impl Publisher {
    /// Queues an update because this monitor's verdict has changed, or the target has entered or left its shard.
    pub(super) fn note_change(&mut self, fleet: &Fleet, number: TargetOrService) {
        if self.live.shared.get().is_some() {
            let target = number.target(fleet);
            self.shared.add(target.map(|target| fleet.key_of(target)));
        }
    }

    /// Queues updates for the targets and services whose votes have changed.
    pub(super) fn note_votes(&mut self, now: Moment) {
        let changed = self.cluster.as_mut().map(|cluster| cluster.take_elsewhere());
        match changed.filter(|_| self.live.shared.get().is_some()) {
            Some(Changed::Some(keys)) => self.shared.add(keys),
            Some(Changed::All(_)) => {
                self.shared.add_all();
                self.shared.again = Some(now + STAND_IN);
            }
            None => {}
        }
    }

    /// Switches to a new fleet at `now`. Remaining targets keep their verdicts, even if they move to another shard.
    pub(super) fn set_whole_fleet(&mut self, now: Moment) {
        let live = self.live.clone();
        let (Some(shared), Some(part)) = (live.shared.get(), self.fleet.part.clone()) else {
            return;
        };
        let old = shared.judged.load_full();
        if Arc::ptr_eq(&old.fleet, &part.whole) {
            return;
        }
        let new = Arc::new(old.followed_by(part.whole.clone()));
        shared.judged.store(new.clone());
        if old.fleet.groups.is_empty() {
            self.shared.add_all();
            return;
        }
        for number in TargetOrService::maybe_changed([&old.fleet, &new.fleet]) {
            if number.name(&old.fleet) == number.name(&new.fleet) {
                continue;
            }
            let [before, after] = [&old, &new].map(|judged| number.shared_verdict(judged));
            if let Some(verdict) = before {
                self.publish_shared(&old, number, [Some(verdict.state()), None], verdict.at(now));
            }
            if let Some(verdict) = after {
                self.note_change(&new.fleet, number);
                self.publish_shared(&new, number, [None, Some(verdict.state())], verdict.at(now));
            }
        }
    }

    /// Brings some verdicts up to date from `now` on.
    pub(super) fn update_shared(&mut self, now: Moment) {
        let live = self.live.clone();
        let Some(shared) = live.shared.get().filter(|_| self.shared.is_due()) else {
            return;
        };
        self.offset = clock::offset();
        let judged = shared.judged.load_full();
        while Duration::from_nanos(clock::monotonic().since(now)) < TIME_SLICE {
            if let Some(key) = self.shared.waiting.pop_front() {
                for target in judged.fleet.alike(key) {
                    self.judge_shared(shared, &judged, target, now);
                }
            } else if let Some(target) = self.shared.next {
                let next = TargetIndex(target.0 + 1);
                self.shared.next = (next.get() < judged.fleet.targets.len()).then_some(next);
                self.judge_shared(shared, &judged, target, now);
            } else {
                return;
            }
        }
    }

    /// Ends the flapping of stable targets, and queues a full update when the votes of a lost monitor expire.
    pub(super) fn settle_shared(&mut self, now: Moment) {
        let Some(shared) = self.live.shared.get() else {
            return;
        };
        for key in self.shared.damping.settle(now, |_| true) {
            shared.flapping.set(key, false);
        }
        // Nothing else removes the keys of services that have left the fleet.
        let is_recent =
            |end: Moment| Duration::from_nanos(now.since(end)) < Duration::from_hours(24);
        shared.flapping.last_dead().retain(|_, end| is_recent(*end));
        let due = self.shared.unconfirmed.due(now);
        self.shared.add(due);
        if self.shared.again.take_if(|at| now >= *at).is_some() {
            self.shared.add_all();
        }
    }

    /// Brings the verdicts on a target and its services up to date.
    fn judge_shared(
        &mut self,
        shared: &SharedFleet,
        judged: &JudgedFleet,
        target: TargetIndex,
        now: Moment,
    ) {
        let fleet = &judged.fleet;
        let Some(host) = fleet.target(target) else {
            return;
        };
        let services = fleet.services_of(target);
        let services = services.filter_map(|(number, service)| {
            Some((TargetOrService::Service(number), fleet.service_key(service)?))
        });
        let host = (TargetOrService::Target(target), fleet.key_of(host));
        for (number, key) in services.chain([host]) {
            let Some((before, verdict)) = self.new_shared_verdict(judged, number, key, now) else {
                continue;
            };
            if before.state() == State::Dead && matches!(number, TargetOrService::Service(_)) {
                shared.flapping.last_dead().insert(key, now);
            }
            match number {
                TargetOrService::Target(index) => judged.verdicts.set(index, verdict),
                TargetOrService::Service(index) => judged.service_verdicts.set(index, verdict),
            }
            let states = [before.state(), verdict.state()];
            let cause = verdict.cause(|_| "a service".into());
            let in_maintenance = || {
                let maintenance = self.live.last_whole_maintenance.load();
                maintenance.contains_key(&target)
            };
            let may_flap = number.target(fleet).is_some_and(|host| fleet.class_of(host).flapping);
            if may_flap && is_outage(states, &cause) && !in_maintenance() {
                self.shared.damping.note_outage(key, verdict.state(), now);
                if let Some(outages) = self.shared.damping.outages(key) {
                    shared.flapping.set_outages(key, outages);
                }
            }
            self.publish_shared(judged, number, states.map(Some), verdict);
        }
    }

    /// Returns the previous verdict on a target or service, and the new one if the state has changed.
    fn new_shared_verdict(
        &mut self,
        judged: &JudgedFleet,
        number: TargetOrService,
        key: u64,
        now: Moment,
    ) -> Option<(Verdict, Verdict)> {
        let cluster = self.cluster.as_mut()?;
        let before = number.shared_verdict(judged)?;
        let verdict = if let Some(row) = cluster.find(key) {
            self.verdict(TargetOrService::of_row(row, &self.live))
        } else {
            let is_service = matches!(number, TargetOrService::Service(_));
            let mut verdict = cluster.verdict_elsewhere(key, is_service, before.state(), now);
            if let TargetOrService::Target(host) = number {
                verdict = cluster.correct_by_services(verdict, &judged.fleet, host, now);
            }
            let (state, cause) = verdict;
            let unconfirmed = &mut self.shared.unconfirmed;
            if state == State::Up
                && !before.state().is_up()
                && cluster.is_only_presumed(key, now)
                && unconfirmed.keeps(key, before.state(), now)
            {
                return None;
            }
            unconfirmed.forget(key);
            Verdict::new(state, &cause, now)
        };
        (verdict.state() != before.state()).then_some((before, verdict))
    }

    fn publish_shared(
        &mut self,
        judged: &JudgedFleet,
        number: TargetOrService,
        states: [Option<State>; 2],
        verdict: Verdict,
    ) {
        let cause = self.shared_cause(judged, number, states[1].map(|_| verdict));
        let event = self.event(&judged.fleet, number, states, cause, verdict.since());
        if let (Some(mut event), Some(shared)) = (event, self.live.shared.get()) {
            self.last_run.continue_history(&mut event);
            shared.events.publish(event);
        }
    }
}

impl TargetOrService {
    /// Returns the verdict on this target or service in the whole fleet.
    fn shared_verdict(self, judged: &JudgedFleet) -> Option<Verdict> {
        self.name(&judged.fleet)?;
        Some(match self {
            Self::Target(index) => judged.verdicts.get(index),
            Self::Service(index) => judged.service_verdicts.get(index),
        })
    }
}
