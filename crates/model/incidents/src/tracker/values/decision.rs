//! Who is notified of which hosts.

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_fleet::TargetId;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{step::Clock, topic::Topic};
use crate::{IncidentScope, Rule, Severity, search::FailedScope};

/// Who is notified of a host. Messages to others never delay the host's own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audience {
    pub severity: Severity,
    pub owner: Option<String>,
    /// Pages for unwatched hosts have a backoff of their own, which delays no dead host.
    #[serde(default)]
    pub is_unwatched: bool,
    /// The pages for each service have a backoff of their own too. This is the hash of its name,
    /// and that of an empty name for several services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<u64>,
}

/// A host that was removed while it was unannounced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemovedHost {
    pub id: TargetId,
    /// With `group`.
    pub labels: BTreeMap<String, String>,
    pub domains: Vec<IncidentScope>,
    pub audience: Audience,
    /// When it failed, ms since the Unix epoch.
    pub since: u64,
}

/// Whom a page for a whole group reaches. Without hosts, their labels can no longer tell.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recipient {
    pub owner: Option<String>,
    pub severity: Severity,
    pub labels: BTreeMap<String, String>,
}

/// A group that lacks hosts, for one of its owners.
#[derive(Clone)]
pub struct ShortGroup {
    pub key: u64,
    pub name: Arc<str>,
    pub recipient: Recipient,
    pub has_left_healthy: bool,
}

/// A decision to notify people of some hosts, or of whole groups.
#[derive(Clone)]
pub struct Decision {
    pub rule: Rule,
    pub topic: Topic,
    pub scope: IncidentScope,
    pub hosts: Vec<TargetIndex>,
    /// Hosts that the fleet no longer has, with their keys.
    pub removed: Vec<(u64, RemovedHost)>,
    pub groups: Vec<ShortGroup>,
    pub elsewhere: Option<[u32; 2]>,
    /// Its page takes no host along that has failed after this time.
    pub cutoff: Clock,
}

impl Decision {
    pub fn new(rule: Rule, topic: &Topic, scope: IncidentScope, hosts: Vec<TargetIndex>) -> Self {
        Self {
            rule,
            topic: topic.clone(),
            scope,
            hosts,
            removed: Vec::new(),
            groups: Vec::new(),
            elsewhere: None,
            cutoff: Clock::MAX,
        }
    }

    pub fn of(rule: Rule, topic: &Topic, finding: FailedScope) -> Self {
        Self {
            elsewhere: Some(finding.elsewhere),
            ..Self::new(rule, topic, finding.scope, finding.hosts)
        }
    }

    pub const fn is_single(&self) -> bool {
        matches!(self.scope, IncidentScope::Target(_))
    }
}
