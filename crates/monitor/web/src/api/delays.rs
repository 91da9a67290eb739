//! The delay and loss of each group, and the slowest and lossiest targets.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::HeaderMap,
    response::Response,
    routing::get,
};
use heartprobe_fleet::{Fleet, Target};
use heartprobe_http::problem::Problem;
use heartprobe_live::overview::Overview;
use heartprobe_os::threads;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{
    measures,
    parameters::Selector,
    selection::{TargetMatcher, find_group},
    targets::TargetSummary,
};
use crate::{WebState, representation::Representation};

/// How many of the slowest and of the lossiest targets are listed.
const LISTED: usize = 10;

/// How many pings their sparklines have.
const SPARKLINE: usize = 60;

/// The delay and loss of the selected targets, without those in maintenance.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DelayReport {
    /// How many targets are selected, in any state.
    pub targets: u64,
    /// The figures of all groups together. If zones are selected, HTTP and TLS targets count in
    /// delay and loss only where their zone has nothing else.
    pub total: DelayFigures,
    /// The groups that have a measured target, in the order of the configuration.
    pub groups: Vec<GroupDelays>,
    /// The targets with the longest last round trip, the worst first.
    pub slowest: Vec<TargetSummary>,
    /// The targets that lost the most of their last pings, the worst first.
    pub lossiest: Vec<TargetSummary>,
    /// Whether the fleet is sharded, so that only the targets of this monitor are measured.
    pub partial: bool,
}

/// The delay and loss of a group.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupDelays {
    /// Its name.
    pub group: String,
    /// Its figures.
    #[serde(flatten)]
    pub figures: DelayFigures,
}

/// The delay and loss of several targets.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DelayFigures {
    /// How many targets answer.
    pub answering: u64,
    /// The median of their last round-trip times, s.
    pub rtt_median_seconds: Option<f64>,
    /// The 99th percentile of their last round-trip times, s.
    pub rtt_p99_seconds: Option<f64>,
    /// The mean of their loss, from 0 to 1.
    pub loss: Option<f64>,
}

/// Which targets are measured.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DelayFilter {
    /// Of this group.
    group: Option<String>,
    /// With these labels, as for `/api/v1/targets`.
    label: Option<Selector>,
}

/// The values from which [`DelayFigures`] are computed.
#[derive(Clone, Default)]
struct Samples {
    rtts: Vec<f64>,
    loss_sum: f64,
    loss_count: u32,
}

impl Samples {
    fn add(&mut self, rtt: Option<f64>, loss: Option<f64>) {
        self.rtts.extend(rtt);
        self.loss_sum += loss.unwrap_or(0.0);
        self.loss_count += u32::from(loss.is_some());
    }

    /// Adds the samples of another group, without copying the longer list.
    fn merge(&mut self, mut other: Self) {
        if other.rtts.len() > self.rtts.len() {
            std::mem::swap(self, &mut other);
        }
        self.rtts.append(&mut other.rtts);
        self.loss_sum += other.loss_sum;
        self.loss_count += other.loss_count;
    }

    /// Returns a percentile by the nearest-rank method.
    fn percentile(&mut self, percent: usize) -> Option<f64> {
        let rank = (self.rtts.len() * percent).div_ceil(100).checked_sub(1)?;
        Some(*self.rtts.select_nth_unstable_by(rank, f64::total_cmp).1)
    }

    fn figures(&mut self) -> DelayFigures {
        DelayFigures {
            answering: self.rtts.len() as u64,
            rtt_median_seconds: self.percentile(50),
            rtt_p99_seconds: self.percentile(99),
            loss: (self.loss_count > 0).then(|| self.loss_sum / f64::from(self.loss_count)),
        }
    }
}

/// The samples of a zone.
#[derive(Default)]
struct Zone {
    /// Present if any target measures the network, even one in maintenance.
    network: Option<Samples>,
    servers: Samples,
}

/// The samples of each selected zone, by its labels.
#[derive(Default)]
struct Zones<'a>(BTreeMap<Vec<(&'a str, &'a str)>, Zone>);

impl<'a> Zones<'a> {
    fn samples_of(
        &mut self,
        fleet: &'a Fleet,
        target: &'a Target,
        levels: &'a [String],
    ) -> &mut Samples {
        let labels = fleet.zone_of(target, levels);
        // Outside of any zone, all targets count.
        let is_server = !labels.is_empty() && fleet.class_of(target).probe.measures_server();
        let zone = self.0.entry(labels).or_default();
        if is_server { &mut zone.servers } else { zone.network.get_or_insert_default() }
    }

