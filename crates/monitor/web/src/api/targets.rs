//! The list of targets with their verdicts.

mod table;

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Router,
    extract::{Query, State as Shared},
    response::Response,
    routing::get,
};
use heartprobe_fleet::{Fleet, Probe, Target, TargetId, label_texts};
use heartprobe_http::problem::Problem;
use heartprobe_live::{
    action_reports::ActionEffect,
    overview::{Overview, SubjectReading},
    readings::{ServiceReading, TargetReading},
    snapshot::Snapshot,
    verdicts::Verdict,
};
use heartprobe_verdicts::{
    cause::{Cause, CauseFacts},
    verdict::State,
};
use probe_common::index::{ServiceIndex, TargetIndex};
use serde::{Deserialize, Serialize};

pub use super::measures::PingMark;
use super::{
    actions::effects_on,
    answer,
    csv::AnswerFormat,
    measures,
    paging::PagingReport,
    parameters::{PageSize, Position, Selector, StateList},
    selection::{Order, TargetMatcher, TextMatcher, find_group},
};
use crate::WebState;

/// Some of the targets.
#[derive(Debug, Serialize, Deserialize)]
pub struct TargetPage {
    /// Changes with the fleet: as long as it is the same as in `/api/v1/states`, positions there are those here.
    pub fleet: u64,
    /// The targets.
    pub targets: Vec<TargetSummary>,
    /// Where the next page begins, for `after`; `null`: this is the last one.
    pub next: Option<String>,
}

/// A target and its verdict.
#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the API")]
pub struct TargetSummary {
    /// Its group and its name.
    #[serde(flatten)]
    pub id: TargetId,
    /// Its other labels.
    pub labels: BTreeMap<String, String>,
    /// Its address, with the port unless it is probed by ICMP; `null` until its name is resolved.
    pub address: Option<String>,
    /// The verdict.
    #[serde(flatten)]
    pub verdict: VerdictReport,
    /// Why it is in maintenance, if it is.
    pub maintenance: Option<String>,
    /// Who added that maintenance, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_author: Option<String>,
    /// Whether it has paged, or when it will; `null` unless it is down.
    pub paging: Option<PagingReport>,
    /// The rules that act on it or are held back, and its agent's restarts during an outage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<ActionEffect>,
    /// Whether it is `unknown` behind a dead parent.
    pub behind: bool,
    /// Whether it is flapping.
    pub flapping: bool,
    /// Whether it lives, but loses too many pings.
    pub lossy: bool,
    /// The fraction of its last 60 pings that it lost while it lived; `null` if it does not answer.
    pub loss: Option<f64>,
    /// The largest IP packet that reaches it, if that is less than its `mtu`.
    pub mtu_limit: Option<u16>,
    /// Its usual round-trip time, s; `null` until that is learnt.
    pub usual_rtt_seconds: Option<f64>,
    /// Whether only other monitors observe it. This one knows their verdict, and no more.
    pub elsewhere: bool,
    /// Pings missed in a row.
    pub missed: u32,
    /// All its pings; `null` if it is not pinged.
    pub pings: Option<PingReport>,
    /// The last round-trip time, s; `null` if it does not answer.
    pub rtt_seconds: Option<f64>,
    /// The round-trip times (s) that these shares of its pings did not exceed since the start, if it has a histogram.
    pub rtt_quantiles: Option<BTreeMap<String, f64>>,
    /// The path that loses more of its pings than others, if there is one.
    pub worst_path: Option<PathReport>,
    /// The load of its CPUs, of 1, if it answers and reports that.
    pub cpu_load: Option<f64>,
    /// The used part of its memory, likewise.
    pub memory_used: Option<f64>,
    /// Its services.
    pub services: Vec<ServiceReport>,
    /// The mean absolute difference between consecutive round-trip times of its last 90 pings, s;
    /// `null` if it does not answer, or if the fleet is too large to keep them.
    pub jitter_seconds: Option<f64>,
    /// The round-trip times (s) of its last pings if requested, oldest first; `null`: missed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sparkline: Vec<Option<f64>>,
    /// What became of each of these pings, and of the unsent ones between them. Empty unless one
    /// was overdue or unsent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ping_results: Vec<PingMark>,
}

/// What became of pings.
#[derive(Debug, Serialize, Deserialize)]
pub struct PingReport {
    /// How many were sent.
    pub sent: u32,
    /// How many of these were answered.
    pub answered: u32,
    /// How many of these answers were late.
    pub late: u32,
}

