//! Since when the targets of a fleet have had their open spans.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Weak},
};

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

/// Since when the targets of a fleet have had their labels. It stays in memory, so that a report need not read all their names.
#[derive(Debug, Default)]
pub struct Membership {
    fleet: Weak<Fleet>,
    /// When the roster was first written.
    pub(crate) begun: u64,
    /// Runs of targets with the same time, each with the number of its first target.
    runs: Vec<(u32, u64)>,
    /// The checksum of the snapshot on disk that further changes continue.
    pub(super) snapshot: Option<u32>,
}

impl Membership {
    pub(crate) fn is_of(&self, fleet: &Arc<Fleet>) -> bool {
        std::ptr::eq(self.fleet.as_ptr(), Arc::as_ptr(fleet))
    }

    /// Returns when the last target joined.
    pub(crate) fn latest(&self) -> u64 {
        self.runs
            .iter()
            .fold(self.begun, |latest, &(_, since)| latest.max(since))
    }

    pub(crate) fn since(&self, target: TargetIndex) -> u64 {
        let begun = self.runs.partition_point(|&(first, _)| first <= target.0);
        self.runs[..begun].last().map_or(0, |&(_, since)| since)
    }

    /// Returns the time and the numbers of each run. The last run continues until `end`.
    pub(crate) fn runs(&self, end: u32) -> impl Iterator<Item = (u64, Range<u32>)> {
        let ends = self
            .runs
            .iter()
            .skip(1)
            .map(|&(first, _)| first)
            .chain([end]);
        let runs = self.runs.iter().zip(ends);
        runs.map(|(&(first, since), end)| (since, first..end))
    }

    /// Takes the numbers of the targets in ascending order, each with its time.
    pub(super) fn new(
        fleet: &Arc<Fleet>,
        begun: u64,
        times: impl Iterator<Item = (u32, u64)>,
    ) -> Self {
        let mut runs = vec![(0, 0)];
        for (number, time) in times {
            if time != runs[runs.len() - 1].1 {
                runs.push((number, time));
            }
        }
        Self {
            fleet: Arc::downgrade(fleet),
            begun,
            runs,
            snapshot: None,
        }
    }

    /// Returns the membership of the next fleet, in which the `changed` numbers have other times.
    pub(super) fn patched(&self, fleet: &Arc<Fleet>, changed: &[(TargetIndex, u64)]) -> Self {
        let mut runs: BTreeMap<_, _> = self.runs.iter().copied().collect();
        // In ascending order, so the next changed number overwrites the end of this one.
        for &(TargetIndex(number), since) in changed {
            runs.extend([
                (number, since),
                (number + 1, self.since(TargetIndex(number + 1))),
            ]);
        }
        runs.split_off(&(fleet.targets.len() as u32));
        Self {
            snapshot: self.snapshot,
            ..Self::new(fleet, self.begun, runs.into_iter())
        }
    }
}
