//! The groups, one by one.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use axum::{Router, extract::State as Shared, response::Response, routing::get};
use heartprobe_fleet::label_texts;
use serde::{Deserialize, Serialize};

use super::{
    answer,
    summary::{GroupSummary, summarize},
};
use crate::WebState;

/// All groups.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupList {
    /// In the order of the configuration.
    pub groups: Vec<GroupReport>,
}

/// A group.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupReport {
    /// Its targets and services in numbers.
    #[serde(flatten)]
    pub summary: GroupSummary,
    /// The labels of its targets.
    pub labels: BTreeMap<String, String>,
    /// How many pings of this monitor were missed by targets that were not dead.
    pub pings_missed: u64,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/groups", get(list_groups))
}

/// Lists the groups with their labels and numbers.
async fn list_groups(Shared(shared): Shared<Arc<WebState>>) -> Response {
    let exporter = &shared.web.exporter;
    let overview = exporter.live.overview();
    let counters = exporter.metrics.group_counters();
    let groups = summarize(&overview, None).into_iter();
    // Where monitors share the fleet, this one has numbers of its own for the groups.
    let missed = counters.iter().filter(|group| !group.gone);
    let missed: HashMap<_, _> = missed.map(|group| (&*group.name, group.missed())).collect();
    let groups = groups.map(|(number, summary)| GroupReport {
        pings_missed: missed.get(&*summary.group).copied().unwrap_or(0),
        summary,
        labels: label_texts(overview.fleet.groups[number].labels.iter()),
    });
    answer(&GroupList { groups: groups.collect() })
}
