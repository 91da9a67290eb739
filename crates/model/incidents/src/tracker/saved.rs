//! What a tracker leaves for the next run. It is saved on disk: add fields with a default, and rename none.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

use super::{
    Clock, findings,
    open::{Member, OpenIncident, Subject},
    paths,
};
use crate::{Incident, IncidentScope, Pattern, Release};

/// The open incidents, for the next run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedIncidents {
    open: Vec<SavedIncident>,
    /// The open incidents that an older release could not parse. It ignores this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    later: Vec<SavedIncident>,
    /// The keys of hosts that have never answered.
    #[serde(default)]
    unanswered: Vec<u64>,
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
}

impl SavedIncidents {
    pub(super) fn new(open: &[OpenIncident], unanswered: Vec<u64>) -> Self {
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
                affected: keys(true),
                recovering: keys(false),
            }
        };
        Self {
            open: open.iter().map(save).collect(),
            unanswered,
            ..Self::default()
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

    /// Returns the open incidents, and the keys of hosts that have never answered.
    pub(super) fn restore(self) -> (Vec<OpenIncident>, HashSet<u64>) {
        let migrated = self.jobs.into_iter().chain(self.mesh).map(migrate);
        let all = self.open.into_iter().chain(self.later).chain(migrated);
        let known = all.filter(|saved| saved.incident.headline.is_known());
        let open = known.map(|saved| {
            let members = |keys: Vec<u64>, is_affected| {
                let member = move |key| Member::new(key, Clock::ZERO, is_affected);
                keys.into_iter()
                    .map(move |key| (Subject::Key(key), member(key)))
            };
            let members = members(saved.affected, true).chain(members(saved.recovering, false));
            OpenIncident::restore(saved.incident, members.collect())
        });
        (open.collect(), self.unanswered.into_iter().collect())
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
    }
}