/// One of several network paths to a target.
#[derive(Debug, Serialize, Deserialize)]
pub struct PathReport {
    /// The port from which pings take it.
    pub source_port: u16,
    /// The part of them that is lost, of 1.
    pub loss: f64,
}

/// A service and its verdict.
#[derive(Debug, Serialize, Deserialize)]
pub struct ServiceReport {
    /// Its name.
    pub service: String,
    /// The verdict.
    #[serde(flatten)]
    pub verdict: VerdictReport,
    /// Whether it is flapping.
    pub flapping: bool,
    /// The age of its last heartbeat, s.
    pub beat_age_seconds: Option<f64>,
    /// Why it is in maintenance, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// Who added that maintenance, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_author: Option<String>,
}

/// What a target or a service is found to be.
#[derive(Debug, Serialize, Deserialize)]
pub struct VerdictReport {
    /// The state.
    pub state: String,
    /// Since when.
    pub since: String,
    /// The same as an age, s.
    pub age_seconds: f64,
    /// Why, for people.
    pub cause: String,
    /// Why, for programs.
    pub facts: CauseFacts,
}

/// Which targets are asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TargetFilter {
    /// Of this group.
    group: Option<String>,
    /// In one of these states.
    state: Option<StateList>,
    /// With these labels: `rack=r7,dc!=ams`, also with `=~` and `!~` for regular expressions.
    label: Option<Selector>,
    /// Whose name or address contains this. `GROUP/` in front selects a group.
    text: Option<String>,
    /// With a label whose value contains this.
    label_text: Option<String>,
    /// In maintenance, or not.
    maintenance: Option<bool>,
    /// Behind a dead parent, or not.
    behind: Option<bool>,
    /// At most this many; as CSV usually all.
    limit: Option<PageSize>,
    /// As JSON or CSV.
    #[serde(default)]
    format: AnswerFormat,
    /// The next page: `next` of the answer before.
    after: Option<Position>,
    /// All but the first of them.
    #[serde(default)]
    skip: Position,
    /// Which come first; usually they are in the order of the configuration.
    order: Option<Order>,
    /// With up to this many of their last pings.
    #[serde(default)]
    sparkline: u8,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/targets", get(list_targets))
}

impl VerdictReport {
    /// `host` is its number in the whole fleet, if it is there.
    fn of_host(
        overview: &Overview<'_>,
        host: Option<TargetIndex>,
        verdict: Verdict,
        cause: &Cause,
    ) -> Self {
        let mut report = Self::new(&overview.own, verdict, cause);
        if let (Some(host), Cause::Behind(_)) = (host, cause) {
            report.cause = explain(overview, host, cause);
        }
        report
    }

    fn new(snapshot: &Snapshot<'_>, verdict: Verdict, cause: &Cause) -> Self {
        let since = snapshot.time(verdict.since());
        Self {
            state: verdict.state().name().to_owned(),
            since: humantime::format_rfc3339_millis(since).to_string(),
            age_seconds: snapshot.age(verdict.since()).as_secs_f64(),
            cause: cause.to_string(),
            facts: cause.facts(),
        }
    }
}

/// Returns the cause of a host for people. A verdict names a dead parent without its group, which
/// this adds if the name is ambiguous.
pub(super) fn explain(overview: &Overview<'_>, host: TargetIndex, cause: &Cause) -> String {
    let fleet = &overview.fleet;
    if let Cause::Behind(name) = cause
        && let Some(parent) = overview.cut_off_by(host)
        && let Some(parent) = fleet.target(parent).map(|parent| fleet.id_of(parent))
        && parent.target == *name
    {
        return Cause::Behind(fleet.shown(parent).to_string().into()).to_string();
    }
    cause.to_string()
}

/// Returns whether a host has stopped answering pings. One without pings is dead only because its
/// services are.
pub(super) fn is_host_down(overview: &Overview<'_>, host: TargetIndex) -> bool {
    let fleet = &overview.fleet;
    let is_pinged = fleet.target(host).is_some_and(|target| fleet.class_of(target).pinged);
    is_pinged && overview.verdict(host).state() == State::Dead
}

impl ServiceReport {
    fn new(snapshot: &Snapshot<'_>, reading: &ServiceReading<'_>) -> Self {
        Self {
            service: reading.service.name.to_string(),
            verdict: VerdictReport::new(snapshot, reading.verdict, &reading.cause()),
            flapping: reading.is_flapping,
            beat_age_seconds: reading.beat_age().map(|age| age.as_secs_f64()),
            maintenance: None,
            maintenance_author: None,
        }
    }

