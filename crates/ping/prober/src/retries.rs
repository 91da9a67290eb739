//! Sends the retries that [`heartprobe_fleet::retry`] plans for silent targets.

use std::{cmp::Reverse, collections::BinaryHeap, time::Duration};

use heartprobe_fleet::retry::RetryBudget;
use heartprobe_os::clock::Clock;
use heartprobe_rows::{
    engine::{Engine, EngineError},
    in_flight::PingInFlight,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use super::{Prober, send::PingReason};

/// Retries that are due within this time are sent together. Otherwise each would wake the loop.
const BATCHING: Duration = Duration::from_millis(2);

/// Maximum number of retries handled per turn, so that scheduled pings do not wait for them.
const MOST_A_TURN: usize = 256;

/// The capacity that is kept allocated after an outage, in targets.
const KEPT: usize = 1_024;

/// The silent targets that still get retries.
#[derive(Debug, Default)]
pub(super) struct Retries {
    due: BinaryHeap<Reverse<Series>>,
    budget: RetryBudget,
}

/// The retries of one target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    next: Moment,
    target: TargetIndex,
    /// The first ping without a reply.
    seq: u32,
    left: u32,
    spacing: u64,
}

impl Retries {
    pub(super) fn next_turn(&self) -> Option<Moment> {
        self.due
            .peek()
            .map(|Reverse(series)| series.next + BATCHING)
    }

    fn pop_due(&mut self, now: Moment) -> Option<Series> {
        self.due
            .peek()
            .filter(|Reverse(series)| series.next <= now)?;
        self.due.pop().map(|Reverse(series)| series)
    }
}

impl Prober {
    /// Begins the retries for the target of a ping that is the first sign of silence.
    pub(super) fn begin_retries(&mut self, flight: PingInFlight, now: Moment) {
        let class = self.observed.table.rows()[flight.target].class();
        let loss = self.observed.target_states.loss(flight.target);
        let class = &self.fleet.classes[class.get()];
        let plan = class.retry_plan(loss.ratio().unwrap_or(0.0));
        // A confirming ping leaves at once, and usually settles it.
        let delay = class.confirm_interval.map_or(0, |_| plan.spacing / 2);
        if plan.count > 0 {
            self.follow_ups.retries.due.push(Reverse(Series {
                next: now + delay,
                target: flight.target,
                seq: flight.seq,
                left: plan.count,
                spacing: plan.spacing,
            }));
        }
    }

    /// Sends the retries that are due.
    pub(super) fn retry(
        &mut self,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        if self.follow_ups.retries.due.is_empty() {
            self.follow_ups.retries.due.shrink_to(KEPT);
            return Ok(());
        }
        let now = clock.monotonic();
        let scheduled = if self.pace.is_behind() {
            0.0
        } else {
            self.schedule.rate()
        };
        self.follow_ups.retries.budget.refill(scheduled, now);
        let mut targets = Vec::new();
        for _ in 0..MOST_A_TURN {
            let Some(mut series) = self.follow_ups.retries.pop_due(now) else {
                break;
            };
            if !self.is_still_silent(series, now) {
                continue;
            }
            let is_lossy = self.observed.target_states.loss(series.target).is_lossy();
            if self.follow_ups.retries.budget.take(is_lossy) {
                targets.push(series.target);
            } else {
                // Dropping all remaining retries of a target that is not lossy bounds the work of a mass outage, and not only its
                // traffic.
                let skipped = if is_lossy { 1 } else { series.left };
                self.metrics.pings.retries_skipped.inc_by(skipped.into());
                series.left -= skipped - 1;
            }
            series.left -= 1;
            // After a stall they do not catch up in a burst.
            series.next = (series.next + series.spacing).max(now + series.spacing / 2);
            if series.left > 0 {
                self.follow_ups.retries.due.push(Reverse(series));
            }
        }
        if targets.is_empty() {
            return Ok(());
        }
        self.send(&targets, PingReason::Retry, engine, clock)
    }

    fn is_still_silent(&self, Series { target, seq, .. }: Series, now: Moment) -> bool {
        let row = &self.observed.table.rows()[target];
        let state = self.observed.target_states.get(target);
        // A row that has sent fewer pings belongs to another target now.
        (row.pong().0 + 1..=row.sent()).contains(&seq)
            && self.schedule.has(target)
            && state.state != State::Dead
            && !state.is_blind()
            // A server that reports a failure has lost nothing, and needs no more load.
            && self.rejection(target, now).is_none_or(|ping| ping.failure.is_none())
            && !self.may_have_lost(row, PingInFlight::new(target, seq, now))
    }
}
