//! What a tracker leaves for the next run. It is saved on disk: add fields with a default, and
//! rename none.

mod compat;
pub mod hosts;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use self::hosts::SavedHosts;
use super::values::{Clock, Member, MemberId, OpenIncident};
use crate::{Incident, register::Register};

/// The open incidents, for the next run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedIncidents {
    open: Vec<SavedIncident>,
    /// Further open incidents, of the kinds that releases up to 0.10.0 keep apart.
    #[serde(default, skip_serializing)]
    later: Vec<SavedIncident>,
    /// See [`SavedHosts::of_unanswered`].
    #[serde(default, skip_serializing)]
    unanswered: Vec<u64>,
    #[serde(default)]
    hosts: Option<SavedHosts>,
    /// The tracker's clock at its last step, and that time in ms since the Unix epoch.
    #[serde(default)]
    pub(super) clock: Option<(Clock, u64)>,
    /// The incidents of jobs and paths, which releases up to 0.10.0 may keep apart.
    #[serde(default, skip_serializing)]
    jobs: Vec<Incident>,
    #[serde(default, skip_serializing)]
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
    /// The groups of a page for several, which releases up to 0.10.0 take out of the incident.
    #[serde(default, skip_serializing)]
    groups: BTreeSet<String>,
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
                    .collect()
            };
            SavedIncident {
                incident: Incident::clone(&open.incident),
                groups: BTreeSet::new(),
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
        Self { open: open.iter().map(save).collect(), hosts: Some(hosts), clock, ..Self::default() }
    }

    /// Adds the stored register, unless a release that does not update it has run since.
    pub fn set_register(&mut self, register: Register) {
        if let Some(hosts) = self.hosts.as_mut().filter(|hosts| hosts.has_register) {
            hosts.register = Some(register);
        }
    }

    /// Returns the open incidents, and what is known of hosts.
    pub(super) fn restore(self) -> (Vec<OpenIncident>, SavedHosts) {
        let migrated = self.jobs.into_iter().chain(self.mesh).map(compat::migrate);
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
                keys.into_iter().map(move |key| (MemberId::Key(key), member(key)))
            };
            let members = members(saved.affected, true).chain(members(saved.recovering, false));
            OpenIncident {
                is_adopted,
                services: saved.services,
                ..OpenIncident::restore(saved.incident, members.collect())
            }
        });
        let open = open.collect();
        let hosts = self.hosts.unwrap_or_else(|| SavedHosts::of_unanswered(&self.unanswered));
        (open, hosts)
    }
}