    /// Adds what its host explains: the window that covers this service, or the host's death.
    fn on_host(mut self, overview: &Overview<'_>, host: Option<TargetIndex>) -> Self {
        if self.verdict.state != State::Up.name()
            && host.is_some_and(|host| is_host_down(overview, host))
        {
            self.verdict.cause = format!("the host is down; {}", self.verdict.cause);
        }
        if let Some(window) = host.and_then(|host| overview.window_of_service(host, &self.service))
        {
            self.maintenance = Some(window.reason.clone());
            self.maintenance_author.clone_from(&window.author);
        }
        self
    }

    /// Describes the service with this number, whichever monitors observe it.
    pub(super) fn of(overview: &Overview<'_>, number: ServiceIndex) -> Option<Self> {
        let service = overview.fleet.service(number)?;
        if let Some(reading) = overview.service_reading(service) {
            return Some(
                Self::new(&overview.own, &reading).on_host(overview, Some(service.target)),
            );
        }
        let known = overview.service(number)?;
        let report = Self {
            service: service.name.to_string(),
            verdict: VerdictReport::new(&overview.own, known.verdict, &known.cause),
            flapping: known.is_flapping,
            beat_age_seconds: None,
            maintenance: None,
            maintenance_author: None,
        };
        Some(report.on_host(overview, Some(service.target)))
    }
}

impl TargetSummary {
    /// Describes the target with this number, whichever monitors observe it. Its sparkline has up
    /// to `pings` pings.
    pub(super) fn of(overview: &Overview<'_>, index: TargetIndex, pings: usize) -> Option<Self> {
        match overview.reading(index) {
            Some(reading) => {
                let (sparkline, ping_results) = measures::last_pings(&reading, pings);
                Some(Self { sparkline, ping_results, ..Self::new(overview, &reading) })
            }
            None => Some(Self::elsewhere(overview, &overview.target(index)?)),
        }
    }

    /// Describes a target that only other monitors observe.
    pub(super) fn elsewhere(overview: &Overview<'_>, known: &SubjectReading<'_>) -> Self {
        let fleet = &overview.fleet;
        let services = fleet.services_of(known.index);
        Self {
            id: fleet.id_of(known.target),
            labels: label_texts(fleet.all_labels_of(known.target)),
            address: address(fleet, known.target),
            verdict: VerdictReport::of_host(
                overview,
                Some(known.index),
                known.verdict,
                &known.cause,
            ),
            maintenance: known.maintenance.map(|window| window.reason.clone()),
            maintenance_author: known.maintenance.and_then(|window| window.author.clone()),
            behind: overview.is_behind_dead_parent(known.index),
            paging: PagingReport::of(overview, known.index),
            actions: effects_on(overview, known.index),
            flapping: known.is_flapping,
            lossy: false,
            loss: None,
            mtu_limit: None,
            usual_rtt_seconds: None,
            elsewhere: true,
            missed: 0,
            pings: None,
            rtt_seconds: None,
            jitter_seconds: None,
            sparkline: Vec::new(),
            ping_results: Vec::new(),
            rtt_quantiles: None,
            worst_path: None,
            cpu_load: None,
            memory_used: None,
            services: services
                .filter_map(|(number, _)| ServiceReport::of(overview, number))
                .collect(),
        }
    }

