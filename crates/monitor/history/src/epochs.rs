//! Maps the window of a report, which is by the wall clock, to the [steady time](super::clock) in which the report is counted. Times
//! are in ms since the Unix epoch.
//!
//! A report that ends now includes what was recorded last, even if that is dated in the future.

use std::ops::Range;

use heartprobe_time::time_set::{TimeSet, overlap};
use heartprobe_verdicts::availability::HistoryCoverage;

/// The periods between the steps back of the clock, each in steady time and with its skew.
#[derive(Debug, Default)]
pub(super) struct Epochs(Vec<(Range<u64>, u64)>);

impl Epochs {
    /// Notes the skew from a steady time on.
    pub fn set_skew(&mut self, from: u64, skew: u64) {
        match self.0.last_mut() {
            None => self.0.push((0..u64::MAX, skew)),
            Some((last, before)) if *before != skew => {
                last.end = from.max(last.start);
                let next = last.end..u64::MAX;
                self.0.push((next, skew));
            }
            Some(_) => {}
        }
    }

    /// Returns the times of the wall clock that have a record.
    pub fn wall_times(&self, recorded: &TimeSet) -> TimeSet {
        let parts = self.0.iter().flat_map(|(time, skew)| {
            let parts = recorded.within(time.clone());
            parts.map(|part| part.start.saturating_sub(*skew)..part.end.saturating_sub(*skew))
        });
        parts.collect()
    }

    /// Returns the steady time of a window. A time that the clock has shown twice counts each time that it was recorded, or once as
    /// unobserved.
    pub fn coverage(&self, window: &Range<u64>, recorded: &TimeSet, now: u64) -> HistoryCoverage {
        let shifted = |time: &Range<u64>, skew: u64| time.start + skew..time.end + skew;
        let mut steady: Vec<_> =
            self.0.iter().map(|(time, skew)| overlap(time, &shifted(window, *skew))).collect();
        // A window that ends now also covers records that a step back has left in the future.
        if let Some((_, skew)) = self.0.last().filter(|_| window.end >= now) {
            steady.push(shifted(window, *skew));
        }
        let covered = self.wall_times(recorded);
        let mut rest = window.clone();
        let mut unobserved = Vec::new();
        for (time, skew) in self.0.iter().rev() {
            let own = overlap(&rest, &(time.start.saturating_sub(*skew)..u64::MAX));
            rest.end = rest.end.min(own.start);
            unobserved.extend(covered.gaps_within(own).map(|gap| shifted(&gap, *skew)));
        }
        HistoryCoverage {
            observed: steady.into_iter().flat_map(|time| recorded.within(time)).collect(),
            unobserved: unobserved.into_iter().collect(),
        }
    }

    /// Returns the steady time of a period of the wall clock. If the clock has shown its start or its end twice, the widest one.
    pub fn steady(&self, period: &Range<u64>, recorded: &TimeSet) -> Range<u64> {
        let [starts, ends] = [period.start, period.end].map(|wall| {
            self.0.iter().filter_map(move |(time, skew)| {
                let at = wall.saturating_add(*skew);
                let is_recorded = || recorded.length_within(&(at..at + 1)) > 0;
                (time.contains(&at) && is_recorded()).then_some(at)
            })
        });
        let skew = self.0.last().map_or(0, |&(_, skew)| skew);
        starts.min().unwrap_or(period.start + skew)
            ..ends.max().unwrap_or(period.end.saturating_add(skew))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the observed and the unobserved steady time of a window. The clock went from 1000 back to 100, and then forward to 1020.
    fn coverage(window: Range<u64>) -> [Vec<(u64, u64)>; 2] {
        let mut epochs = Epochs::default();
        epochs.set_skew(500, 0);
        epochs.set_skew(1_000, 900);
        let recorded = [500..1_010, 1_920..2_000].into_iter().collect();
        let HistoryCoverage { observed, unobserved } = epochs.coverage(&window, &recorded, 1_100);
        [observed, unobserved]
            .map(|set| set.within(0..u64::MAX).map(|part| (part.start, part.end)).collect())
    }

    #[test]
    fn time_that_the_clock_skips_is_unobserved_only_if_no_pass_has_recorded_it() {
        assert_eq!(coverage(600..700), [vec![(600, 700)], vec![]]);
        assert_eq!(
            coverage(900..1_100),
            [vec![(900, 1_000), (1_920, 2_000)], vec![(1_900, 1_920)]]
        );
        assert_eq!(coverage(50..120), [vec![(1_000, 1_010)], vec![(50, 100), (1_010, 1_020)]]);
    }
}
