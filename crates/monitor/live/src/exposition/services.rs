//! Families with samples for each service, or for each name of a service.

use std::{io, sync::Arc, time::Duration};

use heartprobe_fleet::Detail;
use heartprobe_verdicts::verdict::State;
use probe_common::index::ServiceIndex;

use super::{
    SampleValue, further_labels,
    text::{self, Text},
    up_to_target,
};
use crate::{
    overview::Overview,
    readings::{PREFETCHED, ServiceReading},
    snapshot::Snapshot,
};

/// A family with one sample for each service.
struct PerService {
    name: &'static str,
    kind: &'static str,
    help: &'static str,
    value: fn(&ServiceValues) -> Option<SampleValue>,
}

/// Series of a service that has sent a beat.
pub const SERIES_PER_SERVICE: usize = PER_SERVICE.len();

const PER_SERVICE: [PerService; 6] = [
    PerService {
        name: "heartprobe_service_up",
        kind: "gauge",
        help: "Whether the service is alive: its beats arrive.",
        value: |values| Some(SampleValue::Number(values.state.is_up().into())),
    },
    PerService {
        name: "heartprobe_service_state",
        kind: "gauge",
        help: "The state of its session: 0 pending, 1 up, 3 critical, 4 dead, 6 unknown.",
        value: |values| Some(SampleValue::Number(values.state as u32)),
    },
    PerService {
        name: "heartprobe_service_beats_total",
        kind: "counter",
        help: "Beats received, each counted once.",
        value: |values| Some(SampleValue::Number(values.beats)),
    },
    PerService {
        name: "heartprobe_service_beats_lost_total",
        kind: "counter",
        help: "Beats lost, found by gaps in their sequence.",
        value: |values| Some(SampleValue::Number(values.lost)),
    },
    PerService {
        name: "heartprobe_service_restarts_total",
        kind: "counter",
        help: "How often the sender of its beats restarted.",
        value: |values| Some(SampleValue::Number(values.restarts)),
    },
    PerService {
        name: "heartprobe_service_beat_age_seconds",
        kind: "gauge",
        help: "How long ago the newest beat came.",
        value: |values| values.beat_age.map(SampleValue::Seconds),
    },
];

/// What all series of a service need. Reading it again for each family would miss the cache again.
struct ServiceSamples<'a> {
    group: u32,
    /// The length of its target's and its own name in the text of all names.
    names_length: u32,
    labels: &'a [(Arc<str>, Arc<str>)],
    values: ServiceValues,
}

struct ServiceValues {
    state: State,
    beats: u32,
    lost: u32,
    restarts: u32,
    beat_age: Option<Duration>,
}

impl ServiceValues {
    fn of(reading: &ServiceReading<'_>) -> Self {
        Self {
            state: reading.verdict.state(),
            beats: reading.beats,
            lost: reading.lost,
            restarts: reading.restarts,
            beat_age: reading.beat_age(),
        }
    }
}

/// Writes the series of services.
pub(super) fn write(text: &mut Text<'_>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    let fleet = &snapshot.fleet;
    let groups = &snapshot.fleet.groups;
    let read = |index| ServiceReading::new(snapshot, index, fleet.service(index)?);
    // Labels of groups and hosts are mostly shared, and can be long. They are not copied.
    let mut names = Vec::new();
    let mut services = Vec::new();
    let shown = shown(snapshot);
    let shown = shown.chunks(PREFETCHED).flat_map(|batch| {
        let hosts = batch.iter().map(|&index| Some(fleet.service(index)?.target));
        snapshot.prefetch(hosts.flatten());
        batch.iter().copied()
    });
    for reading in shown.filter_map(read) {
        let start = names.len();
        text::target(&mut names, reading.target.label());
        names.extend_from_slice(b"\",service=\"");
        text::escape(&mut names, &reading.service.name);
        services.push(ServiceSamples {
            group: reading.group,
            names_length: (names.len() - start) as u32,
            labels: fleet.labels_of(reading.target),
            values: ServiceValues::of(&reading),
        });
    }
    let after: Vec<_> = groups.iter().map(further_labels).collect();
    for family in &PER_SERVICE {
        text.family(family.name, family.kind, family.help);
        let before = up_to_target(family.name, groups);
        let mut rest = &*names;
        for service in &services {
            let names;
            (names, rest) = rest.split_at(service.names_length as usize);
            let Some(value) = (family.value)(&service.values) else {
                continue;
            };
            text.push(&before[service.group as usize]);
            text.push(names);
            text.push(&after[service.group as usize]);
            text.labels(service.labels);
            text.value(&value);
            text.end()?;
        }
    }
    Ok(())
}

/// Returns the services that have their own series, by the same rule as targets.
fn shown(snapshot: &Snapshot<'_>) -> Vec<ServiceIndex> {
    let fleet = &snapshot.fleet;
    let verdicts = &snapshot.live.published.service_verdicts;
    match fleet.detail {
        Detail::All => fleet.services().map(|(index, _)| index).collect(),
        Detail::Exceptions => {
            let mut services = verdicts.services_other_than_up(fleet.services.len());
            services.retain(|&index| verdicts.get(index).state() != State::Pending);
            services
        }
        Detail::Groups => Vec::new(),
    }
}

/// Beyond this many pairs of a name and a group, names probably differ from host to host.
const MAX_NAMES: usize = 10_000;

/// Writes the counts by name, which a fleet without series for single services also has.
pub(super) fn write_by_name(text: &mut Text<'_>, overview: &Overview<'_>) -> io::Result<()> {
    let family = "heartprobe_services_by_name";
    let help = "Services by group, name and state; states other than up are missing while no service has them.";
    text.family(family, "gauge", help);
    if overview.count_service_names() > MAX_NAMES {
        return Ok(());
    }
    for ((name, group), counts) in &overview.services_by_name() {
        let group = &*overview.fleet.groups[*group as usize].name;
        for state in State::ALL {
            let count = counts.in_state(state);
            if count > 0 || state == State::Up {
                let labels = [("group", group), ("service", name), ("state", state.name())];
                text.sample(family, labels, count)?;
            }
        }
    }
    Ok(())
}
