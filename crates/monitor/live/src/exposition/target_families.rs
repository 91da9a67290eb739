//! The families with one sample for each target.

use super::SampleValue;
use crate::readings::TargetReading;

/// A family with one sample for each target.
pub(super) struct PerTarget {
    pub name: &'static str,
    pub kind: &'static str,
    pub help: &'static str,
    pub kept: Kept,
    pub value: fn(&TargetReading<'_>) -> Option<SampleValue>,
}

/// Which exceptions keep their sample of a family when there are too many for all families.
#[derive(Clone, Copy)]
pub(super) enum Kept {
    All,
    Lossy,
    None,
}

/// Series of a healthy target whose host reports boot, load and time. A broken path adds two; services, a dispute of monitors,
/// loss, flapping and maintenance add one each.
pub const SERIES_PER_TARGET: usize = PER_TARGET.len();

pub(super) const PER_TARGET: [PerTarget; 17] = [
    PerTarget {
        name: "heartprobe_target_up",
        kind: "gauge",
        help: "Whether the target answers, in time or late.",
        kept: Kept::All,
        value: |reading| Some(SampleValue::Number(reading.verdict.state().is_up().into())),
    },
    PerTarget {
        name: "heartprobe_target_state",
        kind: "gauge",
        help: "The verdict: 0 pending, 1 up, 2 overloaded, 3 critical, 4 dead, 5 zombie, 6 unknown.",
        kept: Kept::All,
        value: |reading| Some(SampleValue::Number(reading.verdict.state() as u32)),
    },
    PerTarget {
        name: "heartprobe_target_missed",
        kind: "gauge",
        help: "Pings missed in a row.",
        kept: Kept::None,
        value: |reading| Some(SampleValue::Number(reading.missed())),
    },
    PerTarget {
        name: "heartprobe_target_lossy",
        kind: "gauge",
        help: "1 while the target lives but loses too many pings, else 0.",
        kept: Kept::Lossy,
        value: |reading| {
            reading.class.pinged.then(|| SampleValue::Number(reading.is_lossy().into()))
        },
    },
    PerTarget {
        name: "heartprobe_target_rtt_seconds",
        kind: "gauge",
        help: "Round-trip time of the newest pong.",
        kept: Kept::None,
        value: |reading| reading.rtt().map(SampleValue::Seconds),
    },
    PerTarget {
        name: "heartprobe_target_jitter_seconds",
        kind: "gauge",
        help: "Mean difference between consecutive round-trip times of the last 90 scheduled pings.",
        kept: Kept::None,
        value: |reading| reading.jitter().map(SampleValue::Seconds),
    },
    // Read before the total, so that a scrape never has more missed pings than pings.
    PerTarget {
        name: "heartprobe_target_scheduled_pings_missed_total",
        kind: "counter",
        help: "Scheduled pings without a reply within the timeout.",
        kept: Kept::None,
        value: |reading| reading.scheduled_pings_missed().map(SampleValue::Number),
    },
    PerTarget {
        name: "heartprobe_target_scheduled_pings_total",
        kind: "counter",
        help: "Scheduled pings that were answered or missed, without retries and pings in flight.",
        kept: Kept::None,
        value: |reading| reading.scheduled_pings().map(SampleValue::Number),
    },
    PerTarget {
        name: "heartprobe_target_pings_total",
        kind: "counter",
        help: "Pings sent.",
        kept: Kept::None,
        value: |reading| Some(SampleValue::Number(reading.pings())),
    },
    PerTarget {
        name: "heartprobe_target_pongs_total",
        kind: "counter",
        help: "Pings answered within the timeout, late ones among them.",
        kept: Kept::None,
        value: |reading| Some(SampleValue::Number(reading.pongs())),
    },
    PerTarget {
        name: "heartprobe_target_late_total",
        kind: "counter",
        help: "Pings answered within the timeout, but after late_after.",
        kept: Kept::None,
        value: |reading| Some(SampleValue::Number(reading.late())),
    },
    PerTarget {
        name: "heartprobe_target_boots_total",
        kind: "counter",
        help: "How often the host has booted again.",
        kept: Kept::None,
        value: |reading| reading.boots().map(SampleValue::Number),
    },
    PerTarget {
        name: "heartprobe_target_cpu_load_ratio",
        kind: "gauge",
        help: "CPU load of the host, from its last pong.",
        kept: Kept::None,
        value: |reading| reading.health()[0].map(SampleValue::Ratio),
    },
    PerTarget {
        name: "heartprobe_target_memory_used_ratio",
        kind: "gauge",
        help: "Memory used on the host, from its last pong.",
        kept: Kept::None,
        value: |reading| reading.health()[1].map(SampleValue::Ratio),
    },
    PerTarget {
        name: "heartprobe_target_clock_offset_seconds",
        kind: "gauge",
        help: "By how much the host's clock is ahead of the monitor's; true to half of the round-trip time.",
        kept: Kept::None,
        value: |reading| reading.clock_offset().map(SampleValue::Offset),
    },
    PerTarget {
        name: "heartprobe_target_forward_delay_seconds",
        kind: "gauge",
        help: "One-way delay to the host; missing if the clocks cannot tell.",
        kept: Kept::None,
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
        kept: Kept::None,
        value: |reading| {
            reading.one_way_delays().map(|one_way_delays| SampleValue::Seconds(one_way_delays.back))
        },
    },
];

/// Families that few targets have a sample of.
pub(super) const SPARSE: [PerTarget; 7] = [
    PerTarget {
        name: "heartprobe_target_beats_arrive",
        kind: "gauge",
        help: "Whether beats of its services arrive; missing if it has none.",
        kept: Kept::All,
        value: |reading| Some(SampleValue::Number(reading.beats()?.into())),
    },
    PerTarget {
        name: "heartprobe_target_path_loss_ratio",
        kind: "gauge",
        help: "Share of the last pings lost by the worst path; missing if all paths are alike.",
        kept: Kept::All,
        value: |reading| reading.worst_path().map(|worst| SampleValue::Ratio(worst.loss)),
    },
    PerTarget {
        name: "heartprobe_target_path_source_port",
        kind: "gauge",
        help: "Source port of the worst path; missing if all paths are alike.",
        kept: Kept::All,
        value: |reading| {
            let worst = reading.worst_path()?;
            Some(SampleValue::Number(reading.source_port(worst.path)?.into()))
        },
    },
    PerTarget {
        name: "heartprobe_target_disputed",
        kind: "gauge",
        help: "1 while some monitors of the cluster reach the target and others do not; else missing.",
        kept: Kept::All,
        value: |reading| reading.is_disputed().then_some(SampleValue::Number(1)),
    },
    PerTarget {
        name: "heartprobe_target_flapping",
        kind: "gauge",
        help: "1 while the target is flapping; else missing.",
        kept: Kept::All,
        value: |reading| reading.is_flapping().then_some(SampleValue::Number(1)),
    },
    PerTarget {
        name: "heartprobe_target_loss_ratio",
        kind: "gauge",
        help: "Fraction of the last 60 pings that a lossy target lost; else missing.",
        kept: Kept::All,
        value: |reading| {
            reading.loss().ratio().filter(|_| reading.is_lossy()).map(SampleValue::Ratio)
        },
    },
    PerTarget {
        name: "heartprobe_target_maintenance",
        kind: "gauge",
        help: "1 while the target is in maintenance; else missing.",
        kept: Kept::All,
        value: |reading| reading.maintenance().map(|_| SampleValue::Number(1)),
    },
];

/// It matters while its target is well, so `detail: exceptions` keeps it.
pub(super) const CERTIFICATE: PerTarget = PerTarget {
    name: "heartprobe_target_certificate_expiry_timestamp_seconds",
    kind: "gauge",
    help: "When the first certificate of an HTTPS target's chain expires.",
    kept: Kept::All,
    value: |reading| reading.certificate_expiry().map(SampleValue::Time),
};

/// It is written only for the newest outages.
pub(super) const DOWN_TIME: PerTarget = PerTarget {
    name: "heartprobe_target_down_seconds",
    kind: "gauge",
    help: "For how long the target has been dead or cut off; only for the newest outages.",
    kept: Kept::None,
    value: |reading| Some(SampleValue::Number(reading.verdict_age().as_secs() as u32)),
};
