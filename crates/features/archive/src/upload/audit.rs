//! When the past is compared with the database again. Times are in ms since the Unix epoch.
//!
//! The local history is the truth wherever it has a record. Copies change the past behind the
//! cursor, and so does a restore. So a copied period is compared at once, and the whole history on
//! connecting, after a restore, and every five minutes. A large history is compared less often, so
//! that this takes about 1 % of the time.

use std::time::{Duration, Instant};

use super::periods::{DAY, midnight};

/// An audit of the whole history is followed by a pause of so many times its duration.
const PAUSE_FACTOR: u32 = 100;
const MIN_PAUSE: Duration = Duration::from_mins(5);

/// Walks through the past day by day, so that it holds up no new outage.
#[derive(Debug, Default)]
pub(super) struct Audit {
    /// The start of the next day to compare; `None` between two audits.
    next_day: Option<u64>,
    /// When the last audit of the whole history began, and how long it has worked.
    began: Option<Instant>,
    work: Duration,
}

impl Audit {
    /// Begins an audit if one is due, and returns from when on it compares. The history begins at
    /// `first`, and its past has `changed` from some time on.
    pub fn begin(&mut self, first: u64, changed: Option<u64>, now: Instant) -> Option<u64> {
        let pause = MIN_PAUSE.max(self.work * PAUSE_FACTOR);
        let is_due = self.next_day.is_none() && self.began.is_none_or(|began| now >= began + pause);
        let since = if is_due {
            self.began = Some(now);
            self.work = Duration::ZERO;
            first
        } else {
            changed?.max(first)
        };
        self.next_day = Some(midnight(since).min(self.next_day.unwrap_or(u64::MAX)));
        Some(since)
    }

    /// Returns the start of the next day to compare. The audit ends at `until`.
    pub fn next_day(&mut self, until: u64) -> Option<u64> {
        self.next_day.take_if(|day| *day >= until);
        self.next_day
    }

    /// Notes that this day was compared.
    pub fn advance(&mut self, took: Duration) {
        self.next_day = self.next_day.map(|day| day + DAY);
        self.work += took;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_history_is_compared_periodically_and_a_changed_part_at_once() {
        let mut audit = Audit::default();
        let start = Instant::now();
        let mut days = |minute, changed, seconds_per_day| {
            audit.begin(DAY + 5, changed, start + Duration::from_mins(minute));
            let mut days = Vec::new();
            while let Some(day) = audit.next_day(4 * DAY) {
                days.push(day / DAY);
                audit.advance(Duration::from_secs(seconds_per_day));
            }
            days
        };
        assert_eq!(days(0, None, 0), [1, 2, 3]);
        assert!(days(1, None, 0).is_empty());
        assert_eq!(days(4, Some(2 * DAY + 9), 0), [2, 3]);
        assert_eq!(days(5, None, 20), [1, 2, 3]);
        assert!(days(104, None, 0).is_empty());
        assert_eq!(days(105, None, 0), [1, 2, 3]);
    }
}
