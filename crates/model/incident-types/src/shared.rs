//! What a monitor tells its peers about the hosts of its outages. A scope implies the members of an
//! incident only for monitors with the same lists.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use crate::LabelValues;

/// This many hosts fit into a message, even with IPv6 addresses.
#[doc(hidden)]
pub const MAX_SHARED: usize = 600;

/// The outages as one monitor sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedOutages {
    /// By the id of the incident.
    pub members: BTreeMap<String, Arc<SharedMembers>>,
    /// The addresses of the first hosts that are down by a verdict, with or without an incident.
    pub down: BTreeSet<IpAddr>,
}

/// The members of an incident that a monitor lists itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SharedMembers {
    /// The key and the address of each affected host.
    pub affected: Vec<(u64, Option<IpAddr>)>,
    /// The keys of the hosts that have recovered.
    pub well: Vec<u64>,
    /// Whether the incident has more members than a message holds.
    pub is_truncated: bool,
    /// The groups by which rules select the incident.
    pub groups: BTreeSet<String>,
    /// The labels by which rules select it.
    pub values: LabelValues,
}
