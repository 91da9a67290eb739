//! Chooses the hosts for maintenance with `until_up` or `incident`.

use std::time::SystemTime;

use heartprobe_fleet::{Fleet, TargetSearch, TargetSet};
use heartprobe_live::{
    maintenance::{HostList, Hosts, MaintenanceWindow},
    snapshot::Live,
};
use probe_common::index::TargetIndex;

use super::request::{MaintenanceRequest, new_id};

/// Returns the windows for such a request, and a notice if some of its hosts are left out.
pub(super) fn windows(
    request: &MaintenanceRequest,
    live: &Live,
    now: SystemTime,
) -> Result<(Vec<MaintenanceWindow>, Option<String>), String> {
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
        return Err(format!(
            "no host of {hosts} is down, and --until-up is for hosts that are down already; before work on a host, use --for"
        ));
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

fn of_incident(id: &str, live: &Live, fleet: &Fleet) -> Result<TargetSet, String> {
    let incidents = live.incidents.current();
    let incident = incidents.open.iter().find(|open| open.headline.id == id);
    let incident = incident.ok_or_else(|| {
        format!("there is no open incident {id:?}; for their ids, run: heartprobe incidents")
    })?;
    let found = incident.keys.iter().filter_map(|&key| fleet.find_key(key));
    let found: TargetSet = found.map(|index| index.0).collect();
    if found.is_empty() {
        return Err(format!(
            "incident {id} has no hosts; name the hosts by a selector instead"
        ));
    }
    Ok(found)
}

/// Returns a selector as `maintenance list` shows it, and its targets.
fn of_selector(text: &str, fleet: &Fleet) -> Result<(String, TargetSet), String> {
    let plan = Hosts::parse(text, fleet)?.plan(None)?;
    let mut search = TargetSearch::new(fleet);
    let found = search.find(&plan.selector);
    if let Some(error) = search.errors().first() {
        return Err(format!("hosts: {error}"));
    }
    if found.is_empty() {
        return Err(super::no_target(&plan.hosts));
    }
    Ok((plan.hosts, found))
}
