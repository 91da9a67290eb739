//! Chooses the hosts for maintenance with `until_up` or `incident`.

use std::time::SystemTime;

use heartprobe_fleet::{Fleet, TargetSearch, TargetSet};
use heartprobe_live::{
    maintenance::{HostList, Hosts, MaintenanceWindow},
    snapshot::Live,
};
use probe_common::index::TargetIndex;

use super::{
    error::RequestError,
    request::{MaintenanceRequest, new_id},
};

/// Returns the windows for such a request, and a notice if some of its hosts are left out.
pub(super) fn windows(
    request: &MaintenanceRequest,
    live: &Live,
    now: SystemTime,
) -> Result<(Vec<MaintenanceWindow>, Option<String>), RequestError> {
    let until = (!request.until_up)
        .then(|| request.duration())
        .transpose()?;
    let overview = live.overview();
    let fleet = &overview.fleet;
    let (hosts, named) = match &request.incident {
        Some(id) => (format!("incident {id}"), of_incident(id, live, fleet)?),
        None => of_selector(&request.hosts, fleet)?,
    };
    // A host that is up, or is never judged, would stay silenced for ever.
    let is_wanted = |&index: &TargetIndex| {
        !request.until_up || fleet.judges(index) && !overview.is_wholly_up(index)
    };
    let wanted = named.iter().map(TargetIndex).filter(is_wanted);
    let keys: Vec<_> = wanted
        .filter_map(|index| Some(fleet.key_of(fleet.target(index)?)))
        .collect();
    if keys.is_empty() {
        return Err(RequestError::NoneDown(hosts));
    }
    let (all, left_out) = (named.len(), named.len() - keys.len() as u64);
    let notice =
        (left_out > 0).then(|| format!("left out, because not down: {left_out} of {all} hosts"));
    let list = HostList {
        hosts,
        keys,
        until_up: request.until_up,
    };
    let until = until.map(|lasts| now + lasts);
    let windows = list.into_windows(&new_id()?, &request.reason, now, until);
    Ok((windows, notice))
}

fn of_incident(id: &str, live: &Live, fleet: &Fleet) -> Result<TargetSet, RequestError> {
    let incidents = live.incidents.current();
    let incident = incidents.open.iter().find(|open| open.headline.id == id);
    let incident = incident.ok_or_else(|| RequestError::UnknownIncident(id.to_owned()))?;
    let found = incident.keys.iter().filter_map(|&key| fleet.find_key(key));
    let found: TargetSet = found.map(|index| index.0).collect();
    if found.is_empty() {
        return Err(RequestError::IncidentWithoutHosts(id.to_owned()));
    }
    Ok(found)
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
