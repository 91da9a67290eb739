//! The answers of the API, which the database composes.

use heartprobe_incident_types::Severity;
use heartprobe_live::incidents::report::IncidentReport;
use serde::{Deserialize, Serialize};

/// All clusters that are not retired.
#[derive(Debug, Deserialize)]
pub struct ClusterList {
    /// In the order of their names.
    pub clusters: Vec<ClusterSummary>,
}

/// A cluster as it last described itself.
#[derive(Debug, Deserialize)]
pub struct ClusterSummary {
    /// Its name in the archive.
    pub name: String,
    /// The page of its leader.
    pub url: String,
    /// Whether these figures are current.
    pub state: ClusterState,
    /// The age of its last heartbeat.
    pub age_seconds: u64,
    /// Its hosts.
    pub hosts: HostCounts,
    /// How many of its incidents have not recovered, without those about silent clusters.
    pub open_incidents: usize,
    /// The most urgent of those incidents.
    pub incidents: Vec<IncidentLine>,
}

/// How current the archive's record of a cluster is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClusterState {
    /// It writes.
    Current,
    /// It sent no heartbeat while another cluster could.
    Silent,
    /// Its heartbeat or its history is overdue. A state of a later release is read as this one.
    #[serde(other)]
    Stale,
}

/// The hosts of a cluster. Each counts once.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct HostCounts {
    /// Up or overloaded.
    pub up: u64,
    /// Critical.
    pub critical: u64,
    /// Dead, a zombie, or behind a dead parent.
    pub down: u64,
    /// Pending, or otherwise without a verdict.
    pub unknown: u64,
    /// In maintenance or silenced, whatever the state.
    pub maintenance: u64,
}

/// An incident in one line.
#[derive(Debug, Deserialize)]
pub struct IncidentLine {
    /// How urgent it is.
    pub severity: Severity,
    /// The incident in one sentence.
    pub summary: String,
    /// The highest number of hosts that were affected at once.
    pub peak: u32,
    /// When its first symptom began, as in RFC 3339.
    pub since: String,
}

/// Some incidents of all clusters: the open ones, then the last to end.
#[derive(Debug, Deserialize)]
pub struct ArchivedIncidents {
    /// The incidents.
    pub incidents: Vec<ArchivedIncident>,
    /// Where the next page begins; `None`: this is the last one.
    pub next: Option<String>,
}

/// An incident of some cluster.
#[derive(Debug, Deserialize)]
pub struct ArchivedIncident {
    /// The cluster that has opened it.
    pub cluster: String,
    /// The incident.
    #[serde(flatten)]
    pub incident: IncidentReport,
}
