//! Sends confirming pings to targets that seem silent. [`heartprobe_verdicts::confirm`] decides when.

use foldhash::HashMap;
use heartprobe_fleet::Class;
use heartprobe_os::clock::Clock;
use heartprobe_rows::{
    engine::{BATCH, Engine, EngineError},
    in_flight::{PingInFlight, PingsInFlight},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::confirm::{ConfirmAction, ConfirmPolicy, Suspicion, SuspicionReason};
use probe_common::index::{ClassIndex, TargetIndex};

use super::{JUDGE_DELAY, Prober, prefetch, send::PingReason};

/// Watched pings and suspected targets. Empty while no class uses confirmation.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    /// By class.
    plans: Vec<Option<ConfirmPolicy>>,
    /// Scheduled pings that were sent less than `late_after` ago.
    watched: PingsInFlight,
    suspected: HashMap<TargetIndex, Suspicion>,
    /// How many of a target's misses in a row were confirming pings, which are no measure of loss.
    missed: HashMap<TargetIndex, u32>,
    /// Suspected pings: those whose targets are pinged at once, and those that wait for the next interval.
    new: Vec<PingInFlight>,
    due: PingsInFlight,
}

impl Confirmations {
    /// Frees the room that a peak has left.
    pub(super) fn shrink(&mut self) {
        self.watched.shrink();
        self.due.shrink();
        self.missed.shrink_to(2 * self.missed.len());
    }

    /// Sets the classes of the fleet.
    pub(super) fn set_classes(&mut self, classes: &[Class]) {
        let is_on = classes.iter().any(|class| class.confirm_interval.is_some());
        let classes = if is_on { classes } else { &[] };
        self.plans = classes.iter().map(Class::confirmation).collect();
    }

    fn plan(&self, class: ClassIndex) -> Option<ConfirmPolicy> {
        self.plans.get(class.get()).copied().flatten()
    }

    /// Watches a scheduled ping to a target of this class.
    pub(super) fn watch(&mut self, class: ClassIndex, flight: PingInFlight) {
        if let Some(plan) = self.plan(class) {
            self.watched.push(plan.late_after, flight);
        }
    }

    /// Notes a missed ping that follows `earlier` misses in a row.
    pub(super) fn note_miss(&mut self, flight: PingInFlight, earlier: u32) {
        if earlier == 0 {
            self.missed.remove(&flight.target);
        }
        if !flight.is_scheduled {
            *self.missed.entry(flight.target).or_default() += 1;
        }
    }

    /// Ends a target's run of `missed` pings, and returns how many of them were scheduled.
    pub(super) fn end_misses(&mut self, target: TargetIndex, missed: u32) -> u32 {
        if missed == 0 {
            return 0;
        }
        missed.saturating_sub(self.missed.remove(&target).unwrap_or(0))
    }

    /// Forgets a suspicion, because the target or its policy has changed.
    pub(super) fn forget(&mut self, target: TargetIndex) {
        self.suspected.remove(&target);
    }

    /// Returns when something is due at the latest. Watched pings can wait for other work, like verdicts: most of them are
    /// answered.
    pub(super) fn next_turn(&self) -> Option<Moment> {
        let watched = self.watched.next_end().map(|end| end + JUDGE_DELAY);
        [watched, self.due.next_end()].into_iter().flatten().min()
    }
}

impl Prober {
    /// Sends the confirming pings that are due. All pongs until `read_until` have been read.
    pub(super) fn confirm(
        &mut self,
        read_until: Moment,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        self.watch_over(read_until);
        let now = clock.monotonic();
        let confirmations = &mut self.follow_ups.confirmations;
        let mut asked = std::mem::take(&mut confirmations.new);
        asked.extend(std::iter::from_fn(|| confirmations.due.pop_ended(now)));
        if asked.is_empty() {
            return Ok(());
        }
        let mut pings = Vec::new();
        for flight in asked {
            if self.step(flight, now) == ConfirmAction::Ping {
                pings.push(flight.target);
            }
        }
        self.send(&pings, PingReason::Confirmation, engine, clock)
    }

    /// Checks each ping that was sent `late_after` ago.
    fn watch_over(&mut self, read_until: Moment) {
        let mut ended = Vec::new();
        loop {
            let watched = &mut self.follow_ups.confirmations.watched;
            ended.extend(std::iter::from_fn(|| watched.pop_ended(read_until)).take(BATCH));
            if ended.is_empty() {
                break;
            }
            prefetch(&self.observed, ended.iter().map(|flight| flight.target));
            for flight in ended.drain(..) {
                self.suspect(SuspicionReason::Silent, flight, read_until);
            }
        }
    }

    /// Suspects the target of a ping, because of this sign that it is silent.
    pub(super) fn suspect(&mut self, reason: SuspicionReason, flight: PingInFlight, now: Moment) {
        let row = &self.observed.table.rows()[flight.target];
        let Some(plan) = self.follow_ups.confirmations.plan(row.class()) else {
            return;
        };
        let newest = row.pong().0;
        // Usually there is a pong, and nothing else to do.
        if newest >= flight.seq || !row.is_open(flight.seq) || !self.has_target(flight.target) {
            return;
        }
        if self.may_have_lost(row, flight) {
            return;
        }
        let ping_state = self.observed.target_states.get(flight.target);
        let known = self
            .follow_ups
            .confirmations
            .suspected
            .get(&flight.target)
            .copied();
        if let Some(new) = plan.suspect(reason, ping_state, known, flight.seq, newest) {
            self.follow_ups
                .confirmations
                .suspected
                .insert(flight.target, new);
            self.follow_ups.confirmations.new.push(flight);
            if self.fleet.classes[row.class().get()].witnesses > 0 {
                self.follow_ups.witnesses.ask_about(flight.target);
            }
            self.begin_retries(flight, now);
        }
    }

    /// Returns the next action for the target of a suspected ping.
    fn step(&mut self, flight: PingInFlight, now: Moment) -> ConfirmAction {
        let row = &self.observed.table.rows()[flight.target];
        let blind = self.may_have_lost(row, PingInFlight { at: now, ..flight });
        let confirmations = &mut self.follow_ups.confirmations;
        let plan = confirmations.plan(row.class()).filter(|_| !blind);
        let known = confirmations.suspected.get_mut(&flight.target);
        // A newer suspicion replaces an older one.
        let Some(known) = known.filter(|known| known.seq == flight.seq) else {
            return ConfirmAction::End;
        };
        let ping_state = self.observed.target_states.get(flight.target);
        let step = plan.map_or(ConfirmAction::End, |_| known.step(ping_state, row.pong().0));
        match plan.filter(|_| step != ConfirmAction::End) {
            Some(plan) => {
                let flight = PingInFlight { at: now, ..flight };
                confirmations.due.push(plan.interval, flight);
            }
            None => confirmations.forget(flight.target),
        }
        step
    }
}
