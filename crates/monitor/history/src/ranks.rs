//! Decides which monitor of a cluster has the best record of each moment. Times are wall-clock ms since the Unix epoch.
//!
//! Monitors that hear the same set of monitors get the same votes, and so record the same verdicts. A record therefore ranks by the
//! set that its monitor heard. Each monitor copies every period for which a peer has a higher rank, so all end up with the highest.
//!
//! While all monitors hear each other, each keeps its own record. While one is missing, all take
//! the same record, from 5 s before the loss is noticed until 10 s after the return. After the
//! first hour, monitors that hear the same peers keep their own records.

use std::{collections::VecDeque, ops::Range};

use heartprobe_time::time_set::{TimeSet, overlap};
use serde::{Deserialize, Serialize};

/// A silent peer is noticed late, so a drop in rank is backdated by this much.
const LEAD: u64 = 5_000;

/// Verdicts need this long to recover after a start, or after a peer has returned.
const TRAIL: u64 = 10_000;

/// Ranks change only at multiples of this, so that the monitors mostly agree on the boundaries.
const SLOT: u64 = 5_000;

/// A longer time between two samples means that the recorder was stopped, paused or blocked.
const MAX_TICK: u64 = 4_000;

/// A period that is still growing is copied only once it is this long. Ties are broken for as long after a peer goes missing.
const HOUR: u64 = 3_600_000;

/// Periods in order, which do not overlap, each with a value.
pub(super) type Runs<T> = Vec<(Range<u64>, T)>;

/// Gives a period a new value, or with `None` removes the period. Adjacent runs with equal values merge.
pub(super) fn paint<T: Clone + PartialEq>(runs: &mut Runs<T>, time: Range<u64>, value: Option<T>) {
    if time.is_empty() {
        return;
    }
    let first = runs.partition_point(|(run, _)| run.end < time.start);
    let end = runs.partition_point(|(run, _)| run.start <= time.end);
    let touched = &runs[first..end];
    let before = touched.first().map(|(run, old)| (run.start..time.start, old.clone()));
    let after = touched.last().map(|(run, old)| (time.end..run.end, old.clone()));
    let new = [before, value.map(|value| (time, value)), after];
    let mut new: Runs<T> = new.into_iter().flatten().filter(|(run, _)| !run.is_empty()).collect();
    new.dedup_by(|(next, value), (run, same)| {
        let continues = run.end == next.start && value == same;
        if continues {
            run.end = next.end;
        }
        continues
    });
    runs.splice(first..end, new);
}

/// How good a record is. The fields compare in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Rank {
    /// How many monitors were heard, including the recording one. It is 0 just after a start.
    pub heard: u64,
    /// These monitors, as one bit for each number.
    pub monitors: u64,
    /// Breaks ties while shards move, because each monitor then sees the handover at a different time.
    pub preference: u64,
}

impl Rank {
    /// The rank of a record that is only better than none.
    pub const LOWEST: Self = Self { heard: 0, monitors: 0, preference: 0 };
}

/// Ranks this monitor's own record as time passes.
#[derive(Debug)]
pub(super) struct Ranker {
    own: usize,
    cluster_size: usize,
    /// The recent sets of heard monitors, each with the time of its last sample.
    recent: VecDeque<(u64, u64)>,
    /// When the set last changed.
    changed: u64,
    /// The end of the ranked time.
    settled: u64,
    ranked: Runs<Rank>,
}

impl Ranker {
    pub const fn new(own: usize, cluster_size: usize) -> Self {
        Self {
            own,
            cluster_size,
            recent: VecDeque::new(),
            changed: 0,
            settled: 0,
            ranked: Vec::new(),
        }
    }

