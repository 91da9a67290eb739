//! What hosts in trouble have in common: the labels and networks that the search for the scopes of incidents finds.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, State as Shared},
    response::Response,
    routing::get,
};
use heartprobe_incident_types::{
    IncidentScope,
    search::{Question, search},
};
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_live::snapshot::Live;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{answer, parameters::StateList, selection::TargetMatcher};
use crate::WebState;

/// The most properties in an answer.
const LISTED: usize = 5;

/// Unrelated hosts often share a network, so fewer than this many must be half of their network.
const MIN_IN_NETWORK: u32 = 10;

/// Which targets are asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CommonFilter {
    /// In one of these states.
    state: StateList,
}

/// What they have in common.
#[derive(Debug, Serialize)]
struct CommonReport {
    /// How many targets are in these states.
    targets: u32,
    /// The labels that stand out, the one of most targets first.
    common: Vec<CommonLabel>,
}

/// A label that many of them have.
#[derive(Debug, Serialize)]
struct CommonLabel {
    /// The name of the label, or `network`.
    label: String,
    /// Its value.
    value: String,
    /// How many of them have it.
    targets: u32,
    /// How many of all targets have it.
    of: u32,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/common", get(get_common))
}

/// Returns what targets in these states have in common, apart from those in maintenance.
async fn get_common(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<CommonFilter>,
) -> Response {
    answer(&read(&shared.web.exporter.live, &filter.state))
}

fn read(live: &Live, states: &StateList) -> CommonReport {
    let overview = live.overview();
    let matcher = TargetMatcher { states: Some(states), ..TargetMatcher::default() };
    // Why those in maintenance are down is known.
    let is_wanted = |index: &TargetIndex| {
        states.contains(overview.verdict(*index).state())
            && !overview.maintenance.contains_key(index)
    };
    let candidates = matcher.candidates(&overview).map(|(index, _)| index);
    let bad: Vec<_> = candidates.filter(is_wanted).collect();
    let question = Question {
        bad: &bad,
        explained: &[],
        topology: &live.incidents.settings.load_full().topology,
        is_plain: true,
        prefers_wider: true,
        most: LISTED,
    };
    // An open page asks repeatedly, and a healthy fleet needs no index.
    let findings =
        (bad.len() > 1).then(|| search(&live.incidents.domains(&overview.fleet), &question).0);
    let common = findings.into_iter().flatten().filter_map(|finding| {
        let targets = finding.hosts.len() as u32;
        let is_many = targets >= MIN_IN_NETWORK || 2 * targets >= finding.size;
        let (label, value) = match finding.scope {
            IncidentScope::Labels(mut labels) => labels.pop()?,
            IncidentScope::Network(prefix) if is_many => ("network".to_owned(), prefix),
            _ => return None,
        };
        Some(CommonLabel { label, value, targets, of: finding.size.max(targets) })
    });
    let mut common: Vec<_> = common.take(LISTED).collect();
    sort_by_rank(&mut common, |found| -i128::from(found.targets));
    CommonReport { targets: bad.len() as u32, common }
}
