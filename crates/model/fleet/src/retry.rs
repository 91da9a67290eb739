//! Retries: further pings that rule out loss before a silent target is `dead`.
//!
//! They are spread between the first sign of silence and the verdict, and end with the first reply. An unanswered retry counts for
//! nothing, so the verdict comes at its usual time. An answered one ends the run of missed pings.

use heartprobe_time::Moment;

use crate::{Class, Probe};

/// The accepted probability that loss explains a run of unanswered pings: about once a year at the default interval.
const DOUBT: f64 = 2e-7;

/// Retries are planned for at least `ASSUMED_LOSS`, because loss may have just begun, and for at most `WORST_LOSS`.
const ASSUMED_LOSS: f64 = 0.3;
const WORST_LOSS: f64 = 0.85;

/// Added to a measured loss, which comes from few pings.
const MARGIN: f64 = 0.15;

/// With the confirming pings and a scheduled one, these fit into the [window](probe_common::row::WINDOW) of a row.
const MOST_IN_FLIGHT: u64 = 24;

/// A prober's retries per second are limited to this fraction of its scheduled pings, or to `BUDGET_FLOOR` if that is more.
const BUDGET_FRACTION: f64 = 0.5;
const BUDGET_FLOOR: f64 = 5_000.0;

/// The retries for one silence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetryPlan {
    /// The most that are sent.
    pub count: u32,
    /// The time between two, ns.
    pub spacing: u64,
}

impl Class {
    /// Returns the retries for a target that has recently lost this fraction of its pings.
    pub fn retry_plan(&self, loss: f64) -> RetryPlan {
        // Devices often limit their ICMP and STAMP replies. That looks like loss, and more pings would not help.
        let measured = if self.probe == Probe::Heartprobe {
            loss + MARGIN
        } else {
            0.0
        };
        let needed = (DOUBT.ln() / measured.clamp(ASSUMED_LOSS, WORST_LOSS).ln()).ceil() as u32;
        let wanted = needed.saturating_sub(self.policy.dead_after);
        let window = self.retry_window();
        let fit = window.saturating_mul(MOST_IN_FLIGHT) / (self.timeout.as_nanos() as u64).max(1);
        let count = u64::from(wanted).min(fit);
        match window.checked_div(count) {
            Some(spacing) if self.retries => RetryPlan {
                count: count as u32,
                spacing,
            },
            _ => RetryPlan::default(),
        }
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

/// Bounds retries while many targets are silent: a token bucket for one second, half of which is reserved for lossy targets.
#[derive(Debug, Default)]
pub struct RetryBudget {
    rate: f64,
    spent: f64,
    at: Moment,
}

impl RetryBudget {
    /// Refills the bucket at `now`, for a prober that sends `scheduled` pings per second.
    pub fn refill(&mut self, scheduled: f64, now: Moment) {
        self.rate = (scheduled * BUDGET_FRACTION).max(BUDGET_FLOOR);
        self.spent = (self.spent - self.rate * now.since(self.at) as f64 / 1e9).max(0.0);
        self.at = now;
    }

    /// Takes one retry from it, if there is one left.
    pub fn take(&mut self, is_lossy: bool) -> bool {
        let limit = if is_lossy { self.rate } else { self.rate / 2.0 };
        let is_allowed = self.spent < limit;
        self.spent += f64::from(is_allowed);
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
            assert_eq!(
                (u64::from(plan.count) * plan.spacing).div_ceil(1_000),
                9_750_000
            );
        }
    }

    #[test]
    fn icmp_targets_get_about_one_retry_a_second_whatever_they_lose() {
        let class = Class {
            probe: Probe::Icmp,
            ..Class::default()
        };
        assert_eq!(class.retry_plan(0.8).spacing, 975_000_000);
    }

    #[test]
    fn retries_never_overrun_the_window_of_a_row() {
        let class = Class {
            confirm_interval: Some(Duration::from_millis(100)),
            ..Class::default()
        };
        let plan = class.retry_plan(0.8);
        assert_eq!(plan.count, 20);
        assert!(plan.spacing * MOST_IN_FLIGHT >= 1_000_000_000);
    }

    #[test]
    fn none_are_planned_if_switched_off_or_needless() {
        let mut class = Class {
            retries: false,
            ..Class::default()
        };
        assert_eq!(class.retry_plan(0.5).count, 0);
        // One in 58 days at 1 %.
        assert_eq!((365.0 / class.false_deaths_a_year(0.01)) as u32, 58);
        (class.retries, class.policy.dead_after) = (true, 13);
        assert_eq!(class.retry_plan(0.0).count, 0);
    }

    #[test]
    fn budget_serves_lossy_targets_when_others_are_refused() {
        let mut budget = RetryBudget::default();
        let mut spend = |scheduled, seconds: u64| {
            budget.refill(scheduled, Moment(seconds * 1_000_000_000));
            [false, true].map(|is_lossy| (0..1_000_000).filter(|_| budget.take(is_lossy)).count())
        };
        assert_eq!(spend(10.0, 1), [2_500, 2_500]);
        assert_eq!(spend(10.0, 1), [0, 0]);
        assert_eq!(spend(200_000.0, 2), [50_000, 50_000]);
    }
}