    fn total(self) -> Samples {
        let mut total = Samples::default();
        for zone in self.0.into_values() {
            total.merge(zone.network.unwrap_or(zone.servers));
        }
        total
    }
}

/// The targets with the highest values above 0, the highest first.
#[derive(Default)]
struct Worst(Vec<(f64, TargetIndex)>);

impl Worst {
    fn add(&mut self, index: TargetIndex, value: Option<f64>) {
        let threshold = self.0.get(LISTED - 1).map_or(0.0, |last| last.0);
        if let Some(value) = value.filter(|&value| value > threshold) {
            let place = self.0.partition_point(|other| other.0 >= value);
            self.0.insert(place, (value, index));
            self.0.truncate(LISTED);
        }
    }

    /// Describes the targets. `field` gets the ranked value, because pings go on during the pass.
    fn describe(
        &self,
        overview: &Overview<'_>,
        field: fn(&mut TargetSummary) -> &mut Option<f64>,
    ) -> Vec<TargetSummary> {
        let targets = self.0.iter().filter_map(|&(value, index)| {
            let mut target = TargetSummary::of(overview, index, SPARKLINE)?;
            *field(&mut target) = Some(value);
            Some(target)
        });
        targets.collect()
    }
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/delays", get(get_delays))
}

/// Returns the delay and loss of each group, and the slowest and lossiest targets.
async fn get_delays(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<DelayFilter>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let overview = shared.web.exporter.live.overview();
    let scan = || Representation::json(&scan(&overview, &filter)?);
    let report = shared.delays.get(&overview.fleet, filter.clone(), Instant::now(), scan)?;
    Ok(report.answer(&headers))
}

fn scan(overview: &Overview<'_>, filter: &DelayFilter) -> Result<DelayReport, Problem> {
    let fleet = &overview.fleet;
    let group = filter.group.as_deref().map(|name| find_group(fleet, name));
    let labels = filter.label.as_ref().map(Selector::read);
    let labels = labels.transpose()?;
    let matcher = TargetMatcher {
        group: group.transpose()?,
        labels: labels.as_ref(),
        ..TargetMatcher::default()
    };
    let mut targets = 0;
    let mut total = Samples::default();
    let mut groups = vec![Samples::default(); fleet.groups.len()];
    let mut slowest = Worst::default();
    let mut lossiest = Worst::default();
    let topology = &overview.own.live.incidents.settings.load_full().topology;
    let is_level =
        |level: &String| labels.as_ref().is_some_and(|matchers| matchers.uses_label(level));
    let finest = topology.iter().rposition(is_level);
    let levels = finest.filter(|_| matcher.group.is_none()).map(|finest| &topology[..=finest]);
    let mut zones = Zones::default();
    for (index, target) in fleet.iter() {
        // An error, because other clients must not get the result of half a pass.
        if threads::is_abandoned() {
            return Err(Problem::bad_request("the client has left"));
        }
        if !matcher.matches(overview, index, target) {
            continue;
        }
        targets += 1;
        let class = fleet.class_of(target);
        let zone =
            levels.filter(|_| class.pinged).map(|levels| zones.samples_of(fleet, target, levels));
        if !overview.maintenance.contains_key(&index)
            && let Some(reading) = overview.reading(index)
        {
            let rtt = measures::rtt(&reading);
            let loss = measures::loss(&reading);
            groups[class.group as usize].add(rtt, loss);
            if let Some(zone) = zone {
                zone.add(rtt, loss);
            }
            slowest.add(index, rtt);
            lossiest.add(index, loss);
        }
    }
    matcher.check()?;
    let groups = fleet.groups.iter().zip(groups);
    let groups = groups.filter(|(_, samples)| !samples.rtts.is_empty() || samples.loss_count > 0);
    let groups = groups.map(|(group, mut samples)| {
        let group = group.name.to_string();
        let figures = samples.figures();
        total.merge(samples);
        GroupDelays { group, figures }
    });
    let groups = groups.collect();
    Ok(DelayReport {
        targets,
        total: DelayFigures {
            answering: total.rtts.len() as u64,
            ..levels.map_or(total, |_| zones.total()).figures()
        },
        groups,
        slowest: slowest.describe(overview, |target| &mut target.rtt_seconds),
        lossiest: lossiest.describe(overview, |target| &mut target.loss),
        partial: overview.is_shared(),
    })
}
