//! What the tracker needs to know about hosts.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_verdicts::cause::Cause;
use probe_common::index::TargetIndex;

use crate::{Domains, IncidentKind, Measurement, MeshFindings, Severity};

/// The whole fleet at one moment.
pub trait FleetView {
    /// Returns the fleet.
    fn fleet(&self) -> &Arc<Fleet>;

    /// Returns its failure domains. Asked only while a host lacks an incident, since indexing a large fleet takes time.
    fn domains(&self) -> Arc<Domains>;

    /// Returns at least all hosts that are silent, have a symptom or are in maintenance.
    fn unwell(&self) -> Vec<TargetIndex>;

    /// Returns the hosts whose condition may have changed since the last step; `None`: any may have.
    fn changed(&self) -> Option<Vec<TargetIndex>> {
        None
    }

    /// Returns the hosts that the monitor's last run did not have; `None` if that is not known.
    fn new_hosts(&self) -> Option<Vec<TargetIndex>> {
        None
    }

    /// Returns whether a new host that counts as well has answered. In a cluster it counts as well until the others know it.
    fn has_answered(&self, _host: TargetIndex) -> bool {
        true
    }

    /// Returns whether a host is known to have answered since it was listed, whatever its condition.
    fn has_ever_answered(&self, _host: TargetIndex) -> bool {
        false
    }

    /// Returns whether another monitor says that a host has not paged yet.
    fn is_unannounced_elsewhere(&self, _host: TargetIndex) -> bool {
        false
    }

    /// Returns the names of the monitors that miss a disputed host.
    fn missed_by(&self, _host: TargetIndex) -> Option<Arc<str>> {
        None
    }

    /// Returns the hosts of each scope that loses pings, in ascending order.
    fn lossy_scopes(&self) -> &[Vec<TargetIndex>] {
        &[]
    }

    /// Returns the condition of a host.
    fn condition(&self, host: TargetIndex) -> HostCondition;

    /// Returns for how long a host has been [`HostCondition::Silent`] at the time of the step.
    fn silent_for(&self, _host: TargetIndex) -> Duration {
        Duration::ZERO
    }

    /// Returns the cause of a host's verdict.
    fn cause(&self, host: TargetIndex) -> Option<Cause>;

    /// Returns how much these hosts suffer from a symptom, if it has a measure and they show it.
    fn measure(&self, kind: IncidentKind, hosts: &[TargetIndex]) -> Option<Measurement>;

    /// Returns the faults that features report. The tracker passes on whether a host has ever
    /// answered, because only it follows hosts through new names and restarts.
    fn findings(&self, _has_answered: &dyn Fn(TargetIndex) -> bool) -> Vec<Finding> {
        Vec::new()
    }

    /// Returns what the mesh has found; `None` if the mesh is off.
    fn mesh(&self) -> Option<Arc<MeshFindings>> {
        None
    }
}

/// What a verdict means for incidents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostCondition {
    /// Healthy.
    Well,
    /// It or its dead parent is in maintenance, which counts as healthy.
    Maintenance,
    /// Neither opens nor ends an incident.
    Unknown,
    /// Not dead yet. It opens no incident, but helps to find the scope of one.
    Silent,
    /// Has a symptom that is too recent to open an incident, but helps to find a scope. For other kinds it counts as healthy.
    Suspect(IncidentKind),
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

/// A fault that a feature reports, such as a failed job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The kind of its incident.
    pub kind: IncidentKind,
    /// `NAME` or `HOST/NAME`.
    pub id: String,
    /// Its name without the host.
    pub name: String,
    /// How many hosts could have a fault of this name.
    pub hosts: u32,
    /// What is wrong, as a verb: `failed`.
    pub fault: &'static str,
    /// What is wrong, in a sentence that names the subject.
    pub summary: String,
    /// When that began, ms since the Unix epoch.
    pub since: u64,
    /// How urgent it is.
    pub severity: Severity,
    /// Its labels and those of its host, `group` among them.
    pub labels: BTreeMap<String, String>,
    /// The targets that share this one fault, such as a certificate; empty if it is not about targets.
    pub targets: Vec<TargetIndex>,
    /// Whether its host is down or in maintenance. Then no incident opens, but an open one stays.
    pub is_explained: bool,
}
