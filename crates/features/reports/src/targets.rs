//! The rows of single targets. A report can have a million, so each is made only when it is taken.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
};

use heartprobe_history::FleetHistory;
use heartprobe_verdicts::availability::Availability;

use super::types::{AvailabilityReport, TargetAvailability};

/// The availability of each selected target.
#[derive(Debug, Default)]
pub(super) struct TargetSums {
    /// The availability of one target of each cohort, and whether it is still configured.
    cohorts: Vec<(Availability, bool)>,
    /// The number of each target, and the index of its cohort.
    targets: Vec<(u32, u32)>,
    /// How many rows will be taken.
    limit: usize,
    /// The highest number among the targets that filled the limit.
    highest: u32,
}

impl TargetSums {
    pub fn new(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }

    pub fn add(&mut self, targets: Vec<u32>, each: Availability, is_current: bool) {
        if self.targets.len() < self.limit {
            self.highest = targets.iter().copied().fold(self.highest, u32::max);
        } else if each.down == 0 && targets.iter().all(|&number| number > self.highest) {
            // Enough rows come before these.
            return;
        }
        let cohort = self.cohorts.len() as u32;
        self.cohorts.push((each, is_current));
        self.targets.extend(targets.into_iter().map(|number| (number, cohort)));
    }

    /// Returns the numbers of the targets that were down.
    pub fn down(&self) -> HashSet<u32> {
        let down =
            self.targets.iter().filter(|&&(_, cohort)| self.cohorts[cohort as usize].0.down > 0);
        down.map(|&(number, _)| number).collect()
    }

    /// Returns the rows: the targets that were down for longest first, and otherwise in the order
    /// of the fleet. `remaining` is how much of the period is still to come, ms.
    pub fn into_rows(
        self,
        history: FleetHistory,
        remaining: u64,
        objective: Option<f64>,
    ) -> impl Iterator<Item = TargetAvailability> + Send + 'static {
        let Self { cohorts, mut targets, .. } = self;
        let mut causes = HashMap::new();
        for cause in cohorts.iter().filter_map(|(sum, _)| sum.cause) {
            causes.entry(cause).or_insert_with(|| history.cause(cause).clone());
        }
        let numbers = history.into_numbers();
        // The stable sort is faster here, because each cohort is a sorted run.
        targets.sort_by_key(|&(number, cohort)| (Reverse(cohorts[cohort as usize].0.down), number));
        targets.into_iter().map(move |(number, cohort)| {
            let (sum, is_current) = cohorts[cohort as usize];
            let ahead = if is_current { remaining } else { 0 };
            TargetAvailability {
                id: numbers.id(number),
                ambiguous: false,
                availability: AvailabilityReport::new(sum, ahead, objective)
                    .with_cause(sum.cause.map(|cause| &causes[&cause])),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_that_cannot_be_among_the_rows_are_not_kept() {
        let mut sums = TargetSums::new(2);
        for (number, down) in [(3, 0), (5, 0), (6, 0), (7, 1), (4, 0)] {
            sums.add(vec![number], Availability { down, ..Availability::default() }, true);
        }
        assert_eq!(sums.targets, [(3, 0), (5, 1), (7, 2), (4, 3)]);
    }
}
