//! The delay and loss of one target, as lists show and sort them.
//!
//! A silent target has none, because its last values would look like the present.

use heartprobe_live::readings::TargetReading;
use heartprobe_rows::recent_pings::PingResult;
use serde::{Deserialize, Serialize};

/// What became of a scheduled ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PingMark {
    /// The reply came within the timeout.
    Answered,
    /// The reply came after the timeout.
    Overdue,
    /// The monitor could not send the ping, or could not receive at that time.
    Unsent,
    /// No reply came. A mark of a later release is read as this one.
    #[serde(other)]
    Missed,
}

/// Returns the last round-trip time, s.
pub(super) fn rtt(reading: &TargetReading<'_>) -> Option<f64> {
    Some(reading.rtt().filter(|_| reading.answers())?.as_secs_f64())
}

/// Returns the fraction of the last pings that were lost.
pub(super) fn loss(reading: &TargetReading<'_>) -> Option<f64> {
    let history = reading.loss();
    history.ratio().filter(|_| reading.answers() || history.is_lossy())
}

/// Returns the jitter, s.
pub(super) fn jitter(reading: &TargetReading<'_>) -> Option<f64> {
    Some(reading.jitter()?.as_secs_f64())
}

/// Returns the last `count` pings, oldest first: the round-trip times (s) of those that were sent,
/// and the marks of all, unless the times say everything.
pub(super) fn last_pings(
    reading: &TargetReading<'_>,
    count: usize,
) -> (Vec<Option<f64>>, Vec<PingMark>) {
    let recent = reading.recent_pings();
    let last = &recent[recent.len().saturating_sub(count)..];
    let sent = last.iter().filter(|&&ping| ping != PingResult::Unsent);
    let times = sent.map(|ping| Some(ping.rtt()?.as_secs_f64())).collect();
    if !last.contains(&PingResult::Unsent) && !last.contains(&PingResult::Overdue) {
        return (times, Vec::new());
    }
    let marks = last.iter().map(|ping| match ping {
        PingResult::Answered(_) => PingMark::Answered,
        PingResult::Missed => PingMark::Missed,
        PingResult::Overdue => PingMark::Overdue,
        PingResult::Unsent => PingMark::Unsent,
    });
    (times, marks.collect())
}
