//! What the answers about hosts, services and the fleet say of actions.

use std::time::UNIX_EPOCH;

use heartprobe_fleet::ShownTarget;
use heartprobe_live::{action_reports::ActionEffect, overview::Overview};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

/// How many hosts the summary names.
const NAMED: usize = 10;

/// The hosts that are up, but out of a load balancer.
#[derive(Debug, Serialize, Deserialize)]
pub struct DrainedHosts {
    /// How many there are.
    pub count: usize,
    /// The first ten.
    pub targets: Vec<ShownTarget>,
}

impl DrainedHosts {
    /// Finds them among the `wanted` targets, which are sorted; `None` if there is none.
    pub(super) fn find(overview: &Overview<'_>, wanted: Option<&[TargetIndex]>) -> Option<Self> {
        let fleet = &overview.fleet;
        let is_wanted = |index| {
            overview.verdict(index).state().is_up()
                && wanted.is_none_or(|wanted| wanted.binary_search(&index).is_ok())
        };
        let extensions = overview.own.live.extensions.all();
        let drained = extensions.iter().flat_map(|one| one.drained(fleet, &is_wanted));
        let drained: Vec<_> = drained.collect();
        let named = drained.iter().take(NAMED);
        let named = named.filter_map(|&index| Some(fleet.id_of(fleet.target(index)?)));
        (!drained.is_empty()).then(|| Self {
            count: drained.len(),
            targets: named.map(|id| fleet.shown(id)).collect(),
        })
    }
}

/// Returns the rules in effect for a host, and its agent's restarts of services that are not up.
pub(super) fn effects_on(overview: &Overview<'_>, index: TargetIndex) -> Vec<ActionEffect> {
    let fleet = &overview.fleet;
    let Some(target) = fleet.target(index) else {
        return Vec::new();
    };
    let down_since = |name: &str| {
        let (number, _) = fleet.services_of(index).find(|(_, service)| *service.name == *name)?;
        let verdict = overview.service_verdict(number);
        let since = overview.time(verdict.since()).duration_since(UNIX_EPOCH);
        (!verdict.state().is_up()).then_some(since.ok()?.as_millis() as u64)
    };
    let id = fleet.id_of(target);
    let extensions = overview.own.live.extensions.all();
    let effects = extensions.iter().flat_map(|one| one.effects_on(&id, &down_since));
    effects.collect()
}
