//! Counts the targets of each group by state, without reading those that are up.

use std::sync::Arc;

use heartprobe_fleet::Fleet;
use heartprobe_rows::marks::union;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use crate::{fleet_cache::FleetCache, verdicts::Verdicts};

/// How many targets or services each group has in each state: `[group][state as usize]`.
pub type CountsByState = Vec<[u64; State::ALL.len()]>;

/// Remembers the size of each group of a fleet.
#[derive(Debug, Default)]
pub(crate) struct StateCounter(FleetCache<Vec<u64>>);

impl StateCounter {
    /// Counts all targets except the `excluded` ones.
    pub fn count(
        &self,
        fleet: &Arc<Fleet>,
        verdicts: &Verdicts<TargetIndex>,
        excluded: &[TargetIndex],
    ) -> CountsByState {
        let group_of = |index| Some(fleet.class_of(fleet.target(index)?).group as usize);
        let sizes = self.0.get(fleet, || {
            let mut sizes = vec![0; fleet.groups.len()];
            for (_, target) in fleet.iter() {
                sizes[fleet.class_of(target).group as usize] += 1;
            }
            sizes
        });
        let mut counts = vec![[0; State::ALL.len()]; fleet.groups.len()];
        for (counts, size) in counts.iter_mut().zip(sizes.iter()) {
            counts[State::Up as usize] = *size;
        }
        let unusual = union(&[&verdicts.other_than_up(fleet.targets.len()), excluded]);
        let excluded = union(&[excluded]);
        for index in unusual {
            let Some(group) = group_of(index) else {
                continue;
            };
            counts[group][State::Up as usize] -= 1;
            if excluded.binary_search(&index).is_err() {
                counts[group][verdicts.get(index).state() as usize] += 1;
            }
        }
        counts
    }
}
