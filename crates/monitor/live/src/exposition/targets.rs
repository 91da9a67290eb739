//! Writes the series of targets.

use std::io;

use heartprobe_fleet::Detail;
use heartprobe_rows::histograms::TARGET_RTT_BOUNDS_NS;

use super::{
    bounds, exceptions,
    family::{SparseTargets, write_family},
    further_labels,
    target_families::{CERTIFICATE, PER_TARGET},
    text::Text,
    up_to_target,
};
use crate::snapshot::Snapshot;

/// Series of a target's own histogram, with its sum, count and last bucket.
pub const SERIES_PER_HISTOGRAM: usize = TARGET_RTT_BOUNDS_NS.len() + 3;

pub(super) fn write(text: &mut Text<'_>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    let abridged = match snapshot.detailed() {
        Some(targets) => exceptions::write(text, snapshot, &targets)?,
        None => write_all(text, snapshot).map(|()| 0)?,
    };
    let name = "heartprobe_abridged_targets";
    let help = "Targets that have only the series of their state and conditions.";
    text.family(name, "gauge", help);
    text.sample(name, [], abridged as u64)?;
    let fleet = &snapshot.fleet;
    let has_certificates =
        fleet.detail != Detail::Groups && fleet.classes.iter().any(|class| class.query.is_some());
    write_family(text, snapshot, &CERTIFICATE, (!has_certificates).then_some(&[]))
}

fn write_all(text: &mut Text<'_>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    for family in &PER_TARGET {
        write_family(text, snapshot, family, None)?;
    }
    let mut sparse = SparseTargets::default();
    for reading in snapshot.readings(None) {
        sparse.add(&reading);
    }
    sparse.write(text, snapshot)
}

pub(super) fn write_histograms(text: &mut Text<'_>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    let name = "heartprobe_target_rtt_histogram_seconds";
    let help = "Round-trip times of a target, if rtt_histogram asks for them.";
    text.family(name, "histogram", help);
    let fleet = &snapshot.fleet;
    if !fleet.classes.iter().any(|class| class.own_histogram) {
        return Ok(());
    }
    let after: Vec<_> = fleet.groups.iter().map(further_labels).collect();
    let [bucket, sum, count] = ["bucket", "sum", "count"]
        .map(|part| up_to_target(&format!("{name}_{part}"), &fleet.groups));
    let bounds = bounds(&TARGET_RTT_BOUNDS_NS);
    for reading in snapshot.readings(None) {
        let Some(histogram) = reading.rtt_histogram() else {
            continue;
        };
        let group = reading.class.group as usize;
        let begin = |text: &mut Text<'_>, before: &[Vec<u8>]| {
            text.push(&before[group]);
            text.target(reading.target.label());
            text.push(&after[group]);
        };
        let labels = fleet.labels_of(reading.target);
        let mut all = 0_u64;
        for (&pongs, le) in histogram.buckets.iter().zip(&bounds) {
            all += u64::from(pongs);
            begin(text, &bucket);
            text.push(b",le=\"");
            text.push(le.as_bytes());
            text.push(b"\"");
            text.labels(labels);
            text.number(all);
            text.end()?;
        }
        begin(text, &sum);
        text.labels(labels);
        text.seconds(histogram.sum_ns);
        text.end()?;
        begin(text, &count);
        text.labels(labels);
        text.number(all);
        text.end()?;
    }
    Ok(())
}
