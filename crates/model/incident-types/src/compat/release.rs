//! Incidents as other releases read and write them.
//!
//! Releases up to 0.3.0 refuse a whole message, answer or file if one kind in it is new to them.
//! They are therefore not given an incident that they would have to continue, and get it as a
//! job's incident where they only display it.

use serde::{Deserialize, Serialize};

use crate::{Headline, IncidentKind, IncidentScope};

/// A release that fails on unknown kinds. Later releases read every kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Release {
    /// 0.2.0, the first release with incidents.
    #[default]
    #[serde(rename = "0.2.0")]
    V0_2,
    /// 0.3.0.
    #[serde(rename = "0.3.0", other)]
    V0_3,
}

impl Release {
    /// Returns whether the release can parse this kind.
    pub const fn knows(self, kind: IncidentKind) -> bool {
        match kind {
            IncidentKind::Down
            | IncidentKind::Zombie
            | IncidentKind::Service
            | IncidentKind::Loss
            | IncidentKind::Mtu
            | IncidentKind::Flapping
            | IncidentKind::Slow
            | IncidentKind::Disputed
            | IncidentKind::Job
            | IncidentKind::Partition => true,
            IncidentKind::Cluster | IncidentKind::Certificate => matches!(self, Self::V0_3),
            IncidentKind::Unwatched | IncidentKind::Unknown => false,
        }
    }

    /// Returns the kind that the release is shown. `job` stands in for newer kinds, because every
    /// release prints a job's summary unchanged and counts its severity in `heartprobe status`.
    pub const fn stand_in(self, kind: IncidentKind) -> IncidentKind {
        if self.knows(kind) { kind } else { IncidentKind::Job }
    }
}

impl Headline {
    /// Returns whether this release knows the kind and the scope, and so can continue the incident.
    pub fn is_known(&self) -> bool {
        self.kind != IncidentKind::Unknown && self.scope != IncidentScope::Unknown
    }

    /// Replaces a kind that `release` cannot parse by the job `KIND: ID`.
    pub fn downgrade(&mut self, release: Release) {
        if !release.knows(self.kind) || !self.is_known() {
            let id = match &self.scope {
                IncidentScope::Unwatched(id) => id,
                scope => scope.finding().unwrap_or_default(),
            };
            self.scope = IncidentScope::Job(format!("{}: {id}", self.kind.name()));
            self.kind = IncidentKind::Job;
        }
    }
}
