//! Saved incidents as older releases read and write them.

use std::collections::{BTreeMap, BTreeSet};

use heartprobe_fleet::TargetId;

use super::{SavedIncident, SavedIncidents, hosts::SavedHosts};
use crate::{
    Incident, IncidentKind, IncidentScope, Pattern, Release, Severity,
    tracker::{
        life_cycle::{findings, paths},
        values::OpenIncident,
    },
};

/// Takes the groups out of a page for several. Release 0.5.0 ends that page, and must page for each
/// group instead, which it does only if the incident does not name them.
pub(super) fn without_groups(open: &OpenIncident) -> (Incident, BTreeSet<String>) {
    let mut incident = Incident::clone(&open.incident);
    let mut groups = BTreeSet::new();
    if open.has_several_groups() {
        groups.append(&mut incident.groups);
    }
    (incident, groups)
}

/// Returns the only member that release 0.4.0 gives to an incident of unwatched hosts.
pub(super) fn finding_key(incident: &Incident) -> Option<u64> {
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

impl SavedIncidents {
    /// Arranges the incidents so that `release` continues those that it knows after a rollback.
    /// The others go into the field `later`, which it ignores. Release 0.2.0 keeps the incidents of
    /// jobs and paths apart, and without members.
    pub fn for_release(mut self, release: Release) -> Self {
        for saved in std::mem::take(&mut self.open) {
            let headline = &saved.incident.headline;
            let is_kept_apart = release == Release::V0_2
                && headline.pattern == Pattern::Outage
                && !headline.scope.has_waves();
            match headline.scope {
                _ if !release.knows(headline.kind) => self.later.push(saved),
                IncidentScope::Job(_) if is_kept_apart => self.jobs.push(saved.incident),
                IncidentScope::Mesh(_) if is_kept_apart => self.mesh.push(saved.incident),
                _ => self.open.push(saved),
            }
        }
        self
    }
}

/// Gives an incident that 0.2.0 has kept apart its only member.
pub(super) fn migrate(incident: Incident) -> SavedIncident {
    let key = match &incident.headline.scope {
        IncidentScope::Job(id) => findings::key(incident.headline.kind, id),
        _ => paths::KEY,
    };
    let (affected, recovering) = [key].into_iter().partition(|_| incident.affected > 0);
    SavedIncident {
        incident,
        affected,
        recovering,
        well_since: BTreeMap::new(),
        services: BTreeMap::new(),
        groups: BTreeSet::new(),
    }
}
