//! Chooses the hosts that are marked as known dead, or those of an incident for a timed window.

use std::{collections::BTreeMap, time::SystemTime};

use heartprobe_fleet::{Fleet, Group, TargetSearch, TargetSet};
use heartprobe_live::{
    maintenance::{HostList, Hosts, MaintenanceWindow},
    overview::Overview,
    snapshot::Live,
};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use super::{
    error::RequestError,
    request::{MaintenanceRequest, new_id},
};

/// Returns the windows for such a request, and a notice if some of its hosts are not down.
pub(super) fn windows(
    request: &MaintenanceRequest,
    live: &Live,
    now: SystemTime,
) -> Result<(Vec<MaintenanceWindow>, Option<String>), RequestError> {
    let until = (!request.until_up).then(|| request.duration()).transpose()?;
    let overview = live.overview();
    let fleet = &overview.fleet;
    let ((hosts, named), absent) = match &request.incident {
        Some(id) => {
            let (named, absent) = of_incident(id, &overview)?;
            ((HostList::name_of_incident(id), named), absent)
        }
        None => (of_selector(&request.hosts, fleet)?, Vec::new()),
    };
    // A host that is up, or is never judged, would stay silenced for ever.
    let is_wanted = |&index: &TargetIndex| {
        !request.until_up || fleet.judges(index) && !overview.is_wholly_up(index)
    };
    let wanted: Vec<_> = named.iter().map(TargetIndex).filter(is_wanted).collect();
    if wanted.is_empty() && absent.is_empty() {
        return Err(RequestError::NoneDown(hosts));
    }
    let all = named.len();
    let left_out = named.len() - wanted.len() as u64;
    let notice = if request.until_up {
        (left_out > 0).then(|| format!("left out, because not down: {left_out} of {all} hosts"))
    } else {
        let alive = wanted.iter().filter(|&&host| overview.answers(host)).count();
        (alive > 0).then(|| {
            format!(
                "{alive} of {all} hosts are alive, and will not page if they die during this \
                 window; to silence only what is down, end it and use --until-up"
            )
        })
    };
    let mut lists = BTreeMap::from([((None, false), absent)]);
    for index in wanted {
        let key = fleet.target(index).map(|target| fleet.key_of(target));
        let services = if request.until_up { down_services(&overview, index) } else { Vec::new() };
        let whole = services.is_empty().then_some(None);
        let is_silent = request.until_up && !overview.answers(index);
        for service in services.into_iter().map(Some).chain(whole) {
            lists.entry((service, is_silent)).or_default().extend(key);
        }
    }
    let id = new_id()?;
    let until = until.map(|lasts| now + lasts);
    let parts = lists.into_iter().flat_map(|((service, were_silent), keys)| {
        HostList { hosts: hosts.clone(), keys, until_up: request.until_up, service, were_silent }
            .into_windows(&id, &request.reason, now, until)
    });
    let parts = parts
        .enumerate()
        .map(|(number, part)| MaintenanceWindow { id: format!("{id}@{number}"), ..part });
    Ok((parts.collect(), notice))
}

/// Returns the services that are not up, if their host answers.
fn down_services(overview: &Overview<'_>, host: TargetIndex) -> Vec<String> {
    let verdict = overview.verdict(host);
    let answers = verdict.state().is_up()
        || verdict.state() == State::Zombie
            && !matches!(verdict.bare_cause(), Cause::PortClosed | Cause::Failed(_));
    let down = overview
        .fleet
        .services_of(host)
        .filter(|&(service, _)| answers && !overview.service_verdict(service).state().is_up());
    down.map(|(_, service)| service.name.to_string()).collect()
}

/// Returns the listed hosts of an incident, and the keys of its removed hosts and emptied groups.
fn of_incident(id: &str, overview: &Overview<'_>) -> Result<(TargetSet, Vec<u64>), RequestError> {
    let fleet = &overview.fleet;
    let incidents = overview.own.live.incidents.current();
    let incident = incidents.open.iter().find(|open| open.headline.id == id);
    let incident = incident.ok_or_else(|| RequestError::UnknownIncident(id.to_owned()))?;
    let found = incident.keys.iter().filter_map(|&key| fleet.find_key(key));
    let found: TargetSet = found.map(|index| index.0).collect();
    let mut absent = Vec::new();
    if incident.headline.is_of_hosts() || incident.headline.short_group().is_some() {
        absent.extend(incident.keys.iter().filter(|&&key| fleet.find_key(key).is_none()));
        let groups = fleet.groups.iter().zip(overview.targets_by_state());
        for (group, counts) in groups.filter(|(group, _)| incident.groups.contains(&*group.name)) {
            let works = counts[State::Up as usize] + counts[State::Overloaded as usize] > 0;
            if !works && !absent.is_empty() {
                absent.push(Group::key(&group.name));
            }
        }
    }
    if found.is_empty() && absent.is_empty() {
        return Err(RequestError::IncidentWithoutHosts(id.to_owned()));
    }
    Ok((found, absent))
}

/// Returns a selector as `maintenance list` shows it, and its targets.
fn of_selector(text: &str, fleet: &Fleet) -> Result<(String, TargetSet), RequestError> {
    let plan = Hosts::parse(text, fleet)?.plan(None)?;
    let mut search = TargetSearch::new(fleet);
    let found = search.find(&plan.selector);
    if let Some(error) = search.errors().first() {
        return Err(RequestError::Search(error.to_string()));
    }
    if found.is_empty() {
        return Err(RequestError::NoTarget(plan.hosts));
    }
    Ok((plan.hosts, found))
}
