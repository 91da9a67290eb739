//! Reads one series, or many in one pass over the files.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    ops::Range,
    path::Path,
};

use heartprobe_os::threads;

use crate::{DamagedFiles, Summary, Tier, record::Record, segment};

/// One step of a series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    /// When it begins.
    pub time: u64,
    /// What was measured.
    pub summary: Summary,
}

/// Returns the recorded steps of a tier that overlap `times`, the oldest first. The newest ones come from finer tiers, which are
/// written sooner. Damaged files and records are gaps, and the files are added to `damaged`.
///
/// # Errors
/// If the folder cannot be listed.
pub fn read(
    folder: &Path,
    key: u64,
    tier: Tier,
    times: Range<u64>,
    damaged: &mut DamagedFiles,
) -> io::Result<Vec<Point>> {
    let steps = read_records(folder, key, tier, times, damaged)?.into_iter();
    Ok(steps.map(|(time, summary)| Point { time, summary }).collect())
}

/// Like [`read`], for any kind of record. Returns them by the start of their step.
pub(crate) fn read_records<R: Record>(
    folder: &Path,
    key: u64,
    tier: Tier,
    times: Range<u64>,
    damaged: &mut DamagedFiles,
) -> io::Result<BTreeMap<u64, R>> {
    let mut times = tier.floor(times.start)..times.end;
    let mut parts: BTreeMap<u64, Vec<(R, f64)>> = BTreeMap::new();
    for source in tier.sources() {
        let mut steps = BTreeMap::new();
        segment::visit(folder, source, &times, damaged, |segment| {
            if let Some(column) = segment.keys().iter().position(|&known| known == key) {
                segment.prefetch(column, &times);
                let record = |time| Some((time, segment.read(time, column, &[key]).pop()?.1));
                steps.extend(segment.steps(&times).filter_map(record));
            }
        })?;
        for (time, record) in steps {
            parts
                .entry(tier.floor(time))
                .or_default()
                .push((record, source.step as f64 / tier.step as f64));
            times.start = time + source.step;
        }
    }
    let steps = parts.into_iter();
    Ok(steps.map(|(time, parts)| (time, R::merge(&parts))).collect())
}

/// Returns whether any series has a step that begins within `times`.
pub(crate) fn has_steps(folder: &Path, tier: Tier, times: &Range<u64>) -> io::Result<bool> {
    let mut is_found = false;
    segment::visit(folder, tier, times, &mut DamagedFiles::new(), |segment| {
        let keys = segment.keys();
        is_found = is_found
            || segment.steps(times).any(|time| !segment.read::<Summary>(time, 0, &keys).is_empty());
    })?;
    Ok(is_found)
}

/// Calls `take` for each record behind the steps that [`read`] returns, with the position of its
/// key and its tier. Ends early if the client has left.
pub(crate) fn scan<R: Record>(
    folder: &Path,
    keys: &[u64],
    tier: Tier,
    times: Range<u64>,
    damaged: &mut DamagedFiles,
    mut take: impl FnMut(usize, R, Tier),
) -> io::Result<()> {
    let positions: HashMap<u64, usize> = keys.iter().copied().zip(0..).collect();
    let mut times = tier.floor(times.start)..times.end;
    for source in tier.sources() {
        let mut read_until = times.start;
        segment::visit(folder, source, &times, damaged, |segment| {
            let columns = segment.keys().into_iter().enumerate();
            let columns: Vec<_> = columns.filter(|(_, key)| positions.contains_key(key)).collect();
            for time in segment.steps(&times).take_while(|_| !threads::is_abandoned()) {
                for (key, record) in segment.read_columns(time, &columns) {
                    take(positions[&key], record, source);
                    read_until = read_until.max(time + source.step);
                }
            }
        })?;
        times.start = read_until;
    }
    Ok(())
}
