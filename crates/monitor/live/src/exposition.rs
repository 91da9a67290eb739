//! Writes the text format of Prometheus (version 0.0.4) directly from a snapshot.
//!
//! All samples of a family must be together, so with `detail: all` each family iterates over the fleet. The text is sent in chunks,
//! and needs no memory for each target.

mod exceptions;
mod family;
mod incidents;
mod monitor;
mod outages;
pub(crate) mod parts;
mod services;
mod target_families;
mod targets;
pub mod text;

use std::{
    io::{self, Write},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Fleet, Group};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::clock;
use heartprobe_rows::{
    probers::ProberHealth,
    received::{Received, Source},
};
use heartprobe_verdicts::verdict::State;
use probe_common::{
    beat::BeatFate,
    maps::{Fate, Histogram, RTT_BOUNDS_NS},
};
use prometheus::TextEncoder;

use self::text::Text;
use crate::{
    overview::Overview,
    snapshot::{Live, Snapshot},
};

/// The `Content-Type` of the text.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

pub use self::{
    parts::ScrapePart, services::SERIES_PER_SERVICE, target_families::SERIES_PER_TARGET,
    targets::SERIES_PER_HISTOGRAM,
};

/// Series of a group: targets, services and changes by state, missed pings, and a histogram with its sum, count and last bucket.
pub const SERIES_PER_GROUP: usize = 3 * State::ALL.len() + 1 + RTT_BOUNDS_NS.len() + 3;

/// Everything that a scrape reads.
pub struct Exporter {
    /// Targets and verdicts.
    pub live: Arc<Live>,
    /// Metrics of the monitor itself.
    pub metrics: Arc<MonitorMetrics>,
    /// The counters of received messages: those of the sockets, and those of the kernel if XDP is used.
    pub sources: Vec<Arc<dyn Source>>,
}

impl Exporter {
    /// Writes the metrics of `part` in the text format.
    ///
    /// # Errors
    /// Errors of `out`.
    pub fn write(&self, out: &mut dyn Write, part: ScrapePart) -> io::Result<()> {
        write(out, part, &self.live.overview(), &self.received(), &self.metrics)
    }

    /// Returns the sums of all sources, and adds their new acks to the metrics.
    pub fn received(&self) -> Received {
        let mut received = Received::default();
        for source in &self.sources {
            received.add(&source.received());
            self.metrics.pings.acks.inc_by(source.take_acks());
        }
        received
    }
}

enum SampleValue {
    Number(u32),
    /// In s since the Unix epoch.
    Time(u64),
    Ratio(f64),
    Seconds(Duration),
    /// In ns, positive or negative.
    Offset(i64),
}

impl Text<'_> {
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

