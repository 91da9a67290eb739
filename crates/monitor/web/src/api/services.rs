//! The services of all targets, those first whose state has changed last.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, State as Shared},
    response::Response,
    routing::get,
};
use heartprobe_fleet::{Service, Target, TargetId};
use heartprobe_http::problem::Problem;
use heartprobe_live::ranking::sort_by_rank;
use serde::{Deserialize, Serialize};

use super::{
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
}

/// Which services are asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ServiceFilter {
    /// On targets of this group.
    group: Option<String>,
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
    Router::new().route("/services", get(list_services))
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
    let text = filter.text.as_deref().map(TextMatcher::new).transpose()?;
    let is_wanted = |number, service: &Service, target: &Target| {
        let state = overview.service_verdict(number).state();
        let has_text = |text: &TextMatcher| text.is_in(&service.name) || text.is_in_target(target);
        group.is_none_or(|group| group == fleet.class_of(target).group)
            && filter
                .state
                .as_ref()
                .is_none_or(|states| states.contains(state))
            && text.as_ref().is_none_or(has_text)
    };
    let found = fleet.services().filter_map(|(number, service)| {
        let target = fleet.host_of(service)?;
        is_wanted(number, service, target).then_some((number, target))
    });
    let mut found: Vec<_> = found.collect();
    sort_by_rank(&mut found, |&(number, _)| {
        -i128::from(overview.service_verdict(number).since().0)
    });
    let (PageSize(limit), first) = (filter.limit, filter.after.0 as usize);
    let page = found.iter().skip(first).take(limit);
    let services = page.filter_map(|&(number, target)| {
        Some(HostedService {
            id: fleet.id_of(target),
            report: ServiceReport::of(&overview, number)?,
        })
    });
    Ok(answer(&ServicePage {
        services: services.collect(),
        next: (first + limit < found.len()).then(|| (first + limit).to_string()),
    }))
}
