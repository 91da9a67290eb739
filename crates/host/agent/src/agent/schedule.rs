//! When a service is checked.
//!
//! A failed check stops the service's beats. If the next check would come after the end of its
//! session, the failed one is repeated twice before that, so that a single failure does not
//! end the session.

use std::time::Duration;

use heartprobe_os::clock;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

use crate::{
    checks::{CheckResult, Failure, StopWatch},
    config::ServiceConfig,
};

/// How often a failed check is repeated.
const REPEATS: u32 = 2;

/// The result of a check.
#[derive(Debug)]
pub struct CheckReport {
    /// The index of its service.
    pub service: usize,
    pub result: CheckResult,
    /// Whether it counts towards a restart. A repeat ahead of the schedule does not.
    pub counts: bool,
    /// Whether the unit that `on_failure` would restart was stopped cleanly.
    pub is_stopped: bool,
}

/// The times of one service's checks. It has no clock.
#[derive(Debug)]
struct Schedule {
    interval: Duration,
    timeout: Duration,
    /// When the next regular check is due.
    regular: Instant,
    /// When the next repeats are due, the earliest last; `None` until a check fails.
    repeats: Option<Vec<Instant>>,
}

impl Schedule {
    fn new(interval: Duration, timeout: Duration, now: Instant) -> Self {
        Self { interval, timeout, regular: now, repeats: None }
    }

    /// Takes the next check. Returns when it begins, and whether it is a repeat.
    fn next(&mut self, now: Instant) -> (Instant, bool) {
        let regular = self.regular.max(now);
        let repeat = self.repeats.as_mut().and_then(Vec::pop);
        if let Some(repeat) = repeat.map(|due| due.max(now)).filter(|&due| due < regular) {
            return (repeat, true);
        }
        self.regular = regular + self.interval;
        (regular, false)
    }

    /// Records a result. Without further beats, the session lasts for at least `slack`.
    fn record(&mut self, has_passed: bool, slack: Duration, now: Instant) {
        if has_passed {
            self.repeats = None;
        } else if self.repeats.is_none() {
            let is_late = self.regular + self.timeout >= now + slack;
            let repeats = (1..=if is_late { REPEATS } else { 0 }).rev();
            let due = |repeat| now + slack * repeat / (REPEATS + 1);
            self.repeats = Some(repeats.map(due).collect());
        }
    }
}

/// Checks a service until nobody wants the results. `slack` is how long its session outlasts a
/// failure at least.
pub async fn run(
    wanted: ServiceConfig,
    service: usize,
    slack: watch::Receiver<Duration>,
    reports: mpsc::Sender<CheckReport>,
) {
    let mut schedule = Schedule::new(wanted.interval, wanted.timeout, Instant::now());
    let mut was_broken = false;
    let mut is_stopped = false;
    let mut stops = StopWatch::default();
    loop {
        let (due, is_repeat) = schedule.next(Instant::now());
        sleep_until(due).await;
        let began = clock::monotonic();
        let result = wanted.check.examine(wanted.timeout).await;
        if result.outcome.is_ok() {
            stops.note_pass(began);
        }
        schedule.record(result.outcome.is_ok(), *slack.borrow(), Instant::now());
        let is_broken = matches!(result.outcome, Err(Failure::Broken(_)));
        if is_broken && let Some(unit) = wanted.restarted_unit() {
            // A drain must not wait for systemd.
            if wanted.reports_at_once && !was_broken {
                let result = result.clone();
                let early = CheckReport { service, result, counts: false, is_stopped };
                // The second report notices that there is no receiver.
                let _ = reports.send(early).await;
            }
            is_stopped = stops.is_stopped(unit, clock::monotonic()).await.unwrap_or(is_stopped);
        }
        is_stopped &= result.outcome.is_err();
        was_broken = is_broken;
        let report = CheckReport { service, result, counts: !is_repeat, is_stopped };
        if reports.send(report).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when checks with these results begin, s. Repeats are negative.
    fn times(interval: u64, results: &str) -> Vec<i64> {
        let begin = Instant::now();
        let seconds = Duration::from_secs;
        let mut schedule = Schedule::new(seconds(interval), seconds(2), begin);
        let mut now = begin;
        let check = |result| {
            let is_repeat;
            (now, is_repeat) = schedule.next(now);
            schedule.record(result == '+', seconds(9), now);
            (now - begin).as_secs() as i64 * if is_repeat { -1 } else { 1 }
        };
        results.chars().map(check).collect()
    }

    #[test]
    fn failed_check_is_repeated_only_if_the_next_would_come_too_late() {
        assert_eq!(times(5, "+---+"), [0, 5, 10, 15, 20]);
        assert_eq!(times(7, "+-++"), [0, 7, -10, 14]);
        assert_eq!(times(60, "+-+-+"), [0, 60, -63, 120, -123]);
        assert_eq!(times(60, "+-----"), [0, 60, -63, -66, 120, 180]);
        assert_eq!(times(60, "--++"), [0, -3, -6, 60], "also the first");
    }
}
