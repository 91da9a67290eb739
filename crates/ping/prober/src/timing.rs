//! How long the prober lets its work wait.

use std::time::Duration;

/// How long after its timeout a ping is judged. Its pong may have arrived in time and still be passing through this machine.
pub(crate) const GRACE: Duration = Duration::from_millis(5);

/// How long verdicts may wait for a turn that also sends pings. Otherwise each slot of the schedule would wake the loop twice: for its
/// pings, and a timeout later for their verdicts.
pub(crate) const JUDGE_DELAY: Duration = Duration::from_millis(32);

/// The same for pings that change no opinion, and are only counted. It covers the longest tick of the schedule.
pub(crate) const COUNT_DELAY: Duration = Duration::from_millis(100);

/// Retries that are due within this time are sent together. Otherwise each would wake the loop.
pub(crate) const BATCHING: Duration = Duration::from_millis(2);

/// The longest time between two turns. The loop must show that it is alive, even if there is nothing to do.
pub(crate) const IDLE: Duration = Duration::from_millis(200);

pub(crate) fn seconds(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}
