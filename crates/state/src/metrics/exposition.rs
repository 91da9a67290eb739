//! Writes the text format of Prometheus (version 0.0.4) directly from a snapshot.
//!
//! All samples of a family must be together, so each family iterates over the fleet. The text is sent in chunks, and needs no
//! memory for each target.

mod incidents;
mod jobs;
mod latency;
mod mesh;
mod services;
mod text;

use std::{
    io::{self, Write},
    time::Duration,
};

use heartprobe_core::{
    fleet::{Detail, Fleet, Group},
    verdict::State,
};
use probe_common::{
    beat::BeatFate,
    maps::{Fate, Histogram, RTT_BOUNDS_NS},
};
use prometheus::TextEncoder;

use self::text::Text;
use super::monitor::MonitorMetrics;
use crate::{
    histograms::TARGET_RTT_BOUNDS_NS, metrics::received::Received, overview::Overview,
    probers::ProberHealth, readings::TargetReading, snapshot::Snapshot,
};

/// The `Content-Type` of the text.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A family with one sample for each target.
struct PerTarget {
    name: &'static str,
    kind: &'static str,
    help: &'static str,
    value: fn(&TargetReading<'_>) -> Option<SampleValue>,
}

pub use self::services::SERIES_PER_SERVICE;

/// Series of a healthy target whose host reports boot, load and time. A broken path adds two; services, a dispute of monitors,
/// loss, flapping and maintenance add one each.
pub const SERIES_PER_TARGET: usize = PER_TARGET.len();

/// Series of a group: targets, services and changes by state, missed pings, and a histogram with its sum, count and last bucket.
pub const SERIES_PER_GROUP: usize = 3 * State::ALL.len() + 1 + RTT_BOUNDS_NS.len() + 3;

/// Series of a target's own histogram, with its sum, count and last bucket.
pub const SERIES_PER_HISTOGRAM: usize = TARGET_RTT_BOUNDS_NS.len() + 3;

enum SampleValue {
    Number(u32),
    /// In s since the Unix epoch.
    Time(u64),
    Ratio(f64),
    Seconds(Duration),
    /// In ns, positive or negative.
    Offset(i64),
}

impl<W: Write> Text<'_, W> {
    fn value(&mut self, value: &SampleValue) {
        match value {
            SampleValue::Number(number) => self.number(*number),
            SampleValue::Time(time) => self.number(*time),
            SampleValue::Ratio(ratio) => self.ratio(*ratio),
            SampleValue::Seconds(time) => self.seconds(time.as_nanos() as u64),
            SampleValue::Offset(nanos) => {
                if *nanos < 0 {
                    self.push(b"-");
                }
                self.seconds(nanos.unsigned_abs());
            }
        }
    }
}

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
        help: "1 while the target goes down again and again; else missing.",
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

/// Writes all metrics.
///
/// # Errors
/// Errors of `out`.
pub fn write(
    out: &mut impl Write,
    overview: &Overview<'_>,
    received: &Received,
    metrics: &MonitorMetrics,
) -> io::Result<()> {
    let snapshot = &overview.own;
    let mut text = Text::new(out);
    targets(&mut text, snapshot)?;
    targets_by_state(&mut text, overview)?;
    rtt(&mut text, &snapshot.fleet, received)?;
    target_rtt(&mut text, snapshot)?;
    pongs(&mut text, received)?;
    services::write(&mut text, snapshot)?;
    let (name, services) = ("heartprobe_services", overview.services_by_state());
    text.family(name, "gauge", "Services by group and state.");
    by_state(&mut text, name, &overview.fleet, &services)?;
    beats(&mut text, received)?;
    mass_failures(&mut text, snapshot)?;
    mesh::write(&mut text, snapshot.mesh())?;
    incidents::write(&mut text, &snapshot.live.incidents.scrape())?;
    jobs::write(
        &mut text,
        &snapshot
            .jobs()
            .readings(heartprobe_sys::clock::unix_millis()),
    )?;
    latency::write(&mut text, &snapshot.live.latency.last_minute.load_full())?;
    state_changes(&mut text, metrics)?;
    group_pings_missed(&mut text, metrics)?;
    engines(&mut text, metrics)?;
    busy(&mut text, snapshot.probers())?;
    // The encoder writes word by word, and each write would be a chunk of its own.
    let rest = TextEncoder::new().encode_to_string(&metrics.gather());
    text.push(rest.map_err(io::Error::other)?.as_bytes());
    text.finish().map(drop)
}

