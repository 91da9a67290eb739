//! What the answers about hosts, services and the fleet say of actions.

use heartprobe_live::{action_reports::ActionEffect, overview::Overview};
use probe_common::index::TargetIndex;

/// Finds the hosts that are up, but out of a load balancer, among the sorted `wanted` targets.
pub(super) fn up_but_drained(
    overview: &Overview<'_>,
    wanted: Option<&[TargetIndex]>,
) -> Vec<TargetIndex> {
    let fleet = &overview.fleet;
    let is_wanted = |index| {
        overview.verdict(index).state().is_up()
            && wanted.is_none_or(|wanted| wanted.binary_search(&index).is_ok())
    };
    let extensions = overview.own.live.extensions.all();
    let drained = extensions.iter().flat_map(|one| one.drained(fleet, &is_wanted));
    drained.collect()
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
        let since = heartprobe_time::unix_millis(overview.time(verdict.since()));
        (!verdict.state().is_up()).then_some(since)
    };
    let id = fleet.id_of(target);
    let extensions = overview.own.live.extensions.all();
    let effects = extensions.iter().flat_map(|one| one.effects_on(&id, &down_since));
    effects.collect()
}
