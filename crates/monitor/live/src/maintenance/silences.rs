//! The silences of incidents. They are saved, sent to other monitors, listed and ended like
//! windows, but cover no host: only the tracker reads them.
//!
//! The entry of a silence is a list without keys, which names its incident. Any other list ends
//! with its last key.

use std::{collections::BTreeMap, sync::Arc, time::SystemTime};

use super::{HostList, Maintenance, MaintenanceWindow};

const PREFIX: &str = "incident ";

impl HostList {
    /// Returns how the hosts of an incident are called in a list of windows.
    pub fn name_of_incident(id: &str) -> String {
        format!("{PREFIX}{id}")
    }
}

impl MaintenanceWindow {
    /// Creates the entry that silences an incident.
    pub fn silence(id: String, incident: &str, reason: String, since: SystemTime) -> Self {
        let list = HostList {
            hosts: HostList::name_of_incident(incident),
            keys: Vec::new(),
            until_up: true,
            service: None,
            were_silent: false,
        };
        Self {
            id,
            labels: BTreeMap::new(),
            reason,
            since,
            until: Self::never(),
            ended: false,
            plan: None,
            list: Some(list.into()),
            author: None,
        }
    }

    /// Returns the id of the incident for which it was added.
    pub fn incident(&self) -> Option<&str> {
        self.list.as_ref()?.hosts.strip_prefix(PREFIX)
    }

    /// Returns the id of its incident, if it is a silence that holds.
    pub fn silenced_incident(&self) -> Option<&str> {
        if self.ended || !self.list.as_ref()?.keys.is_empty() {
            return None;
        }
        self.incident()
    }
}

impl Maintenance {
    /// Returns the silences that hold, the oldest first.
    pub fn silences(&self) -> Vec<Arc<MaintenanceWindow>> {
        let mut silences = self.windows().to_vec();
        silences.retain(|window| window.silenced_incident().is_some());
        silences.sort_by(|one, other| (one.since, &one.id).cmp(&(other.since, &other.id)));
        silences
    }
}
