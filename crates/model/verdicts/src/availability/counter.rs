//! Counts the availability in periods of one timeline.
//!
//! A host that keeps returning has as many periods as stretches, so no period may read them all.

use std::ops::Range;

use heartprobe_time::time_set::{TimeSet, overlap};

use super::{Availability, Condition, HistoryCoverage};

type Stretch = (Range<u64>, Condition);

/// A timeline with an index by time.
#[derive(Debug)]
#[doc(hidden)]
pub struct PeriodCounter<'a> {
    stretches: &'a [Stretch],
    /// For each stretch, the earliest start from it on and the latest end up to it. Both ascend,
    /// while the stretches are only roughly in order.
    bounds: Vec<Range<u64>>,
    coverage: &'a HistoryCoverage,
    maintenance: &'a TimeSet,
    configured: u64,
}

impl<'a> PeriodCounter<'a> {
    pub(super) fn new(
        stretches: &'a [Stretch],
        coverage: &'a HistoryCoverage,
        maintenance: &'a TimeSet,
        configured: u64,
    ) -> Self {
        let mut bounds: Vec<_> = stretches.iter().map(|(time, _)| time.clone()).collect();
        for at in 1..bounds.len() {
            bounds[at].end = bounds[at].end.max(bounds[at - 1].end);
        }
        for at in (1..bounds.len()).rev() {
            bounds[at - 1].start = bounds[at - 1].start.min(bounds[at].start);
        }
        Self { stretches, bounds, coverage, maintenance, configured }
    }

    /// Returns a slice that includes every stretch that overlaps `period`.
    fn near(&self, period: &Range<u64>) -> &'a [Stretch] {
        let first = self.bounds.partition_point(|bound| bound.end <= period.start);
        let length = self.bounds[first..].partition_point(|bound| bound.start < period.end);
        &self.stretches[first..first + length]
    }

    /// Returns the availability within `period`.
    pub fn count(&self, period: &Range<u64>) -> Availability {
        let observed = &self.coverage.observed;
        let unobserved = &self.coverage.unobserved;
        let in_maintenance = |time: &Range<u64>| {
            self.maintenance
                .within(time.clone())
                .map(|part| observed.length_within(&part))
                .sum::<u64>()
        };
        let in_service = |time: &Range<u64>| observed.length_within(time) - in_maintenance(time);
        let mut counted = Availability {
            up: in_service(period),
            maintenance: in_maintenance(period),
            unobserved: unobserved.length_within(period),
            ..Availability::default()
        };
        // The current outage: its number, its length, and its longest stretch.
        let mut current = 0;
        let mut length = 0;
        let mut longest = (0, 0);
        for (time, condition) in self.near(period) {
            let mut time = overlap(time, period);
            if *condition == Condition::Absent {
                time = overlap(&time, &(0..self.configured));
                counted.unobserved -= unobserved.length_within(&time);
                counted.maintenance -= in_maintenance(&time);
            }
            let served = if time.is_empty() { 0 } else { in_service(&time) };
            counted.up -= served;
            match *condition {
                Condition::Unknown => counted.unknown += served,
                Condition::Restarting => counted.maintenance += served,
                Condition::Down { outage, cause } if served > 0 => {
                    if std::mem::replace(&mut current, outage) != outage {
                        counted.outages += 1;
                        length = 0;
                        longest = (0, cause);
                    }
                    length += served;
                    longest = longest.max((served, cause));
                    counted.down += served;
                    if length > counted.longest {
                        counted.longest = length;
                        counted.cause = Some(longest.1);
                    }
                }
                Condition::Down { .. } | Condition::Absent => {}
            }
        }
        counted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_reads_few_stretches_and_misses_none_that_is_out_of_order() {
        let times = (0..30).map(|at| 2 * at..2 * at + 2);
        let mut stretches: Vec<_> = times.map(|time| (time, Condition::Unknown)).collect();
        stretches.chunks_mut(3).for_each(<[_]>::reverse);
        let none = TimeSet::default();
        let coverage = HistoryCoverage {
            observed: none.gaps_within(0..60).collect(),
            ..HistoryCoverage::default()
        };
        let counter = PeriodCounter::new(&stretches, &coverage, &none, 0);
        for start in 0..60 {
            assert!(counter.near(&(start..start + 1)).len() <= 3);
            for end in start..=60 {
                assert_eq!(counter.count(&(start..end)).unknown, end - start);
            }
        }
    }
}
