//! The delay and loss of one target, as lists show and sort them.
//!
//! A silent target has none, because its last values would look like the present.

use heartprobe_live::readings::TargetReading;

/// Returns the last round-trip time, s.
pub(super) fn rtt(reading: &TargetReading<'_>) -> Option<f64> {
    Some(reading.rtt().filter(|_| reading.answers())?.as_secs_f64())
}

/// Returns the fraction of the last pings that were lost.
pub(super) fn loss(reading: &TargetReading<'_>) -> Option<f64> {
    let history = reading.loss();
    history
        .ratio()
        .filter(|_| reading.answers() || history.is_lossy())
}

/// Returns the mean absolute difference between consecutive round-trip times, s, as `Javg` of mtr.
pub(super) fn jitter(reading: &TargetReading<'_>) -> Option<f64> {
    let recent = reading.answers().then(|| reading.recent_rtts())?;
    let mut times = recent.iter().flatten().map(|rtt| rtt.as_nanos() as u64);
    let (mut previous, mut sum, mut count) = (times.next()?, 0, 0_u32);
    for time in times {
        sum += time.abs_diff(previous);
        count += 1;
        previous = time;
    }
    (count > 0).then(|| sum as f64 / f64::from(count) / 1e9)
}

/// Returns the round-trip times (s) of the last `count` pings, oldest first; `None`: missed.
pub(super) fn last_pings(reading: &TargetReading<'_>, count: usize) -> Vec<Option<f64>> {
    let recent = reading.recent_rtts();
    let last = &recent[recent.len().saturating_sub(count)..];
    last.iter()
        .map(|rtt| rtt.map(|rtt| rtt.as_secs_f64()))
        .collect()
}
