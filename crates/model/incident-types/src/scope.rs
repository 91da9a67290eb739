//! The set of hosts that explains an incident.

use std::{fmt, net::IpAddr};

use heartprobe_fleet::TargetId;
use serde::{Deserialize, Serialize};

use crate::{IncidentKind, MeshScope, Symptom};

/// What the hosts of an incident have in common. It is saved on disk, and sent to other monitors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum IncidentScope {
    /// One host.
    Target(TargetId),
    /// The hosts with one label, or two, sorted by name. `group` counts as a label.
    Labels(Vec<(String, String)>),
    /// A switch or router, and the hosts behind it.
    Parent(TargetId),
    /// The hosts in a prefix.
    Network(String),
    /// The hosts that the monitor reaches through a gateway.
    Gateway(IpAddr),
    /// All hosts.
    Fleet,
    /// Hosts that exceed the limit of open incidents.
    Other,
    /// A job: `NAME` or `HOST/NAME`, or `*/NAME` for all hosts that have it.
    Job(String),
    /// Paths between hosts.
    Mesh(MeshScope),
    /// Another cluster, by its name in the archive.
    Cluster(String),
    /// A certificate: `SUBJECT/FINGERPRINT`.
    Certificate(String),
    /// Hosts or jobs that are not watched, by the id of the cause.
    Unwatched(String),
    /// A scope that a later release has written. No incident opens with it.
    #[default]
    Unknown,
}

impl IncidentScope {
    /// Returns its paths, if the mesh has found it.
    pub const fn path(&self) -> Option<&MeshScope> {
        match self {
            Self::Mesh(scope) => Some(scope),
            _ => None,
        }
    }

    /// Returns the scope of a [`Finding`](crate::Finding) with this kind and id.
    #[doc(hidden)]
    pub const fn of_finding(kind: IncidentKind, id: String) -> Self {
        match kind {
            IncidentKind::Cluster => Self::Cluster(id),
            IncidentKind::Certificate => Self::Certificate(id),
            IncidentKind::Unwatched => Self::Unwatched(id),
            _ => Self::Job(id),
        }
    }

    /// Returns the id of its finding, if a feature has reported it.
    pub fn finding(&self) -> Option<&str> {
        match self {
            _ if self.unwatched_cause().is_some() => None,
            Self::Job(id) | Self::Cluster(id) | Self::Certificate(id) | Self::Unwatched(id) => {
                Some(id)
            }
            _ => None,
        }
    }

    /// Returns why its hosts are unwatched, if that is their symptom.
    pub fn unwatched_cause(&self) -> Option<&str> {
        let Self::Unwatched(id) = self else {
            return None;
        };
        id.split('/')
            .next()
            .filter(|cause| [Symptom::UNREACHABLE, Symptom::UNRESOLVED].contains(cause))
    }

    /// Returns whether any host can be in it.
    #[doc(hidden)]
    pub const fn is_unbounded(&self) -> bool {
        matches!(self, Self::Fleet | Self::Other | Self::Unwatched(_))
    }

    /// Returns whether it can have several incidents of one kind at a time, each with other members.
    #[doc(hidden)]
    pub fn has_waves(&self) -> bool {
        match self {
            Self::Target(_) | Self::Mesh(_) | Self::Certificate(_) => false,
            _ => self.finding().is_none_or(|id| id.starts_with("*/")),
        }
    }

    #[doc(hidden)]
    pub fn label(name: &str, value: &str) -> Self {
        Self::Labels(vec![(name.to_owned(), value.to_owned())])
    }
}

impl fmt::Display for IncidentScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Target(id) => write!(f, "target={}/{}", id.group, id.target),
            Self::Labels(labels) => f.write_str(&MeshScope::zone_text(labels)),
            Self::Mesh(scope) => scope.fmt(f),
            Self::Parent(id) => write!(f, "parent={}/{}", id.group, id.target),
            Self::Network(prefix) => write!(f, "network={prefix}"),
            Self::Gateway(address) => write!(f, "gateway={address}"),
            Self::Job(job) => write!(f, "job={job}"),
            Self::Cluster(name) => write!(f, "cluster={name}"),
            Self::Certificate(id) => write!(f, "certificate={id}"),
            Self::Unwatched(id) => write!(f, "unwatched={id}"),
            Self::Unknown => f.write_str("unknown"),
            Self::Fleet => f.write_str("fleet"),
            Self::Other => f.write_str("other"),
        }
    }
}
