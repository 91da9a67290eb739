//! The state of every target, arranged by the labels of `topology`.

use std::sync::{Arc, Mutex, PoisonError};

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::HeaderMap,
    response::Response,
    routing::get,
};
use heartprobe_http::problem::Problem;
use serde::{Deserialize, Serialize};

use super::{
    layout,
    states::{StatesKind, characters},
};
use crate::WebState;

/// How targets are arranged.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ZoneQuery {
    /// By the labels of `topology` down to this one; all of them if it is none of these.
    by: Option<String>,
    /// As for `/api/v1/states`.
    #[serde(default)]
    behind: bool,
}

/// The states of all targets.
#[derive(Debug, Serialize)]
struct ZoneStates {
    /// The names of the labels, from coarse to fine.
    levels: Vec<String>,
    /// Sorted by their values.
    zones: Vec<Zone>,
}

/// The targets with the same values of these labels.
#[derive(Debug, Serialize)]
struct Zone {
    /// The value of each level; empty for targets without that label.
    values: Vec<String>,
    /// A character for each target, as in `/api/v1/states`.
    states: String,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/zones", get(get_zones))
}

/// Returns the state of every target by site and rack, one character each.
async fn get_zones(
    Shared(shared): Shared<Arc<WebState>>,
    Query(query): Query<ZoneQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let live = &shared.web.exporter.live;
    let mut levels = live.incidents.settings.load().topology.clone();
    if let Some(last) = levels
        .iter()
        .position(|level| Some(level) == query.by.as_ref())
    {
        levels.truncate(last + 1);
    }
    let behind = query.behind;
    let kind = StatesKind {
        levels: Some(levels.len()),
        behind,
    };
    let states = shared.states.get(kind, || read(&shared, levels, behind))?;
    Ok(states.answer(&headers))
}

fn read(shared: &WebState, levels: Vec<String>, behind: bool) -> ZoneStates {
    let overview = shared.web.exporter.live.overview();
    let (fleet, all) = (&overview.fleet, characters(&overview, behind));
    let layouts = shared.states.zones.get(fleet, Mutex::default);
    let mut layouts = layouts.lock().unwrap_or_else(PoisonError::into_inner);
    let zones = layouts
        .entry(levels.clone())
        .or_insert_with(|| layout::by_labels(fleet, &levels));
    let zones = zones.iter().map(|(values, part)| Zone {
        values: values.clone(),
        states: part.pick(&all),
    });
    ZoneStates {
        zones: zones.collect(),
        levels,
    }
}
