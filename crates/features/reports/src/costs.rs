//! What incidents have cost, by the same rules as the rows of the report.

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

use heartprobe_history::FleetHistory;
use heartprobe_incident_types::{Incident, IncidentKind, IncidentScope, Pattern, Symptom};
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

/// Ranks outages by the downtime that they caused. Only the targets with a number in `down` count.
pub(super) fn rank<'a>(
    outages: &'a [Arc<Incident>],
    down: &HashSet<u32>,
    history: &FleetHistory,
) -> Vec<(f64, &'a Incident)> {
    let cost = |incident: &Incident| {
        let members = incident.members.iter();
        let sum: u64 = members
            .filter_map(|member| history.numbers().get(&member.group, &member.target))
            .filter(|number| down.contains(number))
            .map(|number| history.downtime(number, &period(incident)))
            .sum();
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
