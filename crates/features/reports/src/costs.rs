//! What incidents have cost, by the same rules as the rows of the report.

use std::{
    cell::LazyCell,
    collections::{HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

use heartprobe_fleet::TargetId;
use heartprobe_history::{FleetHistory, IncidentPart};
use heartprobe_incident_types::{
    Incident, IncidentKind, IncidentScope, Pattern, ServiceFault, Symptom,
};
use heartprobe_time::time_set::overlap;

use super::types::IncidentCost;

/// How many incidents a report names.
const COSTLIEST: usize = 10;

pub(super) fn period(incident: &Incident) -> Range<u64> {
    incident.headline.since..incident.until().or(incident.headline.ended).unwrap_or(u64::MAX)
}

/// Returns whether an incident is of a kind that is downtime, and overlaps a window.
pub(super) fn is_outage_in(incident: &Incident, window: &Range<u64>) -> bool {
    let is_unreachable = matches!(&incident.headline.scope, IncidentScope::Unwatched(id)
        if id.starts_with(Symptom::UNREACHABLE) || id.starts_with(Symptom::UNRESOLVED));
    (incident.headline.kind <= IncidentKind::Service || is_unreachable)
        && incident.headline.pattern != Pattern::Restarts
        && !overlap(&period(incident), window).is_empty()
}

/// Returns the services whose failure an incident reports; none if it is about whole hosts.
pub(super) fn failed_services(incident: &Incident) -> Vec<&str> {
    match incident.headline.kind {
        IncidentKind::Service => Vec::from_iter(incident.headline.service.as_deref()),
        IncidentKind::Zombie if !incident.services.contains(ServiceFault::PROBE) => {
            incident.services.iter().map(String::as_str).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the incidents that name each host.
fn by_member(outages: &[Arc<Incident>]) -> HashMap<&TargetId, Vec<&Incident>> {
    let mut found = HashMap::<_, Vec<&Incident>>::new();
    for incident in outages {
        for member in &incident.members {
            found.entry(member).or_default().push(incident);
        }
    }
    found
}

/// Returns when the next of a host's `incidents` takes over the fault of an earlier one.
fn takeover(earlier: &Incident, incidents: &[&Incident]) -> u64 {
    let services = failed_services(earlier);
    let successors = incidents.iter().filter(|next| {
        let is_same_fault =
            services.is_empty() || failed_services(next).iter().any(|name| services.contains(name));
        is_same_fault && next.headline.opened > earlier.headline.opened
    });
    successors.map(|next| next.headline.since).min().unwrap_or(u64::MAX)
}

/// Ranks outages by the downtime that they caused. Only the targets with a number in `down` count.
pub(super) fn rank<'a>(
    outages: &'a [Arc<Incident>],
    down: &HashSet<u32>,
    history: &FleetHistory,
) -> Vec<(f64, &'a Incident)> {
    let incidents_of = LazyCell::new(|| by_member(outages));
    let cost = |incident: &Incident| {
        let time = period(incident);
        let services = failed_services(incident);
        let downtime = |member: &TargetId| {
            let number = history.numbers().get(&member.group, &member.target);
            let number = number.filter(|number| down.contains(number))?;
            // A silence closes an incident, but its outage goes on.
            let latest_end = match incident.withdrawn {
                0 => time.end,
                _ => takeover(incident, &incidents_of[member]).max(time.end),
            };
            let part = IncidentPart { time: time.clone(), latest_end, services: &services };
            Some(history.downtime(number, &part))
        };
        let sum: u64 = incident.members.iter().filter_map(downtime).sum();
        // A large incident names only its first members.
        sum as f64 / 1e3
            * (f64::from(incident.peak) / incident.members.len().max(1) as f64).max(1.0)
    };
    let mut costs: Vec<_> = outages
        .iter()
        .map(|incident| (cost(incident), &**incident))
        .filter(|&(cost, _)| cost > 0.0)
        .collect();
    costs.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    costs
}

pub(super) fn costliest(ranked: &[(f64, &Incident)]) -> Vec<IncidentCost> {
    ranked
        .iter()
        .take(COSTLIEST)
        .map(|&(host_seconds, incident)| IncidentCost { host_seconds, incident: incident.into() })
        .collect()
}

/// Returns a function that counts the incidents of hosts with a value of this label. It returns
/// 0 if that is uncertain, and the report then shows no count.
pub(super) fn count_by<'a>(
    ranked: &[(f64, &'a Incident)],
    label: &str,
) -> impl Fn(&str) -> usize + use<'a> {
    let mut counts = HashMap::<&str, usize>::new();
    let mut is_certain = true;
    let mut add = |value: &'a str| *counts.entry(value).or_default() += 1;
    for &(_, incident) in ranked {
        if label == "group" {
            incident.groups.iter().map(String::as_str).for_each(&mut add);
        } else if incident.values.contains(label, "") {
            // An incident with too many values to list matches any, even the empty one.
            is_certain = false;
        } else {
            let values = incident.values.iter().filter(|&(name, _)| name == label);
            values.map(|(_, value)| value).for_each(&mut add);
        }
    }
    move |value: &str| counts.get(value).filter(|_| is_certain).map_or(0, |count| *count)
}
