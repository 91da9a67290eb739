//! Retries: further pings that rule out loss before a silent target is `dead`.
//!
//! They are spread between the first sign of silence and the verdict, and end with the first reply. An unanswered retry counts for
//! nothing, so the verdict comes at its usual time. An answered one ends the run of missed pings.
//!
//! It takes 13 unanswered pings to rule out 30 % loss. The `dead_after` scheduled pings count
//! towards these, so a host gets 10 retries by default. A host that is known to lose more gets up
//! to 92.
//!
//! Only targets with `probe: heartprobe` get more than those 10 retries, because devices limit
//! their replies to other probes. By default the 10 retries are about a second apart. With a
//! `dead_after` of 13 or more, targets of other probes get no retries.

use heartprobe_time::{Moment, nanos};

use crate::{Class, Probe};

/// The accepted probability that loss explains a run of unanswered pings: about once a year at the default interval.
const DOUBT: f64 = 2e-7;

/// Retries are planned for at least `ASSUMED_LOSS`, because loss may have just begun, and for at most `WORST_LOSS`.
const ASSUMED_LOSS: f64 = 0.3;
const WORST_LOSS: f64 = 0.85;

/// Added to a measured loss, which comes from few pings.
const MARGIN: f64 = 0.15;

/// With the confirming pings and a scheduled one, these fit into the [window](probe_common::row::WINDOW) of a row.
const MAX_IN_FLIGHT: u64 = 24;

/// A prober's retries per second are limited to this fraction of its scheduled pings, or to `BUDGET_FLOOR` if that is more.
const BUDGET_FRACTION: f64 = 0.5;
const BUDGET_FLOOR: f64 = 50.0;

/// The part of the budget for targets that can still miss a ping without dying. Their next
/// scheduled ping usually ends the silence at no cost.
const EARLY_FRACTION: f64 = 0.2;

/// That part has a lower floor, or it alone could double the load of a small fleet on a policer.
const EARLY_FLOOR: f64 = 2.0;

/// The retries for one silence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetryPlan {
    /// The most that are sent.
    pub count: u32,
    /// The time between two, ns.
    pub spacing: u64,
}

impl RetryPlan {
    /// Returns the time over which the retries are spread, ns.
    pub const fn duration(self) -> u64 {
        self.count as u64 * self.spacing
    }
}

impl Class {
    /// Returns the retries for a target that has recently lost this fraction of its pings.
    pub fn retry_plan(&self, loss: f64) -> RetryPlan {
        // Devices often limit their ICMP and STAMP replies. That looks like loss, and more pings would not help.
        let measured = if self.probe == Probe::Heartprobe { loss + MARGIN } else { 0.0 };
        let needed = (DOUBT.ln() / measured.clamp(ASSUMED_LOSS, WORST_LOSS).ln()).ceil() as u32;
        let wanted = needed.saturating_sub(self.policy.dead_after);
        let window = self.retry_window();
        let fit = window.saturating_mul(MAX_IN_FLIGHT) / (self.timeout.as_nanos() as u64).max(1);
        let count = u64::from(wanted).min(fit);
        match window.checked_div(count) {
            Some(spacing) if self.retries => RetryPlan { count: count as u32, spacing },
            _ => RetryPlan::default(),
        }
    }

    /// Returns the shortest time between two retries, ns.
    pub fn min_retry_spacing(&self) -> u64 {
        nanos(self.timeout) / MAX_IN_FLIGHT
    }

    /// Returns for how long at their end retries are urgent, ns. They are urgent once the last ping
    /// but one is overdue, or earlier if `count` retries need more time.
    pub fn urgent_retry_time(&self, count: u32) -> u64 {
        let gap = self.confirm_interval.unwrap_or(self.interval);
        let last_chance = (gap + self.timeout).saturating_sub(2 * self.late_after);
        nanos(last_chance).max(u64::from(count) * self.min_retry_spacing())
    }

    /// Returns how much earlier retries end once the budget has delayed them, ns. A device that
    /// limits its replies would spend on a late retry the reply that the last ping needs, and would
    /// then miss the following pings too. So its retries end half an interval before that ping.
    pub fn retry_rest(&self) -> u64 {
        if self.probe == Probe::Heartprobe || self.confirm_interval.is_some() {
            return 0;
        }
        nanos(self.interval / 2 + self.timeout.saturating_sub(self.late_after))
    }

    /// Returns the time from the first sign of silence until a timely reply could no longer precede the verdict, ns.
    fn retry_window(&self) -> u64 {
        let dead_after = self.policy.dead_after;
        let verdict = match self.confirm_interval {
            None => self.interval * (dead_after - 1),
            Some(confirm) => {
                let confirmed = confirm * (dead_after - 2) + self.timeout;
                confirmed.min(self.interval * (dead_after - 1))
            }
        };
        verdict.saturating_sub(self.late_after).as_nanos() as u64
    }

    /// Returns the expected false deaths per year of a live target that loses this fraction of its pings independently. Witnesses,
    /// heartbeats and the extra retries for known lossy targets can only lower the figure.
    pub fn false_deaths_a_year(&self, loss: f64) -> f64 {
        const YEAR: f64 = 365.0 * 86_400.0;
        let retries = self.retry_plan(0.0).count;
        // Without retries, a run of missed pings begins only after an answered scheduled one.
        let begins = if retries == 0 { 1.0 - loss } else { 1.0 };
        YEAR * self.ping_rate() * begins * loss.powf((self.policy.dead_after + retries).into())
    }
}

