//! How often hosts fail alone, and whether that explains several failures at once.

use std::{collections::VecDeque, time::Duration};

use crate::tracker::Clock;

/// The failure rate is measured over this window.
const WINDOW: Duration = Duration::from_hours(1);

/// The minimum rate in failures per host and day, as in published traces of server fleets.
const LEAST_RATE: f64 = 0.004;

/// Failures that are less likely than this have a common cause.
const CHANCE: f64 = 1e-4;

#[derive(Debug, Default)]
pub(super) struct FailureRate {
    failures: VecDeque<Clock>,
}

impl FailureRate {
    /// Counts a host that failed alone.
    pub fn note(&mut self, clock: Clock) {
        let old = self.failures.partition_point(|&at| at + WINDOW < clock);
        self.failures.drain(..old);
        self.failures.push_back(clock);
    }

    /// Returns how many of a fleet's `hosts` are expected to fail alone within `time`.
    pub fn expected(&self, hosts: u32, time: Duration, clock: Clock) -> f64 {
        let old = self.failures.partition_point(|&at| at + WINDOW < clock);
        let least = LEAST_RATE * f64::from(hosts) / 24.0;
        least.max((self.failures.len() - old) as f64) * time.div_duration_f64(WINDOW)
    }
}

/// Returns whether `count` failures are too many for chance, where `expected` are usual.
pub(super) fn is_unusual(count: usize, expected: f64) -> bool {
    // The Poisson tail is below its first term divided by 1 - expected / (count + 1).
    let log_factorial: f64 = (2..=count).map(|factor| (factor as f64).ln()).sum();
    let first = (count as f64 * expected.ln() - expected - log_factorial).exp();
    let ratio = expected / (count + 1) as f64;
    ratio < 1.0 && first / (1.0 - ratio) < CHANCE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_fleet_needs_more_simultaneous_failures() {
        let (mut rate, window) = (FailureRate::default(), Duration::from_secs(10));
        let least = |expected| (1..100).find(|&count| is_unusual(count, expected));
        assert_eq!(least(rate.expected(100_000, window, WINDOW)), Some(3));
        (0..3_600).for_each(|second| rate.note(Duration::from_secs(second)));
        assert_eq!(least(rate.expected(100_000, window, WINDOW)), Some(25));
        assert_eq!(least(rate.expected(100_000, window, 3 * WINDOW)), Some(3));
    }
}
