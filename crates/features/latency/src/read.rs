//! Reads one series.

use std::{collections::BTreeMap, io, ops::Range, path::Path};

use crate::{DamagedFiles, Summary, TIERS, Tier, segment};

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
    let mut times = tier.floor(times.start)..times.end;
    let mut parts: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    for source in TIERS
        .into_iter()
        .rev()
        .filter(|source| source.step <= tier.step)
    {
        let mut steps = BTreeMap::new();
        segment::visit(folder, source, &times, damaged, |segment| {
            if let Some(column) = segment.keys().iter().position(|&known| known == key) {
                segment.prefetch(column, &times);
                let record = |time| Some((time, segment.read(time, column, &[key]).pop()?.1));
                steps.extend(segment.steps(&times).filter_map(record));
            }
        })?;
        for (time, summary) in steps {
            parts
                .entry(tier.floor(time))
                .or_default()
                .push((summary, source.step as f64 / tier.step as f64));
            times.start = time + source.step;
        }
    }
    let point = |(time, parts): (u64, Vec<_>)| Point {
        time,
        summary: Summary::merge(&parts),
    };
    Ok(parts.into_iter().map(point).collect())
}
