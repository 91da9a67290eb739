//! `/api/v1/archive`: all clusters, their incidents and their availability.

mod readers;
mod report;

use std::sync::Arc;

use axum::{
    Extension, Router,
    extract::Query,
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};
use heartprobe_http::problem::Problem;
use heartprobe_incident_types::IncidentKind;
use heartprobe_os::clock;
use heartprobe_web::{
    WebState,
    api::{
        answer,
        csv::{self, AnswerFormat},
        parameters::{PageSize, Position, TimeParameter},
        reading,
    },
};
use serde::Deserialize;
use tokio::sync::watch;

pub(crate) use self::readers::Readers;
use self::report::ReportQuery;

/// `None` while there is no archive.
type CurrentReaders = watch::Receiver<Option<Arc<Readers>>>;

/// Which incidents are asked for, as for `/api/v1/incidents`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct IncidentFilter {
    since: Option<TimeParameter>,
    until: Option<TimeParameter>,
    group: Option<String>,
    #[serde(default, deserialize_with = "IncidentKind::deserialize_known")]
    kind: Option<IncidentKind>,
    #[serde(default)]
    limit: PageSize,
    #[serde(default)]
    after: Position,
}

pub(crate) fn router(readers: CurrentReaders) -> Router<Arc<WebState>> {
    let paths = Router::new()
        .route("/api/v1/archive/clusters", get(get_clusters))
        .route("/api/v1/archive/incidents", get(get_incidents))
        .route("/api/v1/archive/report", get(get_report));
    reading(paths.layer(Extension(readers)))
}

fn configured(readers: &CurrentReaders) -> Result<Arc<Readers>, Problem> {
    let none = "this monitor has no archive; add the key archive to its configuration, see docs/reference/archive.md";
    readers.borrow().clone().ok_or_else(|| Problem(StatusCode::NOT_FOUND, none.to_owned()))
}

/// Refuses what the database cannot compare.
fn check_group(group: Option<&str>) -> Result<(), Problem> {
    match group {
        Some(name) if name.contains('\0') => {
            Err(Problem::bad_request("group: expected the name of a group".to_owned()))
        }
        _ => Ok(()),
    }
}

/// Answers with the document that a statement composes.
async fn document(
    readers: &CurrentReaders,
    statement: &'static str,
    parameters: Vec<String>,
) -> Result<Response, Problem> {
    let text = configured(readers)?.ask(move |database| {
        Box::pin(async move {
            let parameters: Vec<_> = parameters.iter().map(String::as_str).collect();
            database.run(statement, &parameters).await
        })
    });
    Ok(([(header::CONTENT_TYPE, "application/json")], text.await? + "\n").into_response())
}

async fn get_clusters(Extension(readers): Extension<CurrentReaders>) -> Result<Response, Problem> {
    document(&readers, include_str!("sql/clusters.sql"), Vec::new()).await
}

async fn get_incidents(
    Extension(readers): Extension<CurrentReaders>,
    Query(filter): Query<IncidentFilter>,
) -> Result<Response, Problem> {
    check_group(filter.group.as_deref())?;
    // A time that no incident reaches, and that the database can represent.
    let never = 2 * clock::unix_millis();
    let time =
        |time: Option<TimeParameter>| time.map_or(never, |time| time.0.min(never)).to_string();
    let parameters = vec![
        time(filter.since),
        time(filter.until),
        filter.group.unwrap_or_default(),
        filter.kind.map_or("", IncidentKind::name).to_owned(),
        filter.after.0.to_string(),
        filter.limit.0.to_string(),
    ];
    document(&readers, include_str!("sql/incidents.sql"), parameters).await
}

async fn get_report(
    Extension(readers): Extension<CurrentReaders>,
    Query(query): Query<ReportQuery>,
) -> Result<Response, Problem> {
    check_group(query.group.as_deref())?;
    let period = query.period(clock::unix_millis())?;
    let format = query.format;
    let group = query.group.clone();
    let asked =
        configured(&readers)?.ask(move |database| Box::pin(report::make(database, query, period)));
    let mut report = asked.await?;
    match (group, format) {
        (Some(group), _) if report.groups.is_empty() => Err(Problem(
            StatusCode::NOT_FOUND,
            format!("no cluster had a group {group:?} in this period"),
        )),
        (_, AnswerFormat::Json) => Ok(answer(&report)),
        (_, AnswerFormat::Csv) => {
            let missing = report.missing.take();
            let text = csv::csv(&report.csv_rows().collect::<Vec<_>>());
            Ok(csv::stream(futures_util::stream::iter([Ok(text)]), missing.as_deref()))
        }
    }
}
