//! What a tracker leaves for the next run. It is saved on disk: add fields with a default, and
//! rename none.

pub mod hosts;

use std::collections::{BTreeMap, BTreeSet};

use heartprobe_fleet::TargetId;
use serde::{Deserialize, Serialize};

use self::hosts::SavedHosts;
use super::{
    life_cycle::{findings, paths},
    values::{Clock, Member, MemberId, OpenIncident},
};
use crate::{
    Incident, IncidentKind, IncidentScope, Pattern, Release, Severity, register::Register,
};

/// The open incidents, for the next run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedIncidents {
    open: Vec<SavedIncident>,
    /// The open incidents that an older release could not parse. It ignores this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    later: Vec<SavedIncident>,
    /// The keys of hosts that have never answered, for release 0.3.0.
    #[serde(default)]
    unanswered: Vec<u64>,
    #[serde(default)]
    hosts: Option<SavedHosts>,
    /// The tracker's clock at its last step, and that time in ms since the Unix epoch.
    #[serde(default)]
    pub(super) clock: Option<(Clock, u64)>,
    /// Release 0.2.0 keeps the incidents of jobs and paths apart, and without members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    jobs: Vec<Incident>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    mesh: Vec<Incident>,
}

/// An incident with the keys of its members.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedIncident {
    incident: Incident,
    affected: Vec<u64>,
    recovering: Vec<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    well_since: BTreeMap<u64, Clock>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    services: BTreeMap<u64, Vec<String>>,
    /// The groups of a page for several. Release 0.5.0 ends that page, and must page for each
    /// group instead, which it does only if the incident does not name them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    groups: BTreeSet<String>,
}

/// Returns the only member that release 0.4.0 gives to an incident of unwatched hosts.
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
    fn replace_finding(&mut self, hosts: Option<&SavedHosts>) -> bool {
        let (key, incident) = (finding_key(&self.incident), &mut self.incident);
        self.affected.retain(|&affected| Some(affected) != key);
        if key.is_none() || !self.affected.is_empty() || !self.recovering.is_empty() {
            return false;
        }
        self.affected = incident.members.iter().map(TargetId::key).collect();
        incident.peak = self.affected.len() as u32;
        let lacks_answer = hosts
            .zip(self.affected.first())
            .is_some_and(|(hosts, &key)| hosts.lacks_answer(key));
        if incident.headline.severity == Severity::Warning && lacks_answer {
            incident.headline.pattern = Pattern::NeverAnswered;
        }
        true
    }
}

impl SavedIncidents {
    /// What a reader must accept, even if the largest fleet is down as a whole.
    pub const MAX_JSON_BYTES: u64 = 1 << 30;

    pub(super) fn new(
        open: &[OpenIncident],
        hosts: SavedHosts,
        clock: Option<(Clock, u64)>,
    ) -> Self {
        let save = |open: &OpenIncident| {
            let keys = |is_affected: bool| {
                let members = open.members.values();
                members
                    .filter(|member| member.is_affected == is_affected)
                    .map(|member| member.key)
                    .chain(finding_key(&open.incident).filter(|_| is_affected))
                    .collect()
            };
            let (mut incident, mut groups) = (Incident::clone(&open.incident), BTreeSet::new());
            if open.has_several_groups() {
                groups.append(&mut incident.groups);
            }
            SavedIncident {
                incident,
                groups,
                affected: keys(true),
                recovering: keys(false),
                services: open.services.clone(),
                well_since: open
                    .members
                    .values()
                    .filter_map(|member| Some((member.key, member.well_since?)))
                    .collect(),
            }
        };
        Self {
            open: open.iter().map(save).collect(),
            unanswered: hosts.unanswered(),
            hosts: Some(hosts),
            clock,
            ..Self::default()
        }
    }

    /// Adds the stored register, unless a release that does not update it has run since.
    pub fn set_register(&mut self, register: Register) {
        if let Some(hosts) = self.hosts.as_mut().filter(|hosts| hosts.has_register) {
            hosts.register = Some(register);
        }
    }

    /// Arranges the incidents so that `release` continues those that it knows after a rollback.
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

    /// Returns the open incidents, and what is known of hosts.
    pub(super) fn restore(self) -> (Vec<OpenIncident>, SavedHosts) {
        let migrated = self.jobs.into_iter().chain(self.mesh).map(migrate);
        let all = self.open.into_iter().chain(self.later).chain(migrated);
        let known = all.filter(|saved| saved.incident.headline.is_known());
        let open = known.map(|mut saved| {
            let is_adopted = saved.replace_finding(self.hosts.as_ref());
            saved.incident.groups.append(&mut saved.groups);
            let well_since = &saved.well_since;
            let members = |keys: Vec<u64>, is_affected| {
                let member = move |key| Member {
                    well_since: well_since.get(&key).copied(),
                    ..Member::new(key, is_affected)
                };
                keys.into_iter()
                    .map(move |key| (MemberId::Key(key), member(key)))
            };
            let members = members(saved.affected, true).chain(members(saved.recovering, false));
            OpenIncident {
                is_adopted,
                services: saved.services,
                ..OpenIncident::restore(saved.incident, members.collect())
            }
        });
        let open = open.collect();
        let hosts = self
            .hosts
            .unwrap_or_else(|| SavedHosts::of_unanswered(&self.unanswered));
        (open, hosts)
    }
}

fn migrate(incident: Incident) -> SavedIncident {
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
