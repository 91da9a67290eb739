//! The single outages of a target, by the same rules as its availability.

use std::ops::Range;

use heartprobe_time::time_set::TimeSet;
use heartprobe_verdicts::{availability::HistoryCoverage, verdict::State};

use super::{FleetHistory, PastCause};

/// A time in which a target was down and never up. Gaps of the history and `unknown` verdicts do not interrupt it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastOutage<'a> {
    /// From the first to the last moment at which the target was seen down, ms since the Unix epoch by the wall clock. An outage that
    /// began before the files that were read begins with them.
    pub time: Range<u64>,
    /// Whether the target has not been up since.
    pub is_open: bool,
    /// The cause of its longest part.
    pub cause: &'a PastCause,
    /// Whether it began during maintenance.
    pub is_planned: bool,
    /// How much of it counts as downtime, ms.
    pub downtime: u64,
    /// When it counts as downtime, by the wall clock.
    pub unplanned: TimeSet,
}

impl FleetHistory {
    /// Returns the outages of a target in the files that were read, the oldest first.
    pub fn outages(&self, number: u32) -> Vec<PastOutage<'_>> {
        if !self.timelines.contains(number) {
            return Vec::new();
        }
        let (timeline, maintenance) = self.timeline_of(number, State::Up);
        let coverage =
            HistoryCoverage { observed: self.recorded.clone(), unobserved: TimeSet::default() };
        let no_maintenance = TimeSet::default();
        let counter = timeline.counter(&coverage, &no_maintenance, 0);
        let was_up = |from: u64, to: u64| from < to && counter.count(&(from..to)).up > 0;
        let parts: Vec<_> = timeline.outages().collect();
        let last_end = parts.last().map(|(time, _)| time.end);
        let outages = parts.chunk_by(|(before, _), (after, _)| !was_up(before.end, after.start));
        let outages = outages.filter_map(|parts| {
            let start = parts.first()?.0.start;
            let end = parts.last()?.0.end;
            let (_, cause) = parts.iter().max_by_key(|(time, _)| time.end - time.start)?;
            let down: TimeSet = parts.iter().map(|(time, _)| time.clone()).collect();
            let wall: Vec<_> = self.epochs.wall_times(&down).within(0..u64::MAX).collect();
            let unplanned = maintenance.gaps_within(start..end);
            let unplanned: TimeSet = unplanned.flat_map(|time| down.within(time)).collect();
            Some(PastOutage {
                time: wall.first()?.start..wall.last()?.end,
                is_open: Some(end) == last_end && !was_up(end, self.now),
                cause: self.cause(*cause),
                is_planned: maintenance.length_within(&(start..start + 1)) > 0,
                downtime: unplanned.length_within(&(start..end)),
                unplanned: self.epochs.wall_times(&unplanned),
            })
        });
        outages.collect()
    }
}
