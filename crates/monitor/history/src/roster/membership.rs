//! Since when the targets of a fleet have had their open spans.

use std::{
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
        self.runs.iter().fold(self.begun, |latest, &(_, since)| latest.max(since))
    }

    pub(crate) fn since(&self, target: TargetIndex) -> u64 {
        let begun = self.runs.partition_point(|&(first, _)| first <= target.0);
        self.runs[..begun].last().map_or(0, |&(_, since)| since)
    }

    /// Returns the time and the numbers of each run. The last run continues until `end`.
    pub(crate) fn runs(&self, end: u32) -> impl Iterator<Item = (u64, Range<u32>)> {
        let ends = self.runs.iter().skip(1).map(|&(first, _)| first).chain([end]);
        let runs = self.runs.iter().zip(ends);
        runs.map(|(&(first, since), end)| (since, first..end))
    }

    /// Takes the numbers of the targets in ascending order, each with its time.
    pub(super) fn new(
        fleet: &Arc<Fleet>,
        begun: u64,
        times: impl Iterator<Item = (u32, u64)>,
    ) -> Self {
        let mut runs: Vec<(u32, u64)> = Vec::new();
        for (number, time) in times {
            match runs.last() {
                None => runs.push((0, time)),
                Some(&(_, last)) if last != time => runs.push((number, time)),
                Some(_) => {}
            }
        }
        Self { fleet: Arc::downgrade(fleet), begun, runs, snapshot: None }
    }

    /// Returns the membership of the next fleet, in which the `changed` numbers have other times.
    pub(super) fn patched(&self, fleet: &Arc<Fleet>, changed: &[(TargetIndex, u64)]) -> Self {
        let starts = changed.iter().map(|&(target, since)| (target.0, since));
        let ends =
            changed.iter().map(|(target, _)| (target.0 + 1, self.since(TargetIndex(target.0 + 1))));
        let mut runs: Vec<_> = starts.chain(ends).chain(self.runs.iter().copied()).collect();
        // The stable sort merges sorted runs in linear time, and keeps the changed time first.
        runs.sort_by_key(|&(first, _)| first);
        runs.dedup_by_key(|&mut (first, _)| first);
        runs.retain(|&(first, _)| (first as usize) < fleet.targets.len());
        Self { snapshot: self.snapshot, ..Self::new(fleet, self.begun, runs.into_iter()) }
    }
}
