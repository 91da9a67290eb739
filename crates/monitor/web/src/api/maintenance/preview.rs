//! What a form says about a window before it adds one.

use heartprobe_fleet::{Fleet, ParentState, TargetId, TargetSet};
use heartprobe_live::action_reports::MaintenanceRule;
use probe_common::index::{ClassIndex, TargetIndex};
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
    /// How many other targets are covered while these cut them off.
    pub behind: usize,
    /// The first ten targets.
    pub first: Vec<TargetId>,
    /// For a request that selects no targets: what it covers instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub covers: Option<String>,
    /// What may differ from what the request intends, a sentence each.
    pub notices: Vec<String>,
    /// The rules that would act on the targets because they are in maintenance.
    pub rules: Vec<MaintenanceRule>,
    /// How long an incident stays open when all its hosts are in maintenance, s.
    pub resolve_after_seconds: f64,
}

/// Counts the other hosts that are cut off when all these targets are down.
pub(super) fn count_behind(targets: &TargetSet, fleet: &Fleet) -> usize {
    let targets: Vec<_> = targets.iter().map(TargetIndex).collect();
    let is_target = |index| targets.binary_search(&index).is_ok();
    let state = |parent| {
        if is_target(parent) { ParentState::Down } else { ParentState::Unknown }
    };
    let classes = (0..fleet.classes.len()).map(|class| ClassIndex(class as u16));
    let is_cut_off: Vec<_> =
        classes.map(|class| fleet.cut_off_by(class, &state).is_some()).collect();
    let behind = fleet.iter().filter(|(_, target)| is_cut_off[target.class.get()]);
    behind.filter(|&(index, _)| !is_target(index)).count()
}
