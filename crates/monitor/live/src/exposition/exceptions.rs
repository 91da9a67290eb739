//! The series of targets with `detail: exceptions`.
//!
//! The exceptions are scattered over the fleet, so reading one misses the cache several times. Each is therefore read once for all
//! families. That takes memory for each, which their limited number allows.

use std::io;

use heartprobe_rows::marks::union;
use probe_common::index::TargetIndex;

use super::{
    further_labels,
    target_families::{Kept, PER_TARGET, SPARSE},
    text::{self, Text},
    up_to_target,
};
use crate::{ranking::sort_by_rank, snapshot::Snapshot};

/// At most this many targets get all families. When a site dies, Prometheus would otherwise create a million series within one
/// scrape, and page late.
pub(super) const MOST_COMPLETE: usize = 5_000;

/// With `detail: exceptions`, at most this many targets have any series of their own.
pub const MOST_EXCEPTIONS: usize = 50_000;

/// Writes the families for these targets, which are in ascending order.
pub(super) fn write(
    text: &mut Text<'_>,
    snapshot: &Snapshot<'_>,
    exceptions: Vec<TargetIndex>,
) -> io::Result<()> {
    let exceptions = longest_standing(snapshot, exceptions);
    let complete = most_telling(snapshot, &exceptions);
    let groups = &snapshot.fleet.groups;
    let after: Vec<_> = groups.iter().map(further_labels).collect();
    let families = PER_TARGET.iter().chain(&SPARSE);
    let mut families: Vec<_> = families.map(|family| (family, Vec::new())).collect();
    // The labels of all targets, and for each its group and its part of them.
    let (mut labels, mut targets) = (Vec::new(), Vec::new());
    for reading in snapshot.readings(Some(&exceptions)) {
        let is_complete = complete.binary_search(&reading.index).is_ok();
        for (family, samples) in &mut families {
            let is_kept = match family.kept {
                Kept::All => true,
                Kept::Lossy => is_complete || reading.is_lossy(),
                Kept::None => is_complete,
            };
            if is_kept && let Some(value) = (family.value)(&reading) {
                samples.push((targets.len(), value));
            }
        }
        let (group, start) = (reading.class.group as usize, labels.len());
        text::target(&mut labels, reading.target.label());
        labels.extend_from_slice(&after[group]);
        text::end_labels(&mut labels, snapshot.fleet.labels_of(reading.target));
        targets.push((group, start..labels.len()));
    }
    for (family, samples) in families {
        text.family(family.name, family.kind, family.help);
        let before = up_to_target(family.name, groups);
        for (target, value) in samples {
            let (group, own) = targets[target].clone();
            text.push(&before[group]);
            text.push(&labels[own]);
            text.value(&value);
            text.end()?;
        }
    }
    Ok(())
}

/// Returns the exceptions that get series. The oldest verdicts come first, so that a large outage replaces no series.
fn longest_standing(snapshot: &Snapshot<'_>, mut exceptions: Vec<TargetIndex>) -> Vec<TargetIndex> {
    if exceptions.len() <= MOST_EXCEPTIONS {
        return exceptions;
    }
    sort_by_rank(&mut exceptions, |&target| {
        snapshot.verdict(target).since().0.into()
    });
    union(&[&exceptions[..MOST_EXCEPTIONS]])
}

/// Returns the exceptions that get all families. Hosts that answer come first, because the other values of a silent host stand still.
fn most_telling(snapshot: &Snapshot<'_>, exceptions: &[TargetIndex]) -> Vec<TargetIndex> {
    let is_up = |target: &TargetIndex| snapshot.verdict(*target).state().is_up();
    let (mut chosen, silent): (Vec<_>, Vec<_>) = exceptions.iter().copied().partition(is_up);
    chosen.extend(silent);
    chosen.truncate(MOST_COMPLETE);
    union(&[&chosen])
}
