//! When no monitor could have received a report. It is saved on disk and sent to other monitors.

use std::ops::Range;

use heartprobe_time::time_set::{TimeSet, overlap};
use serde::{Deserialize, Serialize};

use crate::{WallClock, excuse::RETRIES};

/// How many gaps are kept. One that is forgotten excuses nothing.
const KEPT: usize = 100;

/// The time in which a monitor, or any of its cluster, has listened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListeningCoverage {
    /// From the first to the last moment; empty before the first.
    time: Range<u64>,
    /// The outages in between, the oldest first.
    gaps: Vec<Range<u64>>,
    /// The [`WallClock::boot`] of the clock that the times are by.
    #[serde(default)]
    boot: Option<i64>,
}

impl ListeningCoverage {
    /// Notes that the monitor listens at `now`, and whether it has done so since the last call.
    pub fn extend(&mut self, now: u64, is_unbroken: bool) {
        if self.time.end == 0 {
            self.time.start = now;
        } else if !is_unbroken && self.time.end < now {
            self.gaps.push(self.time.end..now);
            self.gaps.drain(..self.gaps.len().saturating_sub(KEPT));
        }
        self.time.end = self.time.end.max(now);
    }

    /// Adds the coverage of the last run. The time between the two runs is an outage.
    pub fn prepend(&mut self, earlier: &Self) {
        let later = std::mem::replace(self, earlier.clone());
        if let Some(start) = later.start() {
            self.extend(start, false);
            self.gaps.extend(later.gaps);
            self.extend(later.time.end, true);
        }
    }

    /// Returns when the monitor first listened, if it has.
    pub fn start(&self) -> Option<u64> {
        (self.time.end > 0).then_some(self.time.start)
    }

    /// Returns when the monitor last listened.
    pub fn end(&self) -> u64 {
        self.time.end
    }

    /// Returns the outages, the oldest first.
    pub(crate) fn outages(&self) -> &[Range<u64>] {
        &self.gaps
    }

    /// Moves its times by a step of the clock, if there was one. So a step is no outage.
    pub fn follow(&mut self, clock: WallClock) {
        let Some(step) = clock.step_since(*self.boot.get_or_insert(clock.boot)) else {
            return;
        };
        for time in self.gaps.iter_mut().chain([&mut self.time]).filter(|time| time.end > 0) {
            *time = time.start.saturating_add_signed(step)..time.end.saturating_add_signed(step);
        }
        self.boot = Some(clock.boot);
    }

    /// Continues after a reboot, or after a version that did not follow the clock.
    pub fn reboot(&mut self, clock: WallClock) {
        self.boot = Some(clock.boot_after(self.time.end));
    }

    /// Accounts for a killed monitor, which may have listened for up to `doubt` ms after its last save. If only that time makes
    /// the outage longer than a sender's retries, the outage is recorded as two short ones.
    pub fn doubt_end(&mut self, now: u64, doubt: u64) {
        let latest = self.time.end.saturating_add(doubt);
        if self.time.end > 0 && now < latest.saturating_add(RETRIES.as_millis() as u64) {
            self.extend(now.min(latest), false);
        }
    }

    /// Closes the gaps in which another monitor has listened. Its clock is so many ms ahead.
    pub fn merge(&mut self, other: &Self, offset: i64) {
        let shift = |time: &Range<u64>| {
            time.start.saturating_sub_signed(offset)..time.end.saturating_sub_signed(offset)
        };
        let outages: TimeSet = other.gaps.iter().map(shift).collect();
        let listened: TimeSet = outages.gaps_within(shift(&other.time)).collect();
        self.gaps = self.gaps.iter().flat_map(|gap| listened.gaps_within(gap.clone())).collect();
    }

    /// Returns the end of the last outage that covers a moment of a period, and the `length` ms after that moment.
    pub(crate) fn outage_in(&self, time: &Range<u64>, length: u64) -> Option<u64> {
        let hides = |gap: &&Range<u64>| {
            !overlap(&(gap.start..gap.end.saturating_sub(length)), time).is_empty()
        };
        let end = self.gaps.iter().rfind(hides)?.end;
        let join = |end, gap: &Range<u64>| if gap.start == end { gap.end } else { end };
        Some(self.gaps.iter().fold(end, join))
    }
}

#[test]
fn coverage_that_is_read_late_excuses_only_the_time_between_the_runs() {
    let listened = |from, to| {
        let mut coverage = ListeningCoverage::default();
        coverage.extend(from, false);
        coverage.extend(to, true);
        coverage
    };
    let mut coverage = listened(50, 60);
    coverage.extend(70, false);
    coverage.prepend(&listened(10, 20));
    assert_eq!(coverage.outages(), [20..50, 60..70]);
    assert_eq!((coverage.start(), coverage.end()), (Some(10), 70));
}
