//! The families with series for each target.

use std::io;

use heartprobe_fleet::Detail;
use heartprobe_rows::{histograms::TARGET_RTT_BOUNDS_NS, marks::union};
use probe_common::index::TargetIndex;

use super::{
    SampleValue, bounds, further_labels,
    text::{self, Text},
    up_to_target,
};
use crate::{ranking::sort_by_rank, readings::TargetReading, snapshot::Snapshot};

/// A family with one sample for each target.
struct PerTarget {
    name: &'static str,
    kind: &'static str,
    help: &'static str,
    value: fn(&TargetReading<'_>) -> Option<SampleValue>,
}

/// Series of a healthy target whose host reports boot, load and time. A broken path adds two; services, a dispute of monitors,
/// loss, flapping and maintenance add one each.
pub const SERIES_PER_TARGET: usize = PER_TARGET.len();

/// Series of a target's own histogram, with its sum, count and last bucket.
pub const SERIES_PER_HISTOGRAM: usize = TARGET_RTT_BOUNDS_NS.len() + 3;

/// With `detail: exceptions`, at most this many targets get all families. When a site dies, Prometheus would otherwise create a
/// million series within one scrape, and page late.
pub(super) const MOST_COMPLETE: usize = 5_000;

/// With `detail: exceptions`, at most this many targets have any series of their own.
pub(super) const MOST_EXCEPTIONS: usize = 50_000;

const PER_TARGET: [PerTarget; 14] = [
    PerTarget {
        name: "heartprobe_target_up",
        kind: "gauge",
        help: "Whether the target answers, in time or late.",
        value: |reading| Some(SampleValue::Number(reading.verdict.state().is_up().into())),
    },
    PerTarget {
        name: "heartprobe_target_state",
        kind: "gauge",
        help: "The verdict: 0 pending, 1 up, 2 overloaded, 3 critical, 4 dead, 5 zombie, 6 unknown.",
        value: |reading| Some(SampleValue::Number(reading.verdict.state() as u32)),
    },
    PerTarget {
        name: "heartprobe_target_missed",
        kind: "gauge",
        help: "Pings missed in a row.",
        value: |reading| Some(SampleValue::Number(reading.missed())),
    },
    PerTarget {
        name: "heartprobe_target_lossy",
        kind: "gauge",
        help: "1 while the target lives but loses too many pings, else 0.",
        value: |reading| {
            reading
                .class
                .pinged
                .then(|| SampleValue::Number(reading.is_lossy().into()))
        },
    },
    PerTarget {
        name: "heartprobe_target_rtt_seconds",
        kind: "gauge",
        help: "Round-trip time of the newest pong.",
        value: |reading| reading.rtt().map(SampleValue::Seconds),
    },
    PerTarget {
        name: "heartprobe_target_pings_total",
        kind: "counter",
        help: "Pings sent.",
        value: |reading| Some(SampleValue::Number(reading.pings())),
    },
    PerTarget {
        name: "heartprobe_target_pongs_total",
        kind: "counter",
        help: "Pings answered within the timeout, late ones among them.",
        value: |reading| Some(SampleValue::Number(reading.pongs())),
    },
    PerTarget {
        name: "heartprobe_target_late_total",
        kind: "counter",
        help: "Pings answered within the timeout, but after late_after.",
        value: |reading| Some(SampleValue::Number(reading.late())),
    },
    PerTarget {
        name: "heartprobe_target_boots_total",
        kind: "counter",
        help: "How often the host has booted again.",
        value: |reading| reading.boots().map(SampleValue::Number),
    },
    PerTarget {
        name: "heartprobe_target_cpu_load_ratio",
        kind: "gauge",
        help: "CPU load of the host, from its last pong.",
        value: |reading| reading.health()[0].map(SampleValue::Ratio),
    },
    PerTarget {
        name: "heartprobe_target_memory_used_ratio",
        kind: "gauge",
        help: "Memory used on the host, from its last pong.",
        value: |reading| reading.health()[1].map(SampleValue::Ratio),
    },
    PerTarget {
        name: "heartprobe_target_clock_offset_seconds",
        kind: "gauge",
        help: "By how much the host's clock is ahead of the monitor's; true to half of the round-trip time.",
        value: |reading| reading.clock_offset().map(SampleValue::Offset),
    },
    PerTarget {
        name: "heartprobe_target_forward_delay_seconds",
        kind: "gauge",
        help: "One-way delay to the host; missing if the clocks cannot tell.",
        value: |reading| {
            reading
                .one_way_delays()
                .map(|one_way_delays| SampleValue::Seconds(one_way_delays.forward))
        },
    },
    PerTarget {
        name: "heartprobe_target_return_delay_seconds",
        kind: "gauge",
        help: "One-way delay from the host; missing if the clocks cannot tell.",
        value: |reading| {
            reading
                .one_way_delays()
                .map(|one_way_delays| SampleValue::Seconds(one_way_delays.back))
        },
    },
];

/// Families that few targets have a sample of.
const SPARSE: [PerTarget; 7] = [
    PerTarget {
        name: "heartprobe_target_beats_arrive",
        kind: "gauge",
        help: "Whether beats of its services arrive; missing if it has none.",
        value: |reading| Some(SampleValue::Number(reading.beats()?.into())),
    },
    PerTarget {
        name: "heartprobe_target_path_loss_ratio",
        kind: "gauge",
        help: "Share of the last pings lost by the worst path; missing if all paths are alike.",
        value: |reading| {
            reading
                .worst_path()
                .map(|worst| SampleValue::Ratio(worst.loss))
        },
    },
    PerTarget {
        name: "heartprobe_target_path_source_port",
        kind: "gauge",
        help: "Source port of the worst path; missing if all paths are alike.",
        value: |reading| {
            let worst = reading.worst_path()?;
            Some(SampleValue::Number(reading.source_port(worst.path)?.into()))
        },
    },
    PerTarget {
        name: "heartprobe_target_disputed",
        kind: "gauge",
        help: "1 while some monitors of the cluster reach the target and others do not; else missing.",
        value: |reading| reading.is_disputed().then_some(SampleValue::Number(1)),
    },
    PerTarget {
        name: "heartprobe_target_flapping",
        kind: "gauge",
        help: "1 while the target is flapping; else missing.",
        value: |reading| reading.is_flapping().then_some(SampleValue::Number(1)),
    },
    PerTarget {
        name: "heartprobe_target_loss_ratio",
        kind: "gauge",
        help: "Fraction of the last 60 pings that a lossy target lost; else missing.",
        value: |reading| {
            reading
                .loss()
                .ratio()
                .filter(|_| reading.is_lossy())
                .map(SampleValue::Ratio)
        },
    },
    PerTarget {
        name: "heartprobe_target_maintenance",
        kind: "gauge",
        help: "1 while the target is in maintenance; else missing.",
        value: |reading| reading.maintenance().map(|_| SampleValue::Number(1)),
    },
];

/// It matters while its target is well, so `detail: exceptions` keeps it.
const CERTIFICATE: PerTarget = PerTarget {
    name: "heartprobe_target_certificate_expiry_timestamp_seconds",
    kind: "gauge",
    help: "When the first certificate of an HTTPS target's chain expires.",
    value: |reading| reading.certificate_expiry().map(SampleValue::Time),
};

pub(super) fn write(text: &mut Text<'_>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    let groups = &snapshot.fleet.groups;
    let after: Vec<_> = groups.iter().map(further_labels).collect();
    let detailed = snapshot
        .detailed()
        .map(|exceptions| longest_standing(snapshot, exceptions));
    // To iterate over the fleet takes most of the time, so it is done only once for all sparse families.
    let has_sparse = |reading: &TargetReading<'_>| {
        let mut families = SPARSE.iter();
        families.any(|family| (family.value)(reading).is_some())
    };
    let sparse = snapshot.readings(detailed.as_deref()).filter(has_sparse);
    let sparse: Vec<_> = sparse.map(|reading| reading.index).collect();
    let complete = detailed
        .as_deref()
        .map(|exceptions| most_telling(snapshot, exceptions));
    let lossy = snapshot
        .readings(Some(&sparse))
        .filter(TargetReading::is_lossy);
    let lossy: Vec<_> = lossy.map(|reading| reading.index).collect();
    let lossy = complete
        .as_deref()
        .map(|complete| union(&[complete, &lossy]));
    let usual = PER_TARGET.iter().map(|family| {
        let targets = match family.name {
            "heartprobe_target_up" | "heartprobe_target_state" => &detailed,
            "heartprobe_target_lossy" => &lossy,
            _ => &complete,
        };
        (family, targets.as_deref())
    });
    let sparse = SPARSE.iter().map(|family| (family, Some(&*sparse)));
    let has_certificates = snapshot.fleet.detail != Detail::Groups
        && snapshot
            .fleet
            .classes
            .iter()
            .any(|class| class.http.is_some());
    let certificates = (&CERTIFICATE, (!has_certificates).then_some(&[][..]));
    let (mut last_set, mut last_labels) = (None, Vec::new());
    for (family, targets) in usual.chain(sparse).chain([certificates]) {
        text.family(family.name, family.kind, family.help);
        let before = up_to_target(family.name, groups);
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
