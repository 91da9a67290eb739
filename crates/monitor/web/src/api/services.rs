//! The services of all targets, those first whose state has changed last.

pub mod names;

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::StatusCode,
    response::Response,
    routing::get,
};
use heartprobe_fleet::{Fleet, Service, Target, TargetId};
use heartprobe_http::problem::Problem;
use heartprobe_live::{action_reports::ActionEffect, ranking::FirstByRank};
use probe_common::index::ServiceIndex;
use serde::{Deserialize, Serialize};

use super::{
    actions::effects_on,
    answer,
    parameters::{PageSize, Position, StateList},
    selection::{TextMatcher, find_group},
    targets::ServiceReport,
};
use crate::WebState;

/// Some of the services.
#[derive(Debug, Serialize, Deserialize)]
pub struct ServicePage {
    /// The services.
    pub services: Vec<HostedService>,
    /// Where the next page begins, for `after`; `null`: this is the last one.
    pub next: Option<String>,
}

/// A service and its target.
#[derive(Debug, Serialize, Deserialize)]
pub struct HostedService {
    /// The target.
    #[serde(flatten)]
    pub id: TargetId,
    /// The service.
    #[serde(flatten)]
    pub report: ServiceReport,
    /// The rules in effect for the service or its whole host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<ActionEffect>,
}

/// Which services are asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ServiceFilter {
    /// On targets of this group.
    group: Option<String>,
    /// With exactly this name. Those that are not up then come first.
    name: Option<String>,
    /// In one of these states.
    state: Option<StateList>,
    /// Whose name, or that of the target, contains this.
    text: Option<String>,
    /// At most this many.
    #[serde(default)]
    limit: PageSize,
    /// The next page: `next` of the answer before.
    #[serde(default)]
    after: Position,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new()
        .route("/services", get(list_services))
        .route("/services/names", get(names::list_names))
}

/// Refuses a name that no service has.
fn check_name(fleet: &Fleet, name: &str) -> Result<(), Problem> {
    if fleet.services().any(|(_, service)| *service.name == *name) {
        return Ok(());
    }
    Err(Problem(StatusCode::NOT_FOUND, format!("there is no service {name:?}")))
}

/// Lists services with their verdicts.
async fn list_services(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<ServiceFilter>,
) -> Result<Response, Problem> {
    let overview = shared.web.exporter.live.overview();
    let fleet = &overview.fleet;
    let group = filter.group.map(|name| find_group(fleet, &name));
    let group = group.transpose()?;
    let name = filter.name.as_deref();
    name.map(|name| check_name(fleet, name)).transpose()?;
    let text = filter.text.as_deref().map(TextMatcher::new).transpose()?;
    let is_wanted = |service: &Service, target: &Target| {
        let has_text = |text: &TextMatcher| text.is_in(&service.name) || text.is_in_target(target);
        name.is_none_or(|name| *service.name == *name)
            && group.is_none_or(|group| group == fleet.class_of(target).group)
            && text.as_ref().is_none_or(has_text)
    };
    let PageSize(limit) = filter.limit;
    let first = filter.after.0 as usize;
    let mut found = FirstByRank::new(first + limit + 1);
    for number in (0..fleet.services.len() as u32).map(ServiceIndex) {
        let verdict = overview.service_verdict(number);
        let is_last = name.is_some() && verdict.state().is_up();
        let rank = (i128::from(is_last) << 64) - i128::from(verdict.since().0);
        // The verdict alone rules out most services, without a look at their hosts.
        if found.admits(rank)
            && filter.state.as_ref().is_none_or(|states| states.contains(verdict.state()))
            && let Some(service) = fleet.service(number)
            && fleet.host_of(service).is_some_and(|target| is_wanted(service, target))
        {
            found.push(rank, number.0);
        }
    }
    let found = found.into_indexes();
    let page = found.iter().skip(first).take(limit).copied().map(ServiceIndex);
    let services = page.filter_map(|number| {
        let target = fleet.host_of(fleet.service(number)?)?;
        let id = fleet.id_of(target);
        let report = ServiceReport::of(&overview, number)?;
        let mut actions = effects_on(&overview, fleet.find(&id)?);
        actions.retain(|effect| effect.service.as_ref().is_none_or(|name| *name == report.service));
        Some(HostedService { id, report, actions })
    });
    Ok(answer(&ServicePage {
        services: services.collect(),
        next: (first + limit < found.len()).then(|| (first + limit).to_string()),
    }))
}
