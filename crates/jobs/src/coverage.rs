//! When no monitor could have received a report. It is saved on disk and sent to other monitors.

use std::ops::Range;

use heartprobe_core::time_set::{TimeSet, overlap};
use serde::{Deserialize, Serialize};

/// How many gaps are kept. One that is forgotten excuses nothing.
const KEPT: usize = 100;

/// The time in which a monitor, or any of its cluster, has listened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// From the first to the last moment; empty before the first.
    time: Range<u64>,
    /// The outages in between, the oldest first.
    gaps: Vec<Range<u64>>,
}

impl Coverage {
    /// Notes that the monitor listens at `now`, and whether it has done so since the last call.
    pub fn extend(&mut self, now: u64, is_unbroken: bool) {
        if self.time.end == 0 {
            self.time.start = now;
        } else if !is_unbroken && self.time.end < now {
            self.gaps.push(self.time.end..now);
            self.gaps.drain(..self.gaps.len().saturating_sub(KEPT));
        }
        self.time.end = now;
    }

    /// Closes the gaps in which another monitor has listened. Its clock is so many ms ahead.
    pub fn merge(&mut self, other: &Self, offset: i64) {
        let shift = |time: &Range<u64>| {
            time.start.saturating_sub_signed(offset)..time.end.saturating_sub_signed(offset)
        };
        let outages: TimeSet = other.gaps.iter().map(shift).collect();
        let listened: TimeSet = outages.gaps_within(shift(&other.time)).collect();
        self.gaps = self
            .gaps
            .iter()
            .flat_map(|gap| listened.gaps_within(gap.clone()))
            .collect();
    }

    /// Returns the end of the last outage of at least `length` that overlaps a period.
    pub(crate) fn outage_in(&self, time: &Range<u64>, length: u64) -> Option<u64> {
        let hides = |gap: &&Range<u64>| {
            gap.end.saturating_sub(gap.start) >= length && !overlap(gap, time).is_empty()
        };
        self.gaps.iter().rfind(hides).map(|gap| gap.end)
    }
}
