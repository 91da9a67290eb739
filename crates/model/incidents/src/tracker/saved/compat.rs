//! Reads the incidents that older releases have saved.

use heartprobe_fleet::TargetId;

use super::{SavedIncident, hosts::SavedHosts};
use crate::{
    Incident, IncidentKind, IncidentScope, Pattern, Severity,
    tracker::life_cycle::{findings, paths},
};

/// Returns the only member that release 0.4.0 gives to an incident of unwatched hosts. Releases up
/// to 0.10.0 save it beside the hosts.
fn finding_key(incident: &Incident) -> Option<u64> {
    match &incident.headline.scope {
        scope @ IncidentScope::Unwatched(id) if scope.unwatched_cause().is_some() => {
            Some(findings::key(IncidentKind::Unwatched, id))
        }
        _ => None,
    }
}

impl SavedIncident {
    /// Replaces that member by the hosts that the incident names. Returns whether others may lack.
    pub(super) fn replace_finding(&mut self, hosts: Option<&SavedHosts>) -> bool {
        let key = finding_key(&self.incident);
        let incident = &mut self.incident;
        self.affected.retain(|&affected| Some(affected) != key);
        if key.is_none() || !self.affected.is_empty() || !self.recovering.is_empty() {
            return false;
        }
        self.affected = incident.members.iter().map(TargetId::key).collect();
        incident.peak = self.affected.len() as u32;
        let lacks_answer =
            hosts.zip(self.affected.first()).is_some_and(|(hosts, &key)| hosts.lacks_answer(key));
        if incident.headline.severity == Severity::Warning && lacks_answer {
            incident.headline.pattern = Pattern::NeverAnswered;
        }
        true
    }
}

/// Gives an incident of the fields `jobs` and `mesh` its only member.
pub(super) fn migrate(incident: Incident) -> SavedIncident {
    let key = match &incident.headline.scope {
        IncidentScope::Job(id) => findings::key(incident.headline.kind, id),
        _ => paths::KEY,
    };
    let (affected, recovering) = [key].into_iter().partition(|_| incident.affected > 0);
    SavedIncident { affected, recovering, ..SavedIncident::of(incident) }
}
