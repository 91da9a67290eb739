//! Plans confirming pings to targets that seem silent. [`heartprobe_verdicts::confirm`] decides when.

use foldhash::HashMap;
use heartprobe_fleet::Class;
use heartprobe_rows::{
    engine::BATCH,
    in_flight::{PingInFlight, PingsInFlight},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::confirm::{ConfirmAction, ConfirmPolicy, Suspicion, SuspicionReason};
use probe_common::index::{ClassIndex, TargetIndex};

use crate::{
    context::{Context, prefetch},
    timing::JUDGE_DELAY,
};

/// Watched pings and suspected targets. Empty while no class uses confirmation.
#[derive(Debug, Default)]
pub(crate) struct Confirmations {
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
    pub(crate) fn shrink(&mut self) {
        self.watched.shrink();
        self.due.shrink();
        self.missed.shrink_to(2 * self.missed.len());
    }

    /// Sets the classes of the fleet.
    pub(crate) fn set_classes(&mut self, classes: &[Class]) {
        let is_on = classes.iter().any(|class| class.confirm_interval.is_some());
        let classes = if is_on { classes } else { &[] };
        self.plans = classes.iter().map(Class::confirmation).collect();
    }

    fn plan(&self, class: ClassIndex) -> Option<ConfirmPolicy> {
        self.plans.get(class.get()).copied().flatten()
    }

    /// Watches a scheduled ping to a target of this class.
    pub(crate) fn watch(&mut self, class: ClassIndex, flight: PingInFlight) {
        if let Some(plan) = self.plan(class) {
            self.watched.push(plan.late_after, flight);
        }
    }

    /// Notes a missed ping that follows `earlier` misses in a row.
    pub(crate) fn note_miss(&mut self, flight: PingInFlight, earlier: u32) {
        if earlier == 0 {
            self.missed.remove(&flight.target);
        }
        if !flight.is_scheduled {
            *self.missed.entry(flight.target).or_default() += 1;
        }
    }

    /// Ends a target's run of `missed` pings, and returns how many of them were scheduled.
    pub(crate) fn end_misses(&mut self, target: TargetIndex, missed: u32) -> u32 {
        if missed == 0 {
            return 0;
        }
        missed.saturating_sub(self.missed.remove(&target).unwrap_or(0))
    }

    /// Forgets a suspicion, because the target or its policy has changed.
    pub(crate) fn forget(&mut self, target: TargetIndex) {
        self.suspected.remove(&target);
    }

    /// Returns when something is due at the latest. Watched pings can wait for other work, like verdicts: most of them are
    /// answered.
    pub(crate) fn next_turn(&self) -> Option<Moment> {
        let watched = self.watched.next_end().map(|end| end + JUDGE_DELAY);
        [watched, self.due.next_end()].into_iter().flatten().min()
    }

    /// Returns the targets whose confirming pings are due.
    pub(crate) fn take_due(&mut self, context: &Context, now: Moment) -> Vec<TargetIndex> {
        let mut asked = std::mem::take(&mut self.new);
        asked.extend(std::iter::from_fn(|| self.due.pop_ended(now)));
        asked.retain(|&flight| self.step(context, flight, now) == ConfirmAction::Ping);
        asked.iter().map(|flight| flight.target).collect()
    }

    /// Returns the next batch of the pings that were sent `late_after` before `read_until`.
    pub(crate) fn take_watched(
        &mut self,
        context: &Context,
        read_until: Moment,
    ) -> Option<Vec<PingInFlight>> {
        self.watched.next_end().filter(|&end| end <= read_until)?;
        let mut ended = Vec::with_capacity(BATCH);
        ended.extend(std::iter::from_fn(|| self.watched.pop_ended(read_until)).take(BATCH));
        prefetch(&context.observed, ended.iter().map(|flight| flight.target));
        Some(ended)
    }

    /// Suspects the target of a ping, because of this sign that it is silent. Returns whether the
    /// suspicion is new.
    pub(crate) fn suspect(
        &mut self,
        context: &Context,
        reason: SuspicionReason,
        flight: PingInFlight,
    ) -> bool {
        let row = context.row(flight.target);
        let Some(plan) = self.plan(row.class()) else {
            return false;
        };
        let newest = row.pong().0;
        // Usually there is a pong, and nothing else to do.
        if newest >= flight.seq || !row.is_open(flight.seq) || !context.has_target(flight.target) {
            return false;
        }
        if context.may_have_lost(row, flight) {
            return false;
        }
        // A distant host is up, although none of its pongs comes within `late_after`.
        if reason == SuspicionReason::Silent
            && context.class(row).allows_for_distance
            && context.observed.pong(flight.target).1 > plan.late_after
        {
            return false;
        }
        let ping_state = context.observed.target_states.get(flight.target);
        let known = self.suspected.get(&flight.target).copied();
        let Some(new) = plan.suspect(reason, ping_state, known, flight.seq, newest) else {
            return false;
        };
        self.suspected.insert(flight.target, new);
        self.new.push(flight);
        true
    }

    /// Returns the next action for the target of a suspected ping.
    fn step(&mut self, context: &Context, flight: PingInFlight, now: Moment) -> ConfirmAction {
        let row = context.row(flight.target);
        let blind = context.may_have_lost(row, PingInFlight { at: now, ..flight });
        let plan = self.plan(row.class()).filter(|_| !blind);
        let known = self.suspected.get_mut(&flight.target);
        // A newer suspicion replaces an older one.
        let Some(known) = known.filter(|known| known.seq == flight.seq) else {
            return ConfirmAction::End;
        };
        let ping_state = context.observed.target_states.get(flight.target);
        let step = plan.map_or(ConfirmAction::End, |_| known.step(ping_state, row.pong().0));
        match plan.filter(|_| step != ConfirmAction::End) {
            Some(plan) => {
                let flight = PingInFlight { at: now, ..flight };
                self.due.push(plan.interval, flight);
            }
            None => self.forget(flight.target),
        }
        step
    }
}