    /// Notes that the monitor is recording at `now`, and hears the `monitors` with these bits.
    pub fn sample(&mut self, now: u64, monitors: u64) {
        if self.recent.back().is_none_or(|&(last, _)| last.abs_diff(now) > MAX_TICK) {
            self.recent = [(now, 0)].into();
            self.settled = now;
            self.changed = now;
        }
        match self.recent.back_mut() {
            Some((last, same)) if *same == monitors => *last = now,
            _ => {
                self.recent.push_back((now, monitors));
                self.changed = now;
            }
        }
        let slot = self.settled..now.saturating_sub(LEAD) / SLOT * SLOT;
        if slot.is_empty() {
            return;
        }
        self.settled = slot.end;
        self.recent.retain(|&(last, _)| last + TRAIL >= slot.start);
        let ranks = self.recent.iter().map(|&(_, monitors)| self.rank(monitors, now));
        let lowest = ranks.min();
        paint(&mut self.ranked, slot, lowest);
    }

    fn rank(&self, monitors: u64, now: u64) -> Rank {
        let heard = monitors.count_ones() as usize;
        let breaks_ties = heard < self.cluster_size && now < self.changed + HOUR;
        Rank {
            heard: heard as u64,
            monitors,
            preference: if breaks_ties { (self.cluster_size - self.own) as u64 } else { 0 },
        }
    }

    /// Returns the periods that were ranked since the last call. Their ranks are final.
    pub fn take(&mut self) -> Runs<Rank> {
        std::mem::take(&mut self.ranked)
    }
}

/// Asks a peer for a better record of some part of a period.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub time: Range<u64>,
    /// The ranks that the asking monitor has in that period.
    pub ranks: Runs<Rank>,
    /// The end of all its ranked time.
    pub settled: u64,
    /// When it was stopped before this run. Its roster dates the changes of that time too late.
    pub absence: Range<u64>,
}

impl Request {
    /// Returns the parts of a run in which the asking monitor has a lower rank, newest first.
    pub fn lacking(&self, run: &Range<u64>, rank: Rank) -> Vec<Range<u64>> {
        let run = overlap(run, &self.time);
        if run.is_empty() {
            return Vec::new();
        }
        let as_good = self.ranks.iter().filter(|(_, run_rank)| *run_rank >= rank);
        let as_good: TimeSet = as_good.map(|(time, _)| overlap(time, &run)).collect();
        let mut parts: Vec<_> = as_good.gaps_within(run).collect();
        parts.reverse();
        parts
    }

    /// Returns whether a period should be copied now, from a monitor whose ranked time ends at `settled`.
    pub fn is_due(&self, period: &Range<u64>, settled: u64) -> bool {
        period.end < settled.min(self.settled) || period.end - period.start >= HOUR
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn painting_runs_equals_painting_each_moment(
            strokes in prop::collection::vec((0_u64..20, 0_u64..20, prop::option::of(0_u8..3)), 0..12),
        ) {
            let mut runs = Runs::new();
            let mut moments = [None; 20];
            for (start, end, value) in strokes {
                paint(&mut runs, start..end, value);
                (start..end).for_each(|at| moments[at as usize] = value);
            }
            let mut expected = Runs::new();
            let mut start = 0;
            for same in moments.chunk_by(PartialEq::eq) {
                let end = start + same.len() as u64;
                expected.extend(same[0].map(|value| (start..end, value)));
                start = end;
            }
            prop_assert_eq!(runs, expected);
        }
    }

    #[test]
    fn rank_is_low_around_an_isolation_and_absent_in_a_pause() {
        let mut ranker = Ranker::new(0, 3);
        for second in (0..100).chain(130..170) {
            let monitors = if (43..60).contains(&second) { 0b001 } else { 0b111 };
            ranker.sample(second * 1_000, monitors);
        }
        let runs = ranker.take().into_iter();
        let runs: Vec<_> =
            runs.map(|(time, rank)| (time.start / 1_000..time.end / 1_000, rank.heard)).collect();
        assert_eq!(
            runs,
            [(0..15, 0), (15..35, 3), (35..70, 1), (70..90, 3), (130..145, 0), (145..160, 3)]
        );
    }
}
