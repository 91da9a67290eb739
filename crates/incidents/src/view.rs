//! What the tracker needs to know about hosts.

use std::sync::Arc;

use heartprobe_core::{cause::Cause, fleet::Fleet};
use probe_common::index::TargetIndex;

use crate::{Domains, IncidentKind};

/// The whole fleet at one moment.
pub trait FleetView {
    /// Returns the fleet.
    fn fleet(&self) -> &Arc<Fleet>;

    /// Returns its failure domains. Asked only while a host lacks an incident, since indexing a large fleet takes time.
    fn domains(&self) -> Arc<Domains>;

    /// Returns at least all hosts that are silent or have a symptom.
    fn unwell(&self) -> Vec<TargetIndex>;

    /// Returns the condition of a host.
    fn condition(&self, host: TargetIndex) -> Condition;

    /// Returns the cause of a host's verdict.
    fn cause(&self, host: TargetIndex) -> Option<Cause>;
}

/// What a verdict means for incidents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Healthy.
    Well,
    /// It or its dead parent is in maintenance, which counts as healthy.
    Maintenance,
    /// Neither opens nor ends an incident.
    Unknown,
    /// Not dead yet. It opens no incident, but helps to find the scope of one.
    Silent,
    /// Needs an incident.
    Symptom(Symptom),
}

/// The worst that is wrong with a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Symptom {
    /// Its kind.
    pub kind: IncidentKind,
    /// The dead service, for the kind `service`.
    pub service: Option<Arc<str>>,
    /// When it began, ms since the Unix epoch.
    pub since: u64,
}
