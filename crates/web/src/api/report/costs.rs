//! What incidents have cost, by the same rules as the rows of the report.

use std::{collections::HashSet, ops::Range, sync::Arc};

use heartprobe_core::time_set::overlap;
use heartprobe_incidents::{Incident, IncidentKind};
use heartprobe_state::history::FleetHistory;

use super::types::{IncidentCost, TargetAvailability};

/// How many incidents a report names.
const COSTLIEST: usize = 10;

fn period(incident: &Incident) -> Range<u64> {
    incident.headline.since
        ..incident
            .recovered
            .or(incident.headline.ended)
            .unwrap_or(u64::MAX)
}

/// Returns whether an incident is of a kind that is downtime, and overlaps a window.
pub(super) fn is_outage_in(incident: &Incident, window: &Range<u64>) -> bool {
    incident.headline.kind <= IncidentKind::Service
        && !overlap(&period(incident), window).is_empty()
}

/// Returns the outages that took the most time of these targets.
pub(super) fn costliest(
    outages: &[Arc<Incident>],
    targets: &[TargetAvailability],
    history: &FleetHistory,
    now: u64,
) -> Vec<IncidentCost> {
    let down = targets
        .iter()
        .filter(|target| target.availability.down_seconds > 0.0);
    let down: HashSet<_> = down.map(|target| &target.id).collect();
    let cost = |incident: &Incident| {
        let members = incident
            .members
            .iter()
            .filter(|member| down.contains(member));
        let sum: u64 = members
            .map(|member| history.downtime(member, &period(incident), now))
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
