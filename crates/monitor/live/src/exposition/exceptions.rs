//! The series of targets with `detail: exceptions`.

use std::io;

use heartprobe_rows::marks::union;
use probe_common::index::TargetIndex;

use super::{
    family::{SparseTargets, write_family},
    target_families::{Kept, PER_TARGET},
    text::Text,
};
use crate::snapshot::Snapshot;

/// At most this many targets get all families. When a site dies, Prometheus would otherwise create a million series within one
/// scrape, and page late.
pub(super) const MAX_COMPLETE: usize = 5_000;

/// Writes the families for these targets, which are in ascending order. Returns how many of the
/// targets lack some families.
pub(super) fn write(
    text: &mut Text<'_>,
    snapshot: &Snapshot<'_>,
    exceptions: &[TargetIndex],
) -> io::Result<usize> {
    let complete = most_telling(snapshot, exceptions);
    let mut lossy = Vec::new();
    let mut sparse = SparseTargets::default();
    for reading in snapshot.readings(Some(exceptions)) {
        lossy.extend(reading.is_lossy().then_some(reading.index));
        sparse.add(&reading);
    }
    let complete_or_lossy = union(&[&complete, &lossy]);
    for family in &PER_TARGET {
        let targets = match family.kept {
            Kept::All => exceptions,
            Kept::Lossy => &complete_or_lossy,
            Kept::None => &complete,
        };
        write_family(text, snapshot, family, Some(targets))?;
    }
    sparse.write(text, snapshot)?;
    Ok(exceptions.len() - complete.len())
}

/// Returns the exceptions that get all families. Hosts that answer come first, because the other values of a silent host stand still.
fn most_telling(snapshot: &Snapshot<'_>, exceptions: &[TargetIndex]) -> Vec<TargetIndex> {
    let is_up = |target: &TargetIndex| snapshot.verdict(*target).state().is_up();
    let (mut chosen, silent): (Vec<_>, Vec<_>) = exceptions.iter().copied().partition(is_up);
    chosen.extend(silent);
    chosen.truncate(MAX_COMPLETE);
    union(&[&chosen])
}
