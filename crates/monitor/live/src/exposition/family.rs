//! Writes one family of series for some or all targets.

use std::io;

use probe_common::index::TargetIndex;

use super::{
    further_labels,
    target_families::{PerTarget, SPARSE},
    text::{self, Text},
    up_to_target,
};
use crate::{readings::TargetReading, snapshot::Snapshot};

/// For each of the [`SPARSE`] families, the targets that have a sample. Reading a target takes most
/// of the time, so one pass finds those of all families.
#[derive(Default)]
pub(super) struct SparseTargets([Vec<TargetIndex>; SPARSE.len()]);

impl SparseTargets {
    pub(super) fn add(&mut self, reading: &TargetReading<'_>) {
        for (family, targets) in SPARSE.iter().zip(&mut self.0) {
            targets.extend((family.value)(reading).map(|_| reading.index));
        }
    }

    pub(super) fn write(&self, text: &mut Text<'_>, snapshot: &Snapshot<'_>) -> io::Result<()> {
        let mut families = SPARSE.iter().zip(&self.0);
        families.try_for_each(|(family, of)| write_family(text, snapshot, family, Some(of)))
    }
}

/// Writes a family for these targets, or for all.
pub(super) fn write_family(
    text: &mut Text<'_>,
    snapshot: &Snapshot<'_>,
    family: &PerTarget,
    targets: Option<&[TargetIndex]>,
) -> io::Result<()> {
    let groups = &snapshot.fleet.groups;
    let before = up_to_target(family.name, groups);
    let mut last_set = None;
    let mut last_labels = Vec::new();
    let after: Vec<_> = groups.iter().map(further_labels).collect();
    text.family(family.name, family.kind, family.help);
    for reading in snapshot.readings(targets) {
        let Some(value) = (family.value)(&reading) else {
            continue;
        };
        let group = reading.class.group as usize;
        text.push(&before[group]);
        text.target(reading.target.label());
        // Neighbours usually share their labels.
        let set = Some((group, reading.target.labels));
        if std::mem::replace(&mut last_set, set) != set {
            last_labels.clone_from(&after[group]);
            text::end_labels(&mut last_labels, snapshot.fleet.labels_of(reading.target));
        }
        text.push(&last_labels);
        text.value(&value);
        text.end()?;
    }
    Ok(())
}
