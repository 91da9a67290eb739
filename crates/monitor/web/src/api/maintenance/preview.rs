//! What a form says about a window before it adds one.

use heartprobe_fleet::TargetId;
use serde::{Deserialize, Serialize};

use super::request::MaintenanceRequest;

/// The fields of a request that decide which hosts it covers.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PreviewQuery {
    #[serde(default)]
    hosts: String,
    incident: Option<String>,
    #[serde(default)]
    until_up: bool,
}

impl From<PreviewQuery> for MaintenanceRequest {
    fn from(PreviewQuery { hosts, incident, until_up }: PreviewQuery) -> Self {
        // Every duration covers the same hosts.
        let duration = if until_up { "" } else { "1h" };
        Self { hosts, incident, until_up, r#for: duration.to_owned(), ..Self::default() }
    }
}

/// What a window would cover.
#[derive(Debug, Serialize)]
pub(super) struct MaintenancePreview {
    /// How many targets.
    pub targets: usize,
    /// The first ten of them.
    pub first: Vec<TargetId>,
    /// What may differ from what the request intends, a sentence each.
    pub notices: Vec<String>,
    /// How long an incident stays open when all its hosts are in maintenance, s.
    pub resolve_after_seconds: f64,
}
