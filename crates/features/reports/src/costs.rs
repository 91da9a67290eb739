//! What incidents have cost, by the same rules as the rows of the report.

use std::{collections::HashSet, ops::Range, sync::Arc};

use heartprobe_history::FleetHistory;
use heartprobe_incident_types::{Incident, IncidentKind, IncidentScope, Pattern, Symptom};
use heartprobe_time::time_set::overlap;

use super::types::IncidentCost;

/// How many incidents a report names.
const COSTLIEST: usize = 10;

pub(super) fn period(incident: &Incident) -> Range<u64> {
    incident.headline.since
        ..incident
            .until()
            .or(incident.headline.ended)
            .unwrap_or(u64::MAX)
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
pub(super) fn costliest(
    outages: &[Arc<Incident>],
    down: &HashSet<u32>,
    history: &FleetHistory,
) -> Vec<IncidentCost> {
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
        .map(|incident| (cost(incident), incident))
        .filter(|&(cost, _)| cost > 0.0)
        .collect();
    costs.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    costs
        .into_iter()
        .take(COSTLIEST)
        .map(|(host_seconds, incident)| IncidentCost {
            host_seconds,
            incident: (&**incident).into(),
        })
        .collect()
}
