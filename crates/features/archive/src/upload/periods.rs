//! Which periods of a day a monitor sums up. Times are in ms since the Unix epoch.
//!
//! A day normally has one period. Stored sums remain only if their writer had a fuller record than
//! this monitor, as after the loss of a disk. The rest of the day is then a period of its own.

use std::ops::Range;

use heartprobe_time::time_set::TimeSet;
use serde::Deserialize;

use super::merge::UploadCoverage;

pub(crate) const DAY: u64 = 86_400_000;

/// A monitor that is killed loses up to so much of the time that it had counted as recorded.
const TOLERANCE: u64 = 30_000;

/// Returns when the day of UTC began.
pub(crate) const fn midnight(time: u64) -> u64 {
    time - time % DAY
}

/// A period that has sums in the database. It ends with the next one, the day or the cursor.
#[derive(Debug, Deserialize)]
pub(super) struct StoredPeriod {
    since: u64,
    /// How much of it was recorded. `None` if its writer has not stored that.
    recorded: Option<u64>,
    /// The recorded fraction of its hosts' time, from 0 to 1.
    fraction: f64,
}

/// Returns the periods of a `day` to write, in order. The `stored` periods are in order.
pub(super) fn to_write(
    day: &Range<u64>,
    stored: &[StoredPeriod],
    coverage: &UploadCoverage,
) -> Vec<Range<u64>> {
    let kept = stored.iter().enumerate().filter_map(|(place, period)| {
        let last_end = coverage.archived.max(period.since + period.recorded.unwrap_or(0));
        let end = stored.get(place + 1).map_or(last_end, |next| next.since);
        let time = period.since..end.min(day.end);
        let estimate = (time.end - time.start) as f64 * period.fraction;
        let recorded = period.recorded.unwrap_or(estimate as u64);
        let observed = coverage.observed.length_within(&time);
        let is_fuller = recorded > observed + TOLERANCE.min(observed);
        (is_fuller || period.since < coverage.since).then_some(time)
    });
    let kept: TimeSet = kept.collect();
    kept.gaps_within(day.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Returns what is written at 20:00 with the cursor at 12:00. All times are in hours. A stored
    /// period is its start and its recorded time; without that, half of it was recorded.
    fn written(
        stored: &[(u64, Option<u64>)],
        observed: &[(u64, u64)],
        since: u64,
    ) -> Vec<(u64, u64)> {
        let period = |&(since, recorded): &(u64, Option<u64>)| StoredPeriod {
            since: since * HOUR,
            recorded: recorded.map(|hours| hours * HOUR),
            fraction: 0.5,
        };
        let coverage = UploadCoverage {
            observed: observed.iter().map(|(start, end)| start * HOUR..end * HOUR).collect(),
            since: since * HOUR,
            archived: 12 * HOUR,
        };
        let stored: Vec<_> = stored.iter().map(period).collect();
        let periods = to_write(&(0..20 * HOUR), &stored, &coverage).into_iter();
        periods.map(|time| (time.start / HOUR, time.end / HOUR)).collect()
    }

    #[test]
    fn record_that_is_as_full_replaces_the_sums_of_all_earlier_writers() {
        assert_eq!(written(&[], &[(15, 20)], 0), [(0, 20)]);
        assert_eq!(written(&[(0, Some(5)), (5, Some(1))], &[(0, 20)], 0), [(0, 20)]);
        assert_eq!(written(&[(0, None)], &[(6, 20)], 0), [(0, 20)]);
    }

    #[test]
    fn sums_outlive_the_local_history() {
        assert_eq!(written(&[(0, Some(12))], &[(15, 20)], 0), [(12, 20)]);
        assert_eq!(written(&[(0, None)], &[(7, 20)], 0), [(12, 20)]);
        let three = [(0, Some(4)), (4, Some(4)), (8, Some(4))];
        assert_eq!(written(&three, &[(0, 5), (8, 20)], 0), [(0, 4), (8, 20)]);
    }

    #[test]
    fn sums_that_may_not_be_corrected_remain() {
        assert_eq!(written(&[(0, Some(1)), (9, Some(3))], &[(0, 20)], 9), [(9, 20)]);
    }
}
