//! Times the retries that [`heartprobe_fleet::retry`] plans for silent targets.
//!
//! A policer has the most tokens just before a burst of scheduled pings, and none just after it. So
//! retries wait for the next burst, and lead it. For the policer of one site, see
//! [`super::subnets`].
//!
//! A prober that is behind schedule sends at most 5,000 retries a second.
//!
//! Most of the budget is reserved for hosts whose next missed ping would make them `dead`. The
//! other silent hosts share a tenth of the scheduled rate, and at least 2 retries a second. If that
//! is not enough, their retries and witnesses wait until the last interval before the verdict.
//!
//! So that a dead site cannot use up the budget, a host has priority if other hosts with the same
//! settings in its /24 or /64 still answer. Lossy hosts and hosts that have had few retries come
//! next. When the budget is used up, hosts are judged with fewer retries, and
//! `heartprobe_retries_skipped_total` rises.

use std::{cmp::Reverse, collections::BinaryHeap, time::Duration};

use foldhash::HashMap;
use heartprobe_fleet::{
    Class,
    retry::{RetryBudget, RetryNeed},
};
use heartprobe_rows::{in_flight::PingInFlight, rejections::Rejections};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::verdict::State;
use probe_common::{index::TargetIndex, row::Row};

use super::subnets::{Extra, LossySubnets, Subnet};
use crate::{context::Context, timing::BATCHING};

/// The longest time that a retry waits for a burst, unless the budget hints at a policer.
const MAX_WAIT: Duration = Duration::from_millis(40);

/// The budget of a prober that is behind schedule is that for at most this many pings a second.
const MAX_RATE_BEHIND: f64 = 10_000.0;

/// How long the budget counts as scarce after it has refused a retry.
const SCARCE: Duration = Duration::from_secs(1);

/// Maximum number of retries handled per turn, so that scheduled pings do not wait for them.
const MAX_PER_TURN: usize = 256;

/// The capacity that is kept allocated after an outage, in targets.
const KEPT: usize = 1_024;

/// The silent targets that still get retries.
#[derive(Debug, Default)]
pub(crate) struct Retries {
    due: BinaryHeap<Reverse<Series>>,
    budget: RetryBudget,
    scarce_until: Moment,
    /// When the newest answered ping to each subnet left. Recorded only while retries are scarce.
    answered: HashMap<Subnet, Moment>,
}

/// The retries of one target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    next: Moment,
    target: TargetIndex,
    /// The first ping without a reply.
    seq: u32,
    /// The remaining retries are spread until then.
    end: Moment,
    /// Whether a scarce budget has moved the retries. They are all urgent then.
    is_delayed: bool,
    planned: u8,
    sent: u8,
    /// Never 0 in the queue.
    left: u8,
}

impl Series {
    /// Returns the time between the remaining retries, ns.
    fn spacing(self) -> u64 {
        self.end.since(self.next) / u64::from(self.left)
    }

    /// Moves the remaining retries into the time in which they are urgent.
    fn delay(&mut self, urgent_from: Moment, class: &Class) {
        if !std::mem::replace(&mut self.is_delayed, true) {
            let earliest_end = urgent_from + u64::from(self.left) * class.min_retry_spacing();
            self.end = self.end.saturating_sub(class.retry_rest()).max(earliest_end);
            self.next = self.next.max(urgent_from);
        }
    }

    /// Spreads `left` retries over the time after the one that is due at `now`.
    fn continue_with(&mut self, left: u8, class: &Class, now: Moment) {
        let spacing = self.end.since(self.next) / (u64::from(left) + 1);
        let spacing = spacing.max(class.min_retry_spacing());
        // After a stall they do not catch up in a burst.
        self.next = (self.next + spacing).max(now + spacing / 2);
        self.left = left;
    }
}

impl Retries {
    /// Returns when to send retries, if the next scheduled pings are due at `burst`.
    pub(crate) fn next_turn(&self, burst: Option<Moment>) -> Option<Moment> {
        let Reverse(series) = self.due.peek()?;
        let wait = series.spacing() / 2;
        let latest = series.next + if series.is_delayed { wait } else { wait.min(nanos(MAX_WAIT)) };
        let burst = burst.filter(|&burst| burst <= latest);
        Some(burst.map_or(series.next + BATCHING, |burst| burst.max(series.next)))
    }

    /// Returns whether so many targets are silent that retries are being refused.
    pub(crate) fn are_scarce(&self, now: Moment) -> bool {
        now < self.scarce_until
    }

    /// Takes a trial of a source port from the budget, if retries do not need it.
    pub(crate) fn grant_trial(&mut self, context: &Context, now: Moment) -> bool {
        self.budget.refill(context.schedule.rate(), context.share.of, now);
        !self.are_scarce(now) && self.budget.take(RetryNeed::Spare)
    }

    /// Notes at `now` the answer to a ping that was `sent` then.
    pub(crate) fn answer(&mut self, row: &Row, sent: Moment, now: Moment) {
        if self.are_scarce(now) {
            self.answered.insert(Subnet::of(row), sent);
        }
    }

    fn has_live_subnet(&self, row: &Row, since: Moment) -> bool {
        self.answered.get(&Subnet::of(row)).is_some_and(|&sent| sent > since)
    }

    fn pop_due(&mut self, now: Moment) -> Option<Series> {
        self.due.peek().filter(|Reverse(series)| series.next <= now)?;
        self.due.pop().map(|Reverse(series)| series)
    }

