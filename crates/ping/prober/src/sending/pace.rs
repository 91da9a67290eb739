//! Measures whether the monitor keeps its schedule: an overloaded one pings its targets less often than configured.

use std::time::Duration;

use heartprobe_os::log_limit::LogLimit;
use heartprobe_time::{Moment, nanos};

use crate::context::Context;

/// The length of one measurement.
const MEASURE: Duration = Duration::from_secs(5);

/// How far the schedule must have advanced during a measurement. A stall alone gives no ratio.
const PROGRESS: Duration = Duration::from_millis(500);

/// The monitor is behind its schedule if the time between two pings, divided by the interval, exceeds this ratio.
const BEHIND: f64 = 1.1;

/// How well the monitor keeps its schedule.
#[derive(Debug)]
pub(crate) struct Pace {
    /// When the measurement began, and the delay of the schedule at that time, ns.
    since: Moment,
    delay: u64,
    /// The time between two pings of a target, in intervals, by the last measurement.
    ratio: f64,
    log_limit: LogLimit<()>,
}

impl Pace {
    /// Starts to measure at `now`.
    pub(crate) fn new(now: Moment) -> Self {
        Self { since: now, delay: 0, ratio: 1.0, log_limit: LogLimit::default() }
    }

    /// Returns whether pings are sent less often than configured.
    pub(crate) fn is_behind(&self) -> bool {
        self.ratio > BEHIND
    }

    /// Takes the delay of the schedule at `now`, and returns the ratio when a measurement ends.
    fn measure(&mut self, now: Moment, delay: u64) -> Option<f64> {
        let passed = now - self.since;
        let scheduled = passed.saturating_sub(delay - self.delay);
        if passed < nanos(MEASURE) || scheduled < nanos(PROGRESS) {
            return None;
        }
        self.ratio = passed as f64 / scheduled as f64;
        self.since = now;
        self.delay = delay;
        Some(self.ratio)
    }

    /// Measures the pace at `now`, and updates the metric. Returns whether a measurement ended.
    pub(crate) fn check(&mut self, context: &Context, now: Moment) -> bool {
        let Some(ratio) = self.measure(now, context.schedule.delay()) else {
            return false;
        };
        let prober = context.share.prober;
        context.metrics.set_interval_ratio(prober, ratio);
        if self.is_behind() && self.log_limit.count((), now).is_some() {
            tracing::warn!(
                ratio = format_args!("{ratio:.1}"),
                "behind schedule: each target is pinged every {ratio:.1} intervals, and it takes as much longer to detect that one is \
                 dead. If this goes on, use longer intervals or more probers"
            );
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_schedule_is_behind() {
        let mut pace = Pace::new(Moment(nanos(MEASURE)));
        assert_eq!(pace.measure(Moment(nanos(MEASURE) + 1), 0), None, "too soon");
        assert_eq!(pace.measure(Moment(2 * nanos(MEASURE)), nanos(MEASURE) / 5), Some(1.25));
        assert!(pace.is_behind());
        assert_eq!(pace.measure(Moment(3 * nanos(MEASURE)), nanos(MEASURE) / 5), Some(1.0));
        assert!(!pace.is_behind());
    }

    #[test]
    fn stall_is_averaged_with_what_follows() {
        let mut pace = Pace::new(Moment(0));
        assert_eq!(pace.measure(Moment(2 * nanos(MEASURE)), 2 * nanos(MEASURE)), None);
        let now = 2 * nanos(MEASURE) + nanos(PROGRESS);
        assert_eq!(pace.measure(Moment(now), 2 * nanos(MEASURE)), Some(21.0));
    }
}
