//! Sets of periods of time, in any unit.

use std::ops::Range;

/// Returns what two periods have in common, which may be empty.
pub fn overlap(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    let start = one.start.max(other.start);
    start..one.end.min(other.end).max(start)
}

/// Sorted periods that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeSet {
    /// Each period, with the total length of all earlier periods.
    periods: Vec<(Range<u64>, u64)>,
}

impl TimeSet {
    /// Returns the parts of the set that lie within `time`.
    pub fn within(&self, time: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let first = self.periods.partition_point(|(period, _)| period.end <= time.start);
        let parts = self.periods[first..].iter().map(move |(period, _)| overlap(period, &time));
        parts.take_while(|part| !part.is_empty())
    }

    /// Returns the parts of `time` that the set does not cover.
    pub fn gaps_within(&self, time: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let mut start = time.start;
        let end = time.end;
        let gaps = self.within(time).chain(std::iter::once(end..end));
        gaps.map(move |part| std::mem::replace(&mut start, part.end)..part.start)
            .filter(|gap| !gap.is_empty())
    }

    /// Returns the length of the parts of `time` that the set covers.
    pub fn length_within(&self, time: &Range<u64>) -> u64 {
        let until = |time: u64| {
            let count = self.periods.partition_point(|(period, _)| period.start < time);
            self.periods[..count]
                .last()
                .map_or(0, |(period, before)| before + period.end.min(time) - period.start)
        };
        until(time.end).saturating_sub(until(time.start))
    }
}

/// Returns the union of periods.
impl FromIterator<Range<u64>> for TimeSet {
    fn from_iter<T: IntoIterator<Item = Range<u64>>>(all: T) -> Self {
        let mut all: Vec<_> = all.into_iter().filter(|period| !period.is_empty()).collect();
        all.sort_unstable_by_key(|period| period.start);
        let mut periods: Vec<(Range<u64>, u64)> = Vec::new();
        for next in all {
            match periods.last_mut() {
                Some((last, _)) if next.start <= last.end => last.end = last.end.max(next.end),
                last => {
                    let before = last.map_or(0, |(last, before)| *before + last.end - last.start);
                    periods.push((next, before));
                }
            }
        }
        Self { periods }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn set_agrees_with_counting(periods in prop::collection::vec((0_u64..50, 0_u64..50), 0..6), start in 0_u64..50, end in 0_u64..50) {
            let set: TimeSet = periods.iter().map(|&(start, end)| start..end).collect();
            let (inside, outside): (Vec<_>, Vec<_>) = (start..end).partition(|time| periods.iter().any(|(start, end)| (start..end).contains(&time)));
            prop_assert_eq!(set.length_within(&(start..end)), inside.len() as u64);
            prop_assert_eq!(set.within(start..end).flatten().collect::<Vec<_>>(), inside);
            prop_assert_eq!(set.gaps_within(start..end).flatten().collect::<Vec<_>>(), outside);
        }
    }
}