    /// Begins the retries for the target of a ping that is the first sign of silence.
    pub(crate) fn begin(&mut self, context: &Context, flight: PingInFlight, now: Moment) {
        let class = context.row(flight.target).class();
        let loss = context.observed.target_states.loss(flight.target);
        let class = &context.fleet.classes[class.get()];
        let plan = class.retry_plan(loss.ratio().unwrap_or(0.0));
        // A confirming ping leaves at once, and usually settles it.
        let delay = class.confirm_interval.map_or(0, |_| plan.spacing / 2);
        let planned = u8::try_from(plan.count).unwrap_or(u8::MAX);
        if planned > 0 {
            self.due.push(Reverse(Series {
                next: now + delay,
                target: flight.target,
                seq: flight.seq,
                end: now + delay + plan.duration(),
                planned,
                is_delayed: false,
                sent: 0,
                left: planned,
            }));
        }
    }

    /// Returns the targets whose retries are due at `now`, the most urgent first.
    pub(crate) fn take_due(
        &mut self,
        context: &Context,
        rejections: &Rejections,
        subnets: &mut LossySubnets,
        is_behind: bool,
        now: Moment,
    ) -> Vec<TargetIndex> {
        let Some(turn) = self.next_turn(context.schedule.next_due()) else {
            self.due.shrink_to(KEPT);
            self.answered.clear();
            self.answered.shrink_to(KEPT);
            return Vec::new();
        };
        if now < turn {
            return Vec::new();
        }
        let mut scheduled = context.schedule.rate();
        if is_behind {
            scheduled = scheduled.min(MAX_RATE_BEHIND);
        }
        self.budget.refill(scheduled, context.share.of, now);
        let mut first = Vec::new();
        let mut urgent = Vec::new();
        let mut early = Vec::new();
        for _ in 0..MAX_PER_TURN {
            let Some(series) = self.pop_due(now) else {
                break;
            };
            if !is_still_silent(context, rejections, series, now) {
                continue;
            }
            match self.advance(context, subnets, series, now) {
                Some(RetryNeed::Early | RetryNeed::Spare) => early.push(series.target),
                Some(RetryNeed::Urgent { has_live_subnet: true, .. }) => first.push(series.target),
                Some(RetryNeed::Urgent { .. }) => urgent.push(series.target),
                None => {}
            }
        }
        [first, urgent, early].concat()
    }

    /// Asks the budget for a retry that is due, and queues the following one. Returns `None` if the
    /// budget refuses, or if the retry waits in `subnets`.
    fn advance(
        &mut self,
        context: &Context,
        subnets: &mut LossySubnets,
        mut series: Series,
        now: Moment,
    ) -> Option<RetryNeed> {
        let row = context.row(series.target);
        let class = context.class(row);
        let urgent_from = series.end.saturating_sub(class.urgent_retry_time(series.left.into()));
        let is_lossy = context.observed.target_states.loss(series.target).is_lossy();
        let recently = now.saturating_sub(nanos(class.timeout + class.interval / 5));
        let has_live_subnet = self.has_live_subnet(row, recently);
        let need = if now < urgent_from && !series.is_delayed {
            RetryNeed::Early
        } else {
            let unused = 1.0 - f64::from(series.sent) / f64::from(series.planned);
            RetryNeed::Urgent { has_live_subnet, is_lossy, unused }
        };
        let is_granted = self.budget.take(need);
        let waits = is_granted && subnets.is_lossy(row);
        if is_granted {
            // An earlier silence of this target may have had delayed retries, see `retry_rest`.
            if need != RetryNeed::Early && self.are_scarce(now) {
                series.delay(urgent_from, class);
            }
            series.sent += 1;
            series.continue_with(series.left - 1, class, now);
        } else {
            self.scarce_until = now + SCARCE;
            series.delay(urgent_from, class);
            if need != RetryNeed::Early {
                // Dropping most retries bounds the work of a mass outage, not only its traffic.
                let left = match series.left {
                    _ if now >= series.end => 0,
                    left if is_lossy || has_live_subnet => left - 1,
                    left => left / 4,
                };
                let skipped = series.left - left;
                context.metrics.pings.retries_skipped.inc_by(skipped.into());
                series.continue_with(left, class, now);
            }
        }
        if waits {
            let extra = if need == RetryNeed::Early {
                // Denser retries would often find no scheduled ping to follow. They leave later.
                let sparse = now + class.urgent_retry_time(0) / 10;
                series.next = series.next.max(sparse.min(urgent_from));
                Extra::EarlyRetry
            } else {
                Extra::UrgentRetry
            };
            // It must leave before the next one is due.
            let wait = series.next.min(series.end).since(now) * 9 / 10;
            subnets.hold(context, series.target, extra, now + wait);
        }
        if series.left > 0 {
            self.due.push(Reverse(series));
        }
        (is_granted && !waits).then_some(need)
    }
}

fn is_still_silent(
    context: &Context,
    rejections: &Rejections,
    Series { target, seq, .. }: Series,
    now: Moment,
) -> bool {
    let row = context.row(target);
    let state = context.observed.target_states.get(target);
    let dead_after = context.class(row).policy.dead_after;
    // A row that has sent fewer pings belongs to another target now.
    (row.pong().0 + 1..=row.sent()).contains(&seq)
        && context.schedule.has(target)
        && state.state != State::Dead
        && !state.is_blind()
        // A server that reports a failure has lost nothing, and needs no more load.
        && rejections.current(target, dead_after, now).is_none_or(|ping| ping.failure.is_none())
        && !context.may_have_lost(row, PingInFlight::new(target, seq, now))
}
