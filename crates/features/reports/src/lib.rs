//! Reports of how available the fleet was, from the history of events. `docs/reference/api.md` describes them.

#![forbid(unsafe_code)]

mod costs;
mod network;
mod query;
mod rows;
mod scopes;
mod sums;
mod targets;
mod types;

use std::{path::Path, sync::Arc};

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::StatusCode,
    response::Response,
    routing::get,
};
use futures_util::{StreamExt as _, stream};
use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle};
use heartprobe_http::problem::Problem;
use heartprobe_incident_types::Incident;
use heartprobe_os::clock;
use heartprobe_web::{
    Routes, WebState,
    api::{answer, csv, csv::AnswerFormat, incidents, read_history, reading},
    page::View,
};

use self::query::ReportQuery;
pub use self::types::{
    AvailabilityReport, FleetReport, GroupAvailability, IncidentCost, NetworkReport, ScopeQuality,
    TargetAvailability, ZoneAvailability,
};

/// How many rows of CSV are sent at once.
const CSV_PART: usize = 1_000;

const VIEW: View = View {
    name: "report",
    title: "Report",
    is_optional: false,
    files: &[
        ("report.js", include_str!("page/report.js")),
        ("report-network.js", include_str!("page/report-network.js")),
        ("report-period.js", include_str!("page/report-period.js")),
    ],
};

/// The feature.
#[derive(Default)]
pub struct Reports;

impl Feature for Reports {
    fn start(
        &mut self,
        _monitor: &MonitorHandle,
        _config: &FeatureConfig,
    ) -> anyhow::Result<Routes> {
        let router = reading(Router::new().route("/api/v1/report", get(get_report)));
        Ok(Routes { router, views: vec![VIEW] })
    }
}

/// Tells how available groups and targets were.
///
/// The targets that were down for longest come first.
async fn get_report(
    Shared(shared): Shared<Arc<WebState>>,
    Query(query): Query<ReportQuery>,
) -> Result<Response, Problem> {
    let now = clock::unix_millis();
    let period = query.period(now).map_err(Problem::bad_request)?;
    let time = period.time.clone();
    let format = query.format;
    let limit = query.row_limit();
    let group = query.group.clone();
    let label = query.label.clone();
    let by = query.by.clone();
    let window = time.clone();
    let live = shared.web.exporter.live.clone();
    let found = incidents::find(&shared, Some(time.start), usize::MAX, move |incident| {
        costs::is_outage_in(incident, &window) || network::is_degradation_in(incident, &window)
    })
    .await?;
    let is_of_other_service = |incident: &Incident| {
        let failed = costs::failed_services(incident);
        let wanted = query.service.as_deref();
        wanted.is_some_and(|wanted| !failed.is_empty() && !failed.contains(&wanted))
    };
    let (outages, degradations): (Vec<_>, Vec<_>) = found
        .into_iter()
        .filter(|incident| !is_of_other_service(incident))
        .partition(|incident| costs::is_outage_in(incident, &time));
    let cluster = shared.web.cluster.as_ref();
    let monitor = cluster.map(|cluster| cluster.report().monitor);
    let make = move |folder: &Path| {
        sums::make(folder, &live, &query, &period, &outages, now, &|scopes| {
            network::make(&live, monitor.clone(), &query, scopes, &time, &degradations, now)
        })
    };
    let (mut report, targets) = read_history(&shared, make).await?;
    label.iter().try_for_each(heartprobe_web::api::selection::check_work)?;
    let hint = |is_service| {
        if is_service { "; for the availability of a service, use --service NAME" } else { "" }
    };
    if let Some(service) = report.service.as_ref().filter(|_| report.target_count == 0) {
        return Err(Problem::bad_request(format!(
            "service: none of these targets had the service {service:?} in this period"
        )));
    }
    if let Some(label) = label.filter(|_| report.target_count == 0 && group.is_none()) {
        let hint = hint(label.uses_label("service"));
        return Err(Problem::bad_request(format!(
            "label: no target had {label} in this period{hint}"
        )));
    }
    if let Some(by) = by.filter(|_| matches!(&*report.zones, [only] if only.zone.is_empty())) {
        let hint = hint(by == "service");
        return Err(Problem::bad_request(format!(
            "by: none of these targets has a label {by}{hint}"
        )));
    }
    match (group, format) {
        (Some(group), _) if report.groups.is_empty() => {
            Err(Problem(StatusCode::NOT_FOUND, format!("there is no such group as {group:?}")))
        }
        (_, AnswerFormat::Json) => {
            report.targets = targets.take(limit).collect();
            let fleet = shared.web.exporter.live.whole_fleet();
            for TargetAvailability { id, ambiguous, .. } in &mut report.targets {
                *ambiguous = fleet.is_ambiguous(&id.group, &id.target);
            }
            Ok(answer(&report))
        }
        (_, AnswerFormat::Csv) => {
            let missing = report.missing.take();
            let rows = report.csv_rows_with(targets.take(limit));
            let parts = stream::iter(rows).chunks(CSV_PART);
            Ok(csv::stream(parts.map(|rows| Ok(csv::csv(&rows))), missing.as_deref()))
        }
    }
}
