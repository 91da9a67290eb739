//! Which periods a leader sums up. Times are in ms since the Unix epoch.
//!
//! A leader continues at the cursor, and never replaces the sums of the leader before it, which may have seen more. It rewrites its
//! own sums until they have settled, because a verdict can change the past, and a peer can fill a gap minutes later.

use std::ops::Range;

use heartprobe_time::time_set::TimeSet;

pub(crate) const DAY: u64 = 86_400_000;

/// For how long after its end, and after a leader's start, a period may still change.
const SETTLING: u64 = 15 * 60_000;

/// A smaller change of the observed time is rounding.
const TOLERANCE: u64 = 1_000;

/// No more is uploaded, so that a history from a wrong clock does not yield decades of empty days.
const LONGEST: u64 = 5 * 365 * DAY;

/// Returns when the day of UTC began.
pub(crate) const fn midnight(time: u64) -> u64 {
    time - time % DAY
}

#[derive(Debug)]
pub(crate) struct Progress {
    /// When this monitor took over.
    began: u64,
    /// From when on it may rewrite the archive; 0: the archive was empty.
    since: u64,
    /// The cursor as this monitor left it.
    archived: u64,
    /// How much of the time in between it had observed then.
    observed: u64,
}

impl Progress {
    pub(super) const fn new(archived: u64, now: u64) -> Self {
        Self {
            began: now,
            since: archived,
            archived,
            observed: 0,
        }
    }

    pub(super) const fn since(&self) -> u64 {
        self.since
    }

    pub(super) const fn archived(&self) -> u64 {
        self.archived
    }

    fn observed_in(&self, observed: &TimeSet) -> u64 {
        observed.length_within(&(self.since..self.archived))
    }

    /// Returns the periods to write, in order. None spans midnight.
    pub(super) fn periods(&mut self, observed: &TimeSet, now: u64) -> Vec<Range<u64>> {
        if self.observed_in(observed) + TOLERANCE < self.observed {
            // The local history has dropped a part of what the archive has.
            *self = Self::new(self.archived, self.began);
        }
        let is_filled = self.observed_in(observed) > self.observed + TOLERANCE;
        let mut start = match self.since {
            0 => midnight(
                observed
                    .within(0..now)
                    .next()
                    .map_or(now, |first| first.start),
            ),
            since => since,
        };
        start = start.max(midnight(now.saturating_sub(LONGEST)));
        if !is_filled {
            start = start.max(midnight(self.archived.saturating_sub(SETTLING)));
        }
        let mut periods = Vec::new();
        // After a step back of the clock, a shorter period must not replace a longer one.
        while start < now && self.archived <= now {
            let end = now.min(midnight(start) + DAY);
            periods.push(start..end);
            start = end;
        }
        periods
    }

    /// Notes that a period with this end is written.
    pub(super) fn advance(&mut self, end: u64, observed: &TimeSet) {
        // While earlier periods are rewritten, the filled gap must stay noticeable.
        if end >= self.archived {
            self.archived = end;
            self.observed = self.observed_in(observed);
        }
    }

    /// Leaves the days behind that have settled.
    pub(super) fn settle(&mut self, observed: &TimeSet, now: u64) {
        if now >= self.began + SETTLING {
            self.since = self
                .since
                .max(midnight(self.archived.saturating_sub(SETTLING)));
            self.observed = self.observed_in(observed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Writes what is due at `now`. All times are in hours, and `observed` has the beginning and the end of each part.
    fn write(progress: &mut Progress, observed: &[(u64, u64)], now: u64) -> Vec<(u64, u64)> {
        let observed: TimeSet = observed
            .iter()
            .map(|(start, end)| start * HOUR..end * HOUR)
            .collect();
        let periods = progress.periods(&observed, now * HOUR);
        for period in &periods {
            progress.advance(period.end, &observed);
        }
        progress.settle(&observed, now * HOUR);
        periods
            .iter()
            .map(|period| (period.start / HOUR, period.end / HOUR))
            .collect()
    }

    #[test]
    fn whole_history_is_written_once_and_then_only_today() {
        let mut progress = Progress::new(0, 80 * HOUR);
        assert_eq!(
            write(&mut progress, &[(30, 80)], 80),
            [(24, 48), (48, 72), (72, 80)]
        );
        assert_eq!(write(&mut progress, &[(30, 81)], 81), [(72, 81)]);
        assert_eq!(write(&mut progress, &[(30, 97)], 97), [(72, 96), (96, 97)]);
        assert_eq!(progress.since(), 96 * HOUR);
        assert_eq!(write(&mut progress, &[(30, 90)], 90), []);
    }

    #[test]
    fn new_leader_continues_at_the_cursor_and_rewrites_a_filled_gap() {
        let mut progress = Progress::new(30 * HOUR, 60 * HOUR);
        assert_eq!(write(&mut progress, &[(59, 60)], 60), [(30, 48), (48, 60)]);
        assert_eq!(write(&mut progress, &[(59, 60)], 60), [(48, 60)]);
        assert_eq!(write(&mut progress, &[(1, 60)], 60), [(30, 48), (48, 60)]);
    }

    #[test]
    fn sums_outlive_the_local_history() {
        let mut progress = Progress::new(24 * HOUR, 30 * HOUR);
        assert_eq!(write(&mut progress, &[(1, 30)], 30), [(24, 30)]);
        assert_eq!(write(&mut progress, &[(28, 31)], 31), [(30, 31)]);
    }
}
