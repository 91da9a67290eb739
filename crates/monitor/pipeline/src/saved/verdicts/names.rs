//! Saves that a target which is down had answered under its own name. Otherwise, after a restart,
//! another host at its address would revive it.

use heartprobe_fleet::Fleet;
use heartprobe_rows::Observed;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

/// Which messages of a target have carried its name.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct MatchedName {
    /// The configured address or DNS name. If it changes, the target starts from scratch.
    endpoint: String,
    pongs: bool,
    services: Vec<String>,
}

impl MatchedName {
    /// Returns `None` if no message has carried the target's name.
    pub(super) fn of(observed: &Observed, fleet: &Fleet, index: TargetIndex) -> Option<Self> {
        let target = fleet.target(index)?;
        let pongs = observed.table.hosts()[index].has_matched();
        let services: Vec<_> = fleet
            .services_of(index)
            .filter(|&(service, _)| observed.sessions.is_named(service))
            .map(|(_, service)| service.name.to_string())
            .collect();
        (pongs || !services.is_empty()).then(|| Self {
            endpoint: target.endpoint(),
            pongs,
            services,
        })
    }

    pub(super) fn restore(&self, observed: &Observed, fleet: &Fleet, index: TargetIndex) {
        if fleet.target(index).is_none_or(|target| target.endpoint() != self.endpoint) {
            return;
        }
        observed.table.hosts()[index].set_matched(self.pongs);
        for (service, known) in fleet.services_of(index) {
            let is_named = self.services.iter().any(|name| **name == *known.name);
            observed.sessions.set_named(service, is_named);
        }
    }
}
