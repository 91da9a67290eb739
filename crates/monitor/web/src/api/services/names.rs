//! Each service on all its hosts, with a row for each name.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Query, State as Shared},
    response::Response,
};
use heartprobe_http::problem::Problem;
use heartprobe_live::service_counts::ServiceCounts;
use heartprobe_verdicts::{cause::CauseFacts, check_failure::FailedCheck, verdict::State};
use serde::{Deserialize, Serialize};

use crate::{
    WebState,
    api::{
        answer,
        parameters::{PageSize, Position},
        selection::{TextMatcher, find_group},
        targets::is_host_down,
    },
};

/// Some of the names of services. Those with the most hosts on which they are not up come first.
#[derive(Debug, Serialize, Deserialize)]
pub struct ServiceNamePage {
    /// The names.
    pub services: Vec<ServiceSummary>,
    /// How many of the selected services are in each state, on all pages.
    pub states: BTreeMap<String, u64>,
    /// Where the next page begins, for `after`; `null`: this is the last one.
    pub next: Option<String>,
}

/// The services of one name.
#[derive(Debug, Serialize, Deserialize)]
pub struct ServiceSummary {
    /// The name.
    pub service: String,
    /// How many hosts have it.
    pub hosts: u64,
    /// On how many of them it is up.
    pub up: u64,
    /// How many of the others are down themselves.
    #[serde(default)]
    pub hosts_down: u64,
    /// Why it is not up on the others, the most common reason first.
    pub reasons: Vec<ServiceReason>,
}

/// A state and a cause that a service has on some hosts.
#[derive(Debug, Serialize, Deserialize)]
pub struct ServiceReason {
    /// On how many hosts.
    pub hosts: u64,
    /// The state.
    pub state: String,
    /// Why, for people.
    pub cause: String,
    /// Why, for programs.
    pub facts: CauseFacts,
}

/// Which names are asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NameFilter {
    /// Counts only the targets of this group.
    group: Option<String>,
    /// Exactly this name.
    name: Option<String>,
    /// The names that contain this.
    text: Option<String>,
    /// At most this many.
    #[serde(default)]
    limit: PageSize,
    /// The next page: `next` of the answer before.
    #[serde(default)]
    after: Position,
}

impl ServiceSummary {
    fn new(name: &Arc<str>, counts: &ServiceCounts, hosts_down: u64) -> Self {
        let reasons = counts.not_up.iter().map(|alike| {
            let check = alike
                .failure
                .clone()
                .map(|failure| FailedCheck { service: (**name).into(), failure });
            let cause = alike.verdict.cause(|_| name.clone());
            let cause = cause.with_checks(Vec::from_iter(check));
            ServiceReason {
                hosts: alike.hosts,
                state: alike.verdict.state().name().to_owned(),
                cause: cause.to_string(),
                facts: cause.facts(),
            }
        });
        let mut reasons: Vec<_> = reasons.collect();
        reasons.sort_by_key(|reason| Reverse(reason.hosts));
        Self {
            service: name.to_string(),
            hosts: counts.hosts,
            up: counts.in_state(State::Up),
            hosts_down,
            reasons,
        }
    }
}

/// Lists the names of services, with their hosts by state.
pub(super) async fn list_names(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<NameFilter>,
) -> Result<Response, Problem> {
    let overview = shared.web.exporter.live.overview();
    let fleet = &overview.fleet;
    let group = filter.group.map(|name| find_group(fleet, &name));
    let group = group.transpose()?;
    let wanted = filter.name.as_deref();
    wanted.map(|name| super::check_name(fleet, name)).transpose()?;
    let text = filter.text.as_deref().map(TextMatcher::new).transpose()?;

    let mut total = ServiceCounts::default();
    let mut by_name = BTreeMap::<_, ServiceCounts>::new();
    for ((name, of_group), counts) in overview.services_by_name_and_failure() {
        if group.is_none_or(|group| group == of_group)
            && wanted.is_none_or(|wanted| *name == *wanted)
            && text.as_ref().is_none_or(|text| text.is_in(&name))
        {
            total.add(&counts);
            by_name.entry(name).or_default().add(&counts);
        }
    }
    let mut hosts_down = BTreeMap::<&str, u64>::new();
    for (index, service) in overview.services_other_than_up() {
        let is_wanted = |host| group.is_none_or(|group| group == fleet.class_of(host).group);
        if !overview.service_verdict(index).state().is_up()
            && is_host_down(&overview, service.target)
            && fleet.host_of(service).is_some_and(is_wanted)
        {
            *hosts_down.entry(&service.name).or_default() += 1;
        }
    }
    let summary = |&(name, counts): &(&Arc<str>, &ServiceCounts)| {
        ServiceSummary::new(name, counts, hosts_down.get(&**name).copied().unwrap_or(0))
    };
    let mut found: Vec<_> = by_name.iter().collect();
    found.sort_by_key(|(_, counts)| Reverse(counts.hosts - counts.in_state(State::Up)));
    let PageSize(limit) = filter.limit;
    let first = filter.after.0 as usize;
    let page = found.iter().skip(first).take(limit);
    let states = State::ALL.map(|state| (state.name().to_owned(), total.in_state(state)));
    Ok(answer(&ServiceNamePage {
        services: page.map(summary).collect(),
        states: states.into_iter().filter(|&(_, count)| count > 0).collect(),
        next: (first + limit < found.len()).then(|| (first + limit).to_string()),
    }))
}