fn targets(text: &mut Text<'_, impl Write>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    let groups = &snapshot.fleet.groups;
    let after: Vec<_> = groups.iter().map(further_labels).collect();
    let detailed = snapshot.detailed();
    // To iterate over the fleet takes most of the time, so it is done only once for all sparse families.
    let has_sparse = |reading: &TargetReading<'_>| {
        let mut families = SPARSE.iter();
        families.any(|family| (family.value)(reading).is_some())
    };
    let sparse = snapshot.readings(detailed.as_deref()).filter(has_sparse);
    let sparse: Vec<_> = sparse.map(|reading| reading.index).collect();
    let usual = PER_TARGET
        .iter()
        .map(|family| (family, detailed.as_deref()));
    let sparse = SPARSE.iter().map(|family| (family, Some(&*sparse)));
    let has_certificates = snapshot.fleet.detail != Detail::Groups
        && snapshot
            .fleet
            .classes
            .iter()
            .any(|class| class.http.is_some());
    let certificates = (&CERTIFICATE, (!has_certificates).then_some(&[][..]));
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
            text.push(&after[group]);
            text.labels(snapshot.fleet.labels_of(reading.target));
            text.value(&value);
            text.end()?;
        }
    }
    Ok(())
}

/// Returns the beginning of a family's samples, up to the value of the `target` label, for each group.
fn up_to_target(family: &str, groups: &[Group]) -> Vec<Vec<u8>> {
    let of_group = |group: &Group| {
        let mut line = text::series(family, [("group", &*group.name)]);
        line.extend_from_slice(b",target=\"");
        line
    };
    groups.iter().map(of_group).collect()
}

/// Returns the labels of a group between the `target` label and the target's own labels.
fn further_labels(group: &Group) -> Vec<u8> {
    let mut labels = Vec::from(b"\"");
    for (name, value) in group.labels.iter() {
        labels.push(b',');
        text::label(&mut labels, name, value);
    }
    labels
}

/// Returns the groups without those that a reload removed.
fn shown(fleet: &Fleet) -> impl Iterator<Item = (usize, &Group)> {
    let groups = fleet.groups.iter().enumerate();
    groups.filter(|(_, group)| !group.gone)
}

fn targets_by_state(text: &mut Text<'_, impl Write>, overview: &Overview<'_>) -> io::Result<()> {
    let (fleet, own) = (&overview.fleet, &overview.own);
    let name = "heartprobe_targets";
    text.family(name, "gauge", "Targets by group and state.");
    by_state(text, name, fleet, &overview.targets_by_state())?;
    let name = "heartprobe_share_targets";
    let help = "Targets that this monitor observes and that are not in maintenance; missing if it observes all.";
    text.family(name, "gauge", help);
    if overview.is_shared() {
        by_state(text, name, &own.fleet, &own.by_state())?;
    }
    let name = "heartprobe_maintenance_targets";
    let help = "Targets in maintenance, by group and state; missing for groups without any.";
    text.family(name, "gauge", help);
    let counts = overview.maintenance_by_state();
    let has_any = |(group, _): &(usize, _)| counts[*group].iter().any(|&count| count > 0);
    for (number, group) in shown(fleet).filter(has_any) {
        for state in State::ALL {
            let labels = [("group", &*group.name), ("state", state.name())];
            text.sample(name, labels, counts[number][state as usize])?;
        }
    }
    Ok(())
}

/// Writes a sample for each group and state.
fn by_state(
    text: &mut Text<'_, impl Write>,
    name: &str,
    fleet: &Fleet,
    counts: &[[u64; State::ALL.len()]],
) -> io::Result<()> {
    for (number, group) in shown(fleet) {
        for state in State::ALL {
            let labels = [("group", &*group.name), ("state", state.name())];
            text.sample(name, labels, counts[number][state as usize])?;
        }
    }
    Ok(())
}

fn rtt(text: &mut Text<'_, impl Write>, fleet: &Fleet, received: &Received) -> io::Result<()> {
    let name = "heartprobe_rtt_seconds";
    text.family(
        name,
        "histogram",
        "Round-trip times of the pongs that count.",
    );
    let bounds = bounds(&RTT_BOUNDS_NS);
    let none = Histogram::default();
    for (number, group) in shown(fleet) {
        let histogram = received.rtt.get(number).unwrap_or(&none);
        let group = ("group", &*group.name);
        let mut count = 0;
        for (bucket, le) in histogram.buckets.iter().zip(&bounds) {
            count += bucket;
            text.sample("heartprobe_rtt_seconds_bucket", [group, ("le", le)], count)?;
        }
        text.series("heartprobe_rtt_seconds_sum", [group]);
        text.seconds(histogram.sum_ns);
        text.end()?;
        text.sample("heartprobe_rtt_seconds_count", [group], count)?;
    }
    Ok(())
}

