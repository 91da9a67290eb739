//! What a tracker leaves for the next run. It is saved on disk: add fields with a default, and
//! rename none.

mod compat;
pub mod hosts;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use self::hosts::SavedHosts;
use super::values::{Check, Clock, FaultId, OpenIncident, Reading, Row, State, Subject};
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

/// An incident with the keys of its members. The rows of the `affected` ones are `Told`, and the
/// others are `Recovered`, except for those in `states`.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SavedIncident {
    incident: Incident,
    affected: Vec<u64>,
    recovering: Vec<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    well_since: BTreeMap<u64, Clock>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    services: BTreeMap<u64, Vec<String>>,
    /// Each with the key and the service of its row.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    states: Vec<(u64, Option<String>, State)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    returned: Option<Clock>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    withdrawn: BTreeSet<u64>,
    /// The groups of a page for several, which releases up to 0.10.0 take out of the incident.
    #[serde(default, skip_serializing)]
    groups: BTreeSet<String>,
}

impl SavedIncident {
    fn of(incident: Incident) -> Self {
        Self {
            incident,
            affected: Vec::new(),
            recovering: Vec::new(),
            well_since: BTreeMap::new(),
            services: BTreeMap::new(),
            states: Vec::new(),
            returned: None,
            withdrawn: BTreeSet::new(),
            groups: BTreeSet::new(),
        }
    }

    fn new(open: &OpenIncident) -> Self {
        let mut saved = Self {
            returned: open.returned,
            withdrawn: open.withdrawn.clone(),
            ..Self::of(Incident::clone(&open.incident))
        };
        let headline = open.headline();
        let mut rows = open.rows.iter().peekable();
        for member in open.members() {
            let key = member.key;
            let mut services = Vec::new();
            while let Some((id, row)) = rows.next_if(|(id, _)| id.subject == member.subject) {
                let service = id.service().map(ToString::to_string);
                services.extend(service.clone());
                let is_implied = match row.state {
                    State::Told => member.is_affected,
                    State::Recovered { .. } if row.is_hidden() => !member.is_affected,
                    State::Recovered { since } if !member.is_affected => {
                        *saved.well_since.entry(key).or_insert(since) == since
                    }
                    _ => false,
                };
                if !is_implied {
                    saved.states.push((key, service, row.state));
                }
            }
            if !services.is_empty() && services != headline.service.as_slice() {
                saved.services.insert(key, services);
            }
            if member.is_affected {
                saved.affected.push(key);
            } else {
                saved.recovering.push(key);
            }
        }
        saved
    }

    fn restore(mut self) -> OpenIncident {
        self.incident.groups.append(&mut self.groups);
        let headline = &self.incident.headline;
        let affected = self.affected.iter().map(|&key| Row::new(key));
        let recovering = self.recovering.iter().map(|&key| {
            let since = self.well_since.get(&key).copied();
            // Without a time, the recovery counts from the next reading that shows it.
            let reading = Some(if since.is_some() { Reading::Works } else { Reading::Hidden });
            Row { key, state: State::Recovered { since: since.unwrap_or_default() }, reading }
        });
        let mut rows = BTreeMap::new();
        for row in affected.chain(recovering) {
            let subject = Subject::Key(row.key);
            let services =
                self.services.get(&row.key).map_or(headline.service.as_slice(), Vec::as_slice);
            for name in services {
                rows.insert(FaultId { subject, check: Check::Service(name.as_str().into()) }, row);
            }
            if services.is_empty() || !headline.kind.is_of_services() {
                rows.insert(FaultId::of(subject), row);
            }
        }
        for (key, service, state) in self.states {
            let check = service.map_or(Check::Symptom, |name| Check::Service(name.into()));
            let id = FaultId { subject: Subject::Key(key), check };
            rows.insert(id, Row { state, ..Row::new(key) });
        }
        OpenIncident {
            returned: self.returned,
            withdrawn: self.withdrawn,
            ..OpenIncident::restore(self.incident, rows)
        }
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
        let open = open.iter().map(SavedIncident::new).collect();
        Self { open, hosts: Some(hosts), clock, ..Self::default() }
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
            OpenIncident { is_adopted, ..saved.restore() }
        });
        let open = open.collect();
        let hosts = self.hosts.unwrap_or_else(|| SavedHosts::of_unanswered(&self.unanswered));
        (open, hosts)
    }
}
