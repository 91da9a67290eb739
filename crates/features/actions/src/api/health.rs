//! Reports the health of a target as an HTTP status code.

use std::{cmp::Reverse, sync::Arc};

use axum::{
    Router,
    extract::{Path, State as Shared},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::get,
};
use heartprobe_live::{overview::Overview, snapshot::Live};
use heartprobe_web::{api::paging::PagingReport, target_path};
use probe_common::index::TargetIndex;
use serde_json::json;

use crate::api::{
    consul,
    health_status::{as_json, status},
};

/// Returns the pages that answer questions about health.
pub fn router(live: Arc<Live>) -> Router {
    Router::new()
        .route("/health/{target}", get(health_by_name))
        .route("/health/{group}/{*target}", get(health))
        .with_state(live.clone())
        .merge(consul::router(live))
}

/// Reports on the target with this name. If several groups have it, the worst state counts.
async fn health_by_name(Shared(live): Shared<Arc<Live>>, Path(name): Path<String>) -> Response {
    let overview = live.overview();
    respond(&overview, &overview.fleet.named(&name), &name)
}

async fn health(
    Shared(live): Shared<Arc<Live>>,
    Path([group, target]): Path<[String; 2]>,
) -> Response {
    let overview = live.overview();
    let found = target_path::find(&overview.fleet, &group, &target);
    respond(&overview, &found, &format!("{group}/{target}"))
}

/// Returns the response for the worst of these targets, of which there may be none.
fn respond(overview: &Overview<'_>, found: &[TargetIndex], name: &str) -> Response {
    let found = found.iter().filter_map(|&index| overview.target(index));
    let Some(reading) = found.min_by_key(|reading| Reverse(status(reading).0)) else {
        let unread = overview.fleet.unread.first().map(|list| format!("; {list}"));
        let text = format!("no such target: {name}{}\n", unread.unwrap_or_default());
        return (StatusCode::NOT_FOUND, text).into_response();
    };
    let id = overview.fleet.id_of(reading.target);
    let since = overview.time(reading.verdict.since());
    let body = json!({
        "group": id.group.to_string(),
        "target": id.target.to_string(),
        "state": reading.verdict.state().name(),
        "since": humantime::format_rfc3339_millis(since).to_string(),
        "cause": reading.cause.to_string(),
        "facts": reading.cause.facts(),
        "maintenance": reading.maintenance.map(|window| &window.reason),
        "maintenance_author": reading.maintenance.and_then(|window| window.author.as_ref()),
        "paging": PagingReport::of(overview, reading.index),
    });
    (status(&reading).0, as_json(&body)).into_response()
}

#[cfg(test)]
mod tests;