/// Returns the values of the label `le` for these bounds (ns), and for all above.
fn bounds(nanos: &[u32]) -> Vec<String> {
    // Exact: both are integers, and Rust prints the shortest number that reads back as the quotient.
    let bounds = nanos
        .iter()
        .map(|&bound| (f64::from(bound) / 1e9).to_string());
    bounds.chain(["+Inf".to_owned()]).collect()
}

fn target_rtt(text: &mut Text<'_, impl Write>, snapshot: &Snapshot<'_>) -> io::Result<()> {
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
        let begin = |text: &mut Text<'_, _>, before: &[Vec<u8>]| {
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

fn pongs(text: &mut Text<'_, impl Write>, received: &Received) -> io::Result<()> {
    let name = "heartprobe_pongs_total";
    text.family(name, "counter", "Pongs received, by fate.");
    for fate in Fate::ALL {
        let count = received.fates[fate as usize];
        text.sample(name, [("fate", fate.name())], count)?;
    }
    Ok(())
}

fn beats(text: &mut Text<'_, impl Write>, received: &Received) -> io::Result<()> {
    let name = "heartprobe_beats_total";
    text.family(name, "counter", "Beats received, by fate.");
    for fate in BeatFate::ALL {
        let count = received.beats[fate as usize];
        text.sample(name, [("fate", fate.name())], count)?;
    }
    Ok(())
}

fn mass_failures(text: &mut Text<'_, impl Write>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    let name = "heartprobe_mass_failure";
    text.family(
        name,
        "gauge",
        "Silent hosts behind the suspect of a mass failure, by group; missing while there is none.",
    );
    for failure in snapshot.mass_failures().iter() {
        for (group, silent) in &failure.silent {
            let labels = [
                ("scope", failure.scope.name()),
                ("name", &failure.name),
                ("group", group),
            ];
            text.sample(name, labels, u64::from(*silent))?;
        }
    }
    Ok(())
}

fn state_changes(text: &mut Text<'_, impl Write>, metrics: &MonitorMetrics) -> io::Result<()> {
    let name = "heartprobe_state_changes_total";
    text.family(
        name,
        "counter",
        "Changes of state, by group and the new state.",
    );
    for group in metrics.group_counters().iter().filter(|group| !group.gone) {
        for state in State::ALL {
            let labels = [("group", &*group.name), ("state", state.name())];
            text.sample(name, labels, group.count(state))?;
        }
    }
    Ok(())
}

fn group_pings_missed(text: &mut Text<'_, impl Write>, metrics: &MonitorMetrics) -> io::Result<()> {
    let name = "heartprobe_group_pings_missed_total";
    text.family(
        name,
        "counter",
        "Pings missed by targets that were not dead, by group.",
    );
    for group in metrics.group_counters().iter().filter(|group| !group.gone) {
        text.sample(name, [("group", &*group.name)], group.missed())?;
    }
    Ok(())
}

fn busy(text: &mut Text<'_, impl Write>, probers: &ProberHealth) -> io::Result<()> {
    let name = "heartprobe_prober_busy_ratio";
    text.family(
        name,
        "gauge",
        "Share of its time that a prober's thread works, of 1.",
    );
    for (prober, busy) in probers.busy().enumerate() {
        text.series(name, [("prober", &*prober.to_string())]);
        text.value(&SampleValue::Ratio(busy));
        text.end()?;
    }
    Ok(())
}

fn engines(text: &mut Text<'_, impl Write>, metrics: &MonitorMetrics) -> io::Result<()> {
    let name = "heartprobe_engine_info";
    text.family(
        name,
        "gauge",
        "1; how an interface sends pings and receives pongs, and why.",
    );
    for engine in metrics.engines().iter() {
        let labels = [
            ("interface", &*engine.interface),
            ("transmit", engine.transmit.name()),
            ("receive", engine.receive.name()),
            ("transmit_reason", engine.transmit_reason.name()),
            ("receive_reason", engine.receive_reason.name()),
        ];
        text.sample(name, labels, 1)?;
    }
    Ok(())
}