/// How much a target needs its next retry.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RetryNeed {
    /// No verdict depends on the ping.
    Spare,
    /// The target can still miss a ping without dying.
    Early,
    /// The target's next miss is fatal.
    Urgent {
        /// Whether other hosts of its subnet still answer.
        has_live_subnet: bool,
        /// Whether the target is known to lose pings.
        is_lossy: bool,
        /// The fraction of its planned retries that it has not had yet.
        unused: f64,
    },
}

/// Bounds retries while many targets are silent: a token bucket for one second. The likelier a
/// target is to be alive, the deeper it may reach into the bucket. So a dead site cannot use up
/// the retries of the others.
#[derive(Debug, Default)]
pub struct RetryBudget {
    rate: f64,
    spent: f64,
    spent_early: f64,
    at: Moment,
}

impl RetryBudget {
    /// Returns the most retries per second for `scheduled` pings per second.
    pub fn rate(scheduled: f64) -> f64 {
        (scheduled * BUDGET_FRACTION).max(BUDGET_FLOOR)
    }

    /// Refills the bucket at `now`, for one of `probers` that sends `scheduled` pings per second.
    pub fn refill(&mut self, scheduled: f64, probers: u8, now: Moment) {
        let probers = f64::from(probers);
        self.rate = Self::rate(scheduled * probers) / probers;
        let early_rate = (scheduled * BUDGET_FRACTION * EARLY_FRACTION).max(EARLY_FLOOR / probers);
        let elapsed = now.since(self.at) as f64 / 1e9;
        self.spent = (self.spent - self.rate * elapsed).max(0.0);
        self.spent_early = (self.spent_early - early_rate * elapsed).max(0.0);
        self.at = now;
    }

    /// Takes one retry from it, if there is one left for this need.
    pub fn take(&mut self, need: RetryNeed) -> bool {
        let depth = self.rate.max(BUDGET_FLOOR);
        let thirds = match need {
            // Leaves the whole burst of early retries.
            RetryNeed::Spare => 1.0 - 3.0 * EARLY_FRACTION,
            RetryNeed::Early if self.spent_early >= depth * EARLY_FRACTION => return false,
            RetryNeed::Early => 1.0,
            RetryNeed::Urgent { has_live_subnet: true, unused, .. } => 2.0 + unused,
            RetryNeed::Urgent { is_lossy, unused, .. } => {
                1.0 + f64::from(is_lossy).midpoint(unused)
            }
        };
        let is_allowed = self.spent < depth * thirds / 3.0;
        self.spent += f64::from(is_allowed);
        self.spent_early += f64::from(is_allowed && need == RetryNeed::Early);
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn lossier_targets_get_more_retries_in_the_same_time() {
        let class = Class::default();
        let plans = [0.0, 0.1, 0.3, 0.5, 0.8].map(|loss| class.retry_plan(loss));
        assert_eq!(plans.map(|plan| plan.count), [10, 10, 17, 33, 92]);
        for plan in plans {
            assert_eq!((u64::from(plan.count) * plan.spacing).div_ceil(1_000), 9_750_000);
        }
    }

    #[test]
    fn icmp_targets_get_about_one_retry_a_second_whatever_they_lose() {
        let class = Class { probe: Probe::Icmp, ..Class::default() };
        assert_eq!(class.retry_plan(0.8).spacing, 975_000_000);
    }

    #[test]
    fn retries_never_overrun_the_window_of_a_row() {
        let class =
            Class { confirm_interval: Some(Duration::from_millis(100)), ..Class::default() };
        let plan = class.retry_plan(0.8);
        assert_eq!(plan.count, 20);
        assert!(plan.spacing * MAX_IN_FLIGHT >= 1_000_000_000);
    }

    #[test]
    fn no_retries_when_disabled_or_unneeded() {
        let mut class = Class { retries: false, ..Class::default() };
        assert_eq!(class.retry_plan(0.5).count, 0);
        // One in 58 days at 1 %.
        assert_eq!((365.0 / class.false_deaths_a_year(0.01)) as u32, 58);
        class.retries = true;
        class.policy.dead_after = 13;
        assert_eq!(class.retry_plan(0.0).count, 0);
    }

    #[test]
    fn budget_serves_lossy_targets_when_others_are_refused() {
        let mut budget = RetryBudget::default();
        let mut spend = |scheduled, seconds: u64| {
            budget.refill(scheduled, 1, Moment(seconds * 1_000_000_000));
            let urgent = |is_lossy, unused| RetryNeed::Urgent {
                has_live_subnet: is_lossy,
                is_lossy,
                unused,
            };
            [RetryNeed::Early, urgent(false, 0.5), urgent(false, 1.0), urgent(true, 1.0)]
                .map(|need| (0..100_000).filter(|_| budget.take(need)).count())
        };
        assert_eq!(spend(10.0, 1), [10, 11, 4, 25]);
        assert_eq!(spend(10.0, 1), [0; 4]);
        assert_eq!(spend(60_000.0, 2), [6_000, 6_500, 2_500, 15_000]);
    }

    #[test]
    fn probers_share_the_floor() {
        let mut budget = RetryBudget::default();
        let need = RetryNeed::Urgent { has_live_subnet: true, is_lossy: true, unused: 1.0 };
        let granted = [1, 2].map(|seconds| {
            budget.refill(10.0, 5, Moment(seconds * 1_000_000_000));
            (0..100).filter(|_| budget.take(need)).count()
        });
        assert_eq!(granted, [50, 10]);
    }
}