/// The two parts alternate, so that related families are neighbours in a whole scrape.
fn write(
    out: &mut dyn Write,
    part: ScrapePart,
    overview: &Overview<'_>,
    received: &Received,
    metrics: &MonitorMetrics,
) -> io::Result<()> {
    let snapshot = &overview.own;
    let mut text = Text::new(out);
    let has_alerts = part.includes(ScrapePart::Alerts);
    let has_details = part.includes(ScrapePart::Details);
    if has_details {
        targets::write(&mut text, snapshot)?;
        outages::write_down_times(&mut text, overview)?;
    }
    if has_alerts {
        targets_by_state(&mut text, overview)?;
        outages::write_cut_off(&mut text, overview)?;
        rtt(&mut text, &snapshot.fleet, received)?;
    }
    if has_details {
        targets::write_histograms(&mut text, snapshot)?;
    }
    if has_alerts {
        pongs(&mut text, received)?;
    }
    if has_details {
        services::write(&mut text, snapshot)?;
        services::write_by_name(&mut text, overview)?;
    }
    let identity = snapshot.live.identity.id();
    let now = clock::unix_millis() / 1000;
    if has_alerts {
        let name = "heartprobe_services";
        let services = overview.services_by_state();
        text.family(name, "gauge", "Services by group and state.");
        by_state(&mut text, name, &overview.fleet, &services)?;
        beats(&mut text, received)?;
        mass_failures(&mut text, snapshot)?;
        let incidents = snapshot.live.incidents.scrape();
        incidents::write(&mut text, &incidents, snapshot.live)?;
        incidents::write_reported(&mut text, &incidents, &identity, now)?;
    }
    for extension in snapshot.live.extensions.all().iter() {
        if part.includes(extension.scrape_part()) {
            extension.write_series(&mut text)?;
        }
    }
    if has_alerts {
        state_changes(&mut text, metrics)?;
        group_pings_missed(&mut text, metrics)?;
        engines(&mut text, metrics)?;
        busy(&mut text, snapshot.probers())?;
        // The encoder writes word by word, and each write would be a chunk of its own.
        let rest = TextEncoder::new().encode_to_string(&metrics.gather());
        text.push(rest.map_err(io::Error::other)?.as_bytes());
        monitor::write(&mut text, metrics, &identity, now)?;
    }
    text.finish()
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

fn targets_by_state(text: &mut Text<'_>, overview: &Overview<'_>) -> io::Result<()> {
    let fleet = &overview.fleet;
    let own = &overview.own;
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
    text: &mut Text<'_>,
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

fn rtt(text: &mut Text<'_>, fleet: &Fleet, received: &Received) -> io::Result<()> {
    let name = "heartprobe_rtt_seconds";
    text.family(name, "histogram", "Round-trip times of the pongs that count.");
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
    let bounds = nanos.iter().map(|&bound| (f64::from(bound) / 1e9).to_string());
    bounds.chain(["+Inf".to_owned()]).collect()
}

fn pongs(text: &mut Text<'_>, received: &Received) -> io::Result<()> {
    let name = "heartprobe_pongs_total";
    text.family(name, "counter", "Pongs received, by fate.");
    for fate in Fate::ALL {
        let count = received.fates[fate as usize];
        text.sample(name, [("fate", fate.name())], count)?;
    }
    Ok(())
}

fn beats(text: &mut Text<'_>, received: &Received) -> io::Result<()> {
    let name = "heartprobe_beats_total";
    text.family(name, "counter", "Beats received, by fate.");
    for fate in BeatFate::ALL {
        let count = received.beats[fate as usize];
        text.sample(name, [("fate", fate.name())], count)?;
    }
    Ok(())
}

fn mass_failures(text: &mut Text<'_>, snapshot: &Snapshot<'_>) -> io::Result<()> {
    let name = "heartprobe_mass_failure";
    text.family(
        name,
        "gauge",
        "Silent hosts behind the suspect of a mass failure, by group; missing while there is none.",
    );
    for failure in snapshot.mass_failures().iter() {
        for (group, silent) in &failure.silent {
            let labels =
                [("scope", failure.scope.name()), ("name", &failure.name), ("group", group)];
            text.sample(name, labels, u64::from(*silent))?;
        }
    }
    Ok(())
}

fn state_changes(text: &mut Text<'_>, metrics: &MonitorMetrics) -> io::Result<()> {
    let name = "heartprobe_state_changes_total";
    text.family(name, "counter", "Changes of state, by group and the new state.");
    for group in metrics.group_counters().iter().filter(|group| !group.gone) {
        for state in State::ALL {
            let labels = [("group", &*group.name), ("state", state.name())];
            text.sample(name, labels, group.count(state))?;
        }
    }
    Ok(())
}

fn group_pings_missed(text: &mut Text<'_>, metrics: &MonitorMetrics) -> io::Result<()> {
    let name = "heartprobe_group_pings_missed_total";
    text.family(name, "counter", "Pings missed by targets that were not dead, by group.");
    for group in metrics.group_counters().iter().filter(|group| !group.gone) {
        text.sample(name, [("group", &*group.name)], group.missed())?;
    }
    Ok(())
}

fn busy(text: &mut Text<'_>, probers: &ProberHealth) -> io::Result<()> {
    let name = "heartprobe_prober_busy_ratio";
    text.family(name, "gauge", "Share of its time that a prober's thread works, of 1.");
    for (prober, busy) in probers.busy().enumerate() {
        text.series(name, [("prober", &*prober.to_string())]);
        text.value(&SampleValue::Ratio(busy));
        text.end()?;
    }
    Ok(())
}

fn engines(text: &mut Text<'_>, metrics: &MonitorMetrics) -> io::Result<()> {
    let name = "heartprobe_engine_info";
    text.family(name, "gauge", "1; how an interface sends pings and receives pongs, and why.");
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

#[cfg(test)]
mod tests;