    pub(super) fn new(overview: &Overview<'_>, reading: &TargetReading<'_>) -> Self {
        let snapshot = &overview.own;
        let fleet = &snapshot.fleet;
        let services = reading.services();
        // Afterwards they would look like the present.
        let answers = reading.answers();
        let [cpu_load, memory_used] = reading.health().map(|share| share.filter(|_| answers));
        let pings =
            PingReport { sent: reading.pings(), answered: reading.pongs(), late: reading.late() };
        let rtt_quantiles = reading.rtt_histogram().map(|histogram| {
            let quantiles = [0.5, 0.9, 0.99].into_iter();
            let quantiles = quantiles.filter_map(|share| {
                Some((share.to_string(), histogram.quantile(share)?.as_secs_f64()))
            });
            quantiles.collect()
        });
        let worst_path = reading.worst_path().and_then(|worst| {
            Some(PathReport { source_port: reading.source_port(worst.path)?, loss: worst.loss })
        });
        Self {
            id: fleet.id_of(reading.target),
            labels: label_texts(fleet.all_labels_of(reading.target)),
            address: address(fleet, reading.target),
            verdict: VerdictReport::of_host(
                overview,
                overview.in_whole(reading.index),
                reading.verdict,
                &reading.cause(),
            ),
            maintenance: reading.maintenance().map(|window| window.reason.clone()),
            maintenance_author: reading.maintenance().and_then(|window| window.author.clone()),
            behind: overview
                .in_whole(reading.index)
                .is_some_and(|index| overview.is_behind_dead_parent(index)),
            paging: overview
                .in_whole(reading.index)
                .and_then(|index| PagingReport::of(overview, index)),
            actions: overview
                .in_whole(reading.index)
                .map_or_else(Vec::new, |index| effects_on(overview, index)),
            flapping: reading.is_flapping(),
            lossy: reading.is_lossy(),
            loss: measures::loss(reading),
            mtu_limit: reading.mtu().limit(),
            usual_rtt_seconds: reading.baseline().usual().map(|usual| usual.as_secs_f64()),
            elsewhere: false,
            missed: reading.missed(),
            pings: reading.class.pinged.then_some(pings),
            rtt_seconds: measures::rtt(reading),
            jitter_seconds: measures::jitter(reading),
            sparkline: Vec::new(),
            ping_results: Vec::new(),
            rtt_quantiles,
            worst_path,
            cpu_load,
            memory_used,
            services: services
                .map(|service| {
                    ServiceReport::new(snapshot, &service)
                        .on_host(overview, overview.in_whole(reading.index))
                })
                .collect(),
        }
    }
}

/// Returns the address of a target. ICMP has no ports: the one in its row is a placeholder.
fn address(fleet: &Fleet, target: &Target) -> Option<String> {
    let address = target.address?;
    Some(match fleet.class_of(target).probe {
        Probe::Icmp => address.ip().to_string(),
        _ => address.to_string(),
    })
}

/// Lists targets with their verdicts.
async fn list_targets(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<TargetFilter>,
) -> Result<Response, Problem> {
    if filter.format == AnswerFormat::Csv {
        return table::stream(shared.web.exporter.live.clone(), filter);
    }
    let overview = shared.web.exporter.live.overview();
    let PageSize(limit) = filter.limit.unwrap_or_default();
    let (found, next) = find(&overview, &filter, limit)?;
    let summary = |index| TargetSummary::of(&overview, index, filter.sparkline.into());
    Ok(answer(&TargetPage {
        fleet: overview.fleet.version,
        next: next.map(|next| next.to_string()),
        targets: found.into_iter().filter_map(summary).collect(),
    }))
}

/// Returns up to `limit` wanted targets, and where the next ones begin.
fn find(
    overview: &Overview<'_>,
    filter: &TargetFilter,
    limit: usize,
) -> Result<(Vec<TargetIndex>, Option<u32>), Problem> {
    let group = filter.group.as_deref();
    let group = group.map(|name| find_group(&overview.fleet, name));
    let text = filter.text.as_deref().map(TextMatcher::new);
    let labels = filter.label.as_ref().map(Selector::read);
    let labels = labels.transpose()?;
    let matcher = TargetMatcher {
        group: group.transpose()?,
        states: filter.state.as_ref(),
        labels: labels.as_ref(),
        text: text.transpose()?,
        label_text: filter.label_text.as_deref().map(TextMatcher::new).transpose()?,
        maintenance: filter.maintenance,
        behind: filter.behind,
    };
    let after = filter.after.map(|after| after.0);
    let skip = filter.skip.0 as usize;
    // In an order of its own, a page begins after so many targets; otherwise after the one with this number.
    let start = match (after, filter.order) {
        (Some(after), None) => after + 1,
        _ => 0,
    };
    let targets = matcher.candidates_from(overview, TargetIndex(start));
    let wanted = matcher.filter(overview, targets);
    let (mut found, next) = if let Some(order) = filter.order {
        let first = skip + after.unwrap_or(0) as usize;
        let found = order.arrange(overview, wanted, first..first + limit + 1);
        (found, u32::try_from(first + limit).ok())
    } else {
        let found: Vec<_> = wanted.skip(skip).take(limit + 1).collect();
        let last = found.get(limit - 1).map(|last| last.0);
        (found, last)
    };
    matcher.check()?;
    let has_more = found.len() > limit;
    found.truncate(limit);
    Ok((found, if has_more { next } else { None }))
}
