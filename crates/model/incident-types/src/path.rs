//! What the mesh finds: broken paths between hosts.

use std::fmt;

use heartprobe_fleet::{Fleet, Target, TargetId};
use serde::{Deserialize, Serialize};

use crate::{IncidentKind, Measurement};

/// The labels of a zone, sorted by name. Without labels it is all other zones.
pub type ZoneLabels = Vec<(String, String)>;

/// The part of the network that an incident of the mesh blames. It is saved on disk, and sent to other monitors.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MeshScope {
    /// The paths of one host.
    Host(TargetId),
    /// The paths between two zones, or inside one if they are the same.
    Zones([ZoneLabels; 2]),
    /// The paths between all zones with this label, the coarsest of the topology.
    Backbone(String),
}

impl MeshScope {
    /// Returns a zone as a scope writes it.
    pub fn zone_text(labels: &[(String, String)]) -> String {
        let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        if labels.is_empty() { "*".to_owned() } else { labels.join(",") }
    }

    /// Returns which end of the path a host is at, 0 or 1. "All other zones" does not count as an end of an uplink.
    #[doc(hidden)]
    pub fn end_of(&self, fleet: &Fleet, target: &Target) -> Option<usize> {
        let is_in = |zone: &ZoneLabels| {
            zone.iter()
                .all(|(name, value)| fleet.label_of(target, name).unwrap_or_default() == value)
        };
        match self {
            Self::Host(id) => {
                (fleet.group_of(target).name == id.group && fleet.id_of(target) == *id).then_some(0)
            }
            Self::Zones([one, _]) if is_in(one) => Some(0),
            Self::Zones([_, other]) => (!other.is_empty() && is_in(other)).then_some(1),
            Self::Backbone(_) => Some(0),
        }
    }
}

impl fmt::Display for MeshScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host(id) => write!(f, "target={}/{}", id.group, id.target),
            Self::Zones([one, other]) => {
                write!(f, "{}<>{}", Self::zone_text(one), Self::zone_text(other))
            }
            Self::Backbone(level) => write!(f, "{level}=*<>{level}=*"),
        }
    }
}

/// A path that needs an incident.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenPath {
    /// `partition`, `loss` or `slow`.
    pub kind: IncidentKind,
    /// Where it is.
    pub scope: MeshScope,
    /// What is wrong, and in which direction.
    pub cause: String,
    /// How bad it is, unless it is cut.
    pub measurement: Option<Measurement>,
    /// When that began, ms since the Unix epoch.
    pub since: u64,
    /// The hosts at its ends that have a failing link.
    pub affected: u32,
}

/// The verdicts of the mesh at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeshFindings {
    /// The paths that are broken.
    pub broken: Vec<BrokenPath>,
    /// The paths with incidents that are measured well enough to have recovered, unless they are `broken`.
    pub measured: Vec<(IncidentKind, MeshScope)>,
}
