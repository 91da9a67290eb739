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
use heartprobe_live::overview::Overview;
use serde::{Deserialize, Serialize};

use super::{
    answer,
    heat::Heat,
    layout::{self, Part},
    parameters::Selector,
    selection::{TargetMatcher, find_group},
    states::{Alphabet, StatesKind, characters},
};
use crate::WebState;

/// How targets are arranged.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ZoneQuery {
    /// By the labels of `topology` down to this one; all of them if it is none of these.
    by: Option<String>,
    /// Only the targets of this group.
    group: Option<String>,
    /// Only the targets with these labels.
    label: Option<Selector>,
    /// As for `/api/v1/states`.
    #[serde(default)]
    behind: bool,
    /// As for `/api/v1/states`.
    #[serde(default)]
    paging: bool,
    /// As for `/api/v1/states`.
    heat: Option<Heat>,
}

/// The states of all targets.
#[derive(Debug, Serialize)]
struct ZoneStates<'a> {
    /// The names of the labels, from coarse to fine.
    levels: Vec<String>,
    /// Sorted by their values.
    zones: Vec<Zone<'a>>,
    /// As in `/api/v1/states`.
    #[serde(skip_serializing_if = "Option::is_none")]
    heat_bounds: Option<&'static [f64]>,
}

/// The targets with the same values of these labels.
#[derive(Debug, Serialize)]
struct Zone<'a> {
    /// The value of each level; empty for targets without that label.
    values: Vec<&'a str>,
    /// A character for each target, as in `/api/v1/states`.
    states: String,
    /// As in `/api/v1/states`.
    #[serde(skip_serializing_if = "Option::is_none")]
    heat: Option<String>,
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
    if let Some(last) = levels.iter().position(|level| Some(level) == query.by.as_ref()) {
        levels.truncate(last + 1);
    }
    let overview = live.overview();
    let alphabet = Alphabet { behind: query.behind, paging: query.paging, heat: query.heat };
    let labels = query.label.as_ref().map(Selector::read);
    let labels = labels.transpose()?;
    let group = query.group.map(|name| find_group(&overview.fleet, &name));
    let matcher = TargetMatcher {
        group: group.transpose()?,
        labels: labels.as_ref(),
        ..TargetMatcher::default()
    };
    let heat = || alphabet.heat.map(|heat| heat.characters(&overview, &shared.states.heat));
    if matcher.group.is_some() || matcher.labels.is_some() {
        let fleet = &overview.fleet;
        let mut wanted =
            fleet.iter().filter(|&(index, target)| matcher.matches(&overview, index, target));
        let zones = layout::by_labels(fleet, &mut wanted, &levels);
        matcher.check()?;
        return Ok(answer(&read(
            &overview,
            heat().as_deref().map(String::as_str),
            &zones,
            levels,
            alphabet,
        )));
    }
    let kind = StatesKind { levels: Some(levels.len()), alphabet };
    let states = shared.states.get(kind, || {
        let fleet = &overview.fleet;
        // Outside the lock of the layouts, which other answers need.
        let heat = heat();
        let layouts = shared.states.zones.get(fleet, Mutex::default);
        let mut layouts = layouts.lock().unwrap_or_else(PoisonError::into_inner);
        let arrange = || layout::by_labels(fleet, &mut fleet.iter(), &levels);
        let zones = layouts.entry(levels.clone()).or_insert_with(arrange);
        read(&overview, heat.as_deref().map(String::as_str), zones, levels, alphabet)
    })?;
    Ok(states.answer(&headers))
}

fn read<'a>(
    overview: &'a Overview<'_>,
    heat: Option<&str>,
    zones: &[Part],
    levels: Vec<String>,
    alphabet: Alphabet,
) -> ZoneStates<'a> {
    let all = characters(overview, alphabet);
    let zones = zones.iter().map(|part| Zone {
        values: part.values(&overview.fleet, &levels),
        states: part.pick(&all),
        heat: heat.map(|all| part.pick(all)),
    });
    ZoneStates { zones: zones.collect(), heat_bounds: alphabet.heat.map(Heat::bounds), levels }
}
