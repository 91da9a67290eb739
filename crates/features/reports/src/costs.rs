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
    if !incident.headline.kind.is_of_services() || incident.services.contains(ServiceFault::PROBE) {
        return Vec::new();
    }
    let services = incident.headline.service.iter().chain(&incident.services);
    services.map(String::as_str).collect()
}

/// Returns the incidents that name each host.
fn by_member<'a>(
    incidents: impl Iterator<Item = &'a Arc<Incident>>,
) -> HashMap<&'a TargetId, Vec<&'a Incident>> {
    let mut found = HashMap::<_, Vec<&Incident>>::new();
    for incident in incidents {
        for member in &incident.members {
            found.entry(member).or_default().push(incident);
        }
    }
    found
}

/// Returns whether `next` is a later incident about the fault of an `earlier` one.
fn succeeds(next: &Incident, earlier: &Incident) -> bool {
    let services = failed_services(earlier);
    let is_same_fault =
        services.is_empty() || failed_services(next).iter().any(|name| services.contains(name));
    is_same_fault && next.headline.opened > earlier.headline.opened
}

/// Returns when the next of a host's `incidents` takes over the fault of an earlier one.
fn takeover(earlier: &Incident, incidents: &[&Incident]) -> u64 {
    let successors = incidents.iter().filter(|next| succeeds(next, earlier));
    successors.map(|next| next.headline.since).min().unwrap_or(u64::MAX)
}

/// Returns the last of a host's `silenced` incidents whose fault `next` takes over.
fn predecessor<'a>(next: &Incident, silenced: &[&'a Incident]) -> Option<&'a Incident> {
    let closed = silenced.iter().filter(|earlier| {
        period(earlier).end <= next.headline.opened
            || earlier.is_muted() && earlier.successors.iter().any(|one| one.id == next.headline.id)
    });
    let same_fault = closed.filter(|earlier| succeeds(next, earlier));
    same_fault.max_by_key(|earlier| earlier.headline.opened).copied()
}

/// Ranks outages by the downtime that they caused. Only the targets with a number in `down` count.
pub(super) fn rank<'a>(
    outages: &'a [Arc<Incident>],
    down: &HashSet<u32>,
    history: &FleetHistory,
) -> Vec<(f64, &'a Incident)> {
    let incidents_of = LazyCell::new(|| by_member(outages.iter()));
    let silenced_of =
        by_member(outages.iter().filter(|incident| incident.withdrawn > 0 || incident.is_muted()));
    let part = |incident: &'a Incident, member: &TargetId| {
        let time = period(incident);
        // Marking its hosts as known dead closes an incident, but its outage goes on.
        let latest_end = match incident.withdrawn {
            0 => time.end,
            _ => takeover(incident, &incidents_of[member]).max(time.end),
        };
        IncidentPart { time, latest_end, services: failed_services(incident) }
    };
    let cost = |incident: &'a Incident| {
        let downtime = |member: &TargetId| {
            let number = history.numbers().get(&member.group, &member.target);
            let number = number.filter(|number| down.contains(number))?;
            let earlier = silenced_of.get(member).and_then(|all| predecessor(incident, all));
            let earlier = earlier.map(|earlier| part(earlier, member));
            Some(history.downtime(number, &part(incident, member), earlier.as_ref()))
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

#[cfg(test)]
mod tests {
    use heartprobe_incident_types::{Headline, Severity, Silence};

    use super::*;

    /// Returns an incident of a service, or else of hosts.
    fn incident(service: Option<&str>, [since, opened, ended]: [u64; 3]) -> Incident {
        let kind = if service.is_some() { IncidentKind::Service } else { IncidentKind::Down };
        Incident::new(Headline {
            since,
            opened,
            ended: Some(ended),
            service: service.map(Into::into),
            ..Headline::draft(kind, IncidentScope::Fleet, Severity::Critical, 0, 0)
        })
    }

    #[test]
    fn only_a_later_incident_of_the_same_fault_takes_over() {
        let app = incident(Some("app"), [10, 12, 20]);
        let cache = incident(Some("cache"), [30, 32, 40]);
        let host = incident(None, [42, 44, 46]);
        let app_again = incident(Some("app"), [50, 52, 60]);
        let app_last = incident(Some("app"), [70, 72, 80]);
        let all = [&app, &cache, &host, &app_again, &app_last];
        assert_eq!(all.map(|one| takeover(one, &all)), [50, u64::MAX, 50, 70, u64::MAX]);

        let since = |next| predecessor(next, &[&app, &app_again]).map(|one| one.headline.since);
        assert_eq!(all.map(since), [None, None, None, Some(10), Some(50)]);
    }

    #[test]
    fn successor_of_a_silenced_incident_is_not_charged_for_the_same_time() {
        let next = incident(None, [10, 50, 90]);
        let mut rack = incident(None, [10, 12, 52]);
        rack.successors.push(next.headline.reference());
        rack.silence =
            Some(Silence { author: None, reason: "x".into(), since: 20, until: Some(49) });
        assert_eq!(predecessor(&next, &[&rack]), Some(&rack));
    }

    #[test]
    fn incident_that_is_still_open_has_no_successor() {
        let rack = incident(None, [10, 12, 100]);
        let app = incident(Some("app"), [30, 32, 40]);
        assert!(predecessor(&app, &[&rack]).is_none());
    }
}
