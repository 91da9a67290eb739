//! The monitor's report about itself: whether the other reports can be trusted.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Extension, Router,
    extract::State,
    http::StatusCode,
    response::Response,
    routing::{get, post},
};
use heartprobe_http::access::Requester;
use heartprobe_live::{exposition::Exporter, snapshot::Live};
use heartprobe_metrics::{ReadResult, Unfit};
use humantime::format_rfc3339_millis;
use serde::Serialize;

use super::answer;
use crate::{ExternalLink, WebState};

/// Lag quantiles to report.
const LAG_QUANTILES: [f64; 2] = [0.5, 0.99];

/// The monitor that answers.
#[derive(Debug, Serialize)]
struct MonitorReport {
    /// The version of heartprobe.
    version: &'static str,
    /// How long it has run, s.
    age_seconds: f64,
    /// Its name in its cluster, if it belongs to one.
    name: Option<String>,
    /// Whether it can judge its targets.
    fit: bool,
    /// Why it cannot, in the words of `heartprobe_monitor_unfit`.
    unfit_reasons: Vec<&'static str>,
    /// Whether it hears most monitors of its cluster, if it belongs to one.
    quorum: Option<bool>,
    /// The mass failures that last, in the words of the log.
    mass_failures: Vec<String>,
    /// Whether an operator holds all actions.
    actions_held: bool,
    /// How it pings, by interface.
    engines: Vec<EngineReport>,
    /// What times the replies, in words.
    timing: Option<String>,
    /// The share of its time that each prober works, of 1.
    busy: Vec<f64>,
    /// How late (s) these shares of its pings left at most, since the start.
    lag_quantiles: BTreeMap<String, f64>,
    /// How the configuration was read.
    config: ReadReport,
    /// The files, web servers and DNS names that list targets.
    sources: Vec<SourceReport>,
    /// The labels that describe failure domains, from coarse to fine.
    topology: Vec<String>,
    /// Links to other programs.
    links: Vec<ExternalLink>,
    /// The user who asks, if the monitor has users.
    user: Option<String>,
    /// Whether the client may make changes from anywhere.
    operator: bool,
    /// The fields of features, such as `mesh`.
    #[serde(flatten)]
    features: serde_json::Map<String, serde_json::Value>,
}

/// How something was read.
#[derive(Debug, Serialize)]
struct ReadReport {
    /// When it was last read well; `null`: never.
    read_at: Option<String>,
    /// The same as an age, s.
    age_seconds: Option<f64>,
    /// Why it could not be read since then. What it said before still holds.
    error: Option<String>,
}

/// A file or a web server that lists targets.
#[derive(Debug, Serialize)]
struct SourceReport {
    /// The group that its targets join.
    group: String,
    /// Its path or its URL.
    source: String,
    /// How it was read.
    #[serde(flatten)]
    read: ReadReport,
    /// How many of its targets and labels are left out because they are invalid.
    skipped_entries: usize,
    /// The place of each of the first hundred, and what is wrong with it.
    skipped_reasons: Vec<String>,
}

/// The engines of an interface, in the words of `heartprobe_engine`.
#[derive(Debug, Serialize)]
struct EngineReport {
    /// The interface.
    interface: String,
    /// What sends pings.
    transmit: &'static str,
    /// What receives pongs.
    receive: &'static str,
}

impl From<ReadResult> for ReadReport {
    fn from(result: ReadResult) -> Self {
        let age = result.at.map(|at| at.elapsed().unwrap_or_default());
        Self {
            read_at: result.at.map(|at| format_rfc3339_millis(at).to_string()),
            age_seconds: age.map(|age| age.as_secs_f64()),
            error: result.error,
        }
    }
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new()
        .route("/monitor", get(get_monitor))
        // Only the access rules answer here, so a form learns what they would say to its change.
        .route("/permission", post(StatusCode::NO_CONTENT))
}

/// Returns the mass failures that last, a sentence each.
pub(super) fn mass_failures(live: &Live) -> Vec<String> {
    let failures = live.published.mass_failures.load();
    failures.iter().map(ToString::to_string).collect()
}

/// Says what times the replies to pings. eBPF never times connections, so a fleet that has only
/// TCP, TLS and HTTP probes gets `None`.
pub(super) fn timing(exporter: &Exporter) -> Option<String> {
    let fleet = exporter.live.whole_fleet();
    let mut classes = fleet.classes.iter();
    let has_pings = classes.any(|class| class.pinged && !class.probe.is_connection());
    exporter.metrics.timing().filter(|_| has_pings)
}

/// Tells about the monitor itself.
async fn get_monitor(
    State(shared): State<Arc<WebState>>,
    Extension(requester): Extension<Requester>,
) -> Response {
    let user = match requester {
        Requester::User(name) => Some(name),
        Requester::Account { .. } | Requester::Address(_) => None,
    };
    let operator = shared.web.access.borrow().is_operator(user.as_deref());
    let exporter = &shared.web.exporter;
    let (fit, reasons) = exporter.metrics.fitness.get();
    let cluster = shared.web.cluster.as_ref().map(|reader| reader.report());
    let metrics = &exporter.metrics;
    let engines = metrics.engines();
    let lag = LAG_QUANTILES.into_iter().filter_map(|quantile| {
        let lag = metrics.pings.lag_quantile(quantile)?;
        Some((quantile.to_string(), lag))
    });
    let sources = metrics.files.all().into_iter().map(|(id, result)| {
        let (skipped_entries, skipped_reasons) = metrics.files.skipped(&id);
        let (group, file) = id;
        SourceReport {
            group,
            source: file.display().to_string(),
            read: result.into(),
            skipped_entries,
            skipped_reasons,
        }
    });
    let mut features = serde_json::Map::new();
    for extension in exporter.live.extensions.all().iter() {
        extension.add_to_monitor(&mut features);
    }
    answer(&MonitorReport {
        version: env!("CARGO_PKG_VERSION"),
        age_seconds: exporter.live.observed.probers.age().as_secs_f64(),
        fit,
        unfit_reasons: reasons.into_iter().map(Unfit::name).collect(),
        features,
        quorum: cluster.as_ref().map(|cluster| cluster.quorum),
        name: cluster.map(|cluster| cluster.monitor),
        mass_failures: mass_failures(&exporter.live),
        actions_held: exporter.live.maintenance.hold().is_held,
        engines: engines
            .iter()
            .map(|engine| EngineReport {
                interface: engine.interface.clone(),
                transmit: engine.transmit.name(),
                receive: engine.receive.name(),
            })
            .collect(),
        timing: timing(exporter),
        busy: exporter.live.observed.probers.busy().collect(),
        lag_quantiles: lag.collect(),
        config: metrics.config().into(),
        sources: sources.collect(),
        topology: exporter.live.incidents.settings.load().topology.clone(),
        links: shared.web.links.clone(),
        user,
        operator,
    })
}
