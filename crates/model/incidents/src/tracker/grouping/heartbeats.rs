//! Hosts that answer pings, while no heartbeat of their agents arrives. A firewall causes that for
//! all their services at once, so hosts without an agent say nothing about its scope.

use heartprobe_verdicts::host::AGENT;
use probe_common::index::TargetIndex;

use crate::{
    IncidentScope,
    search::FailedScope,
    tracker::{
        clocks::host::HostState,
        due::{census::tally::is_emergency, facts::Facts},
        thresholds::MIN_SHARED_HOSTS,
        values::Topic,
    },
};

/// Returns whether that is the symptom of all these hosts.
pub fn are_missing(facts: &Facts<'_>, topic: &Topic, hosts: &[TargetIndex]) -> bool {
    let is_unheard = |&host: &TargetIndex| {
        facts.clocks.get(host).is_some_and(HostState::lacks_only_services)
            && facts.clocks.owes(host, AGENT)
    };
    topic.kind.is_of_services() && !hosts.is_empty() && hosts.iter().all(is_unheard)
}

/// Returns how many hosts of a scope have an agent.
pub fn agents_in(facts: &Facts<'_>, scope: &IncidentScope) -> u32 {
    let domains = facts.domains();
    let is_in_scope = domains.scope_filter(scope);
    let services = facts.fleet.services();
    let agents =
        services.filter(|(_, service)| *service.name == *AGENT && is_in_scope(service.target));
    agents.count() as u32
}

/// Returns one scope for all these hosts, if the heartbeats of half of its agents are missing.
pub fn blocked_scope(
    facts: &Facts<'_>,
    topic: &Topic,
    hosts: &[TargetIndex],
) -> Option<FailedScope> {
    if hosts.len() < MIN_SHARED_HOSTS as usize || !are_missing(facts, topic, hosts) {
        return None;
    }
    let domains = facts.domains();
    let scope = domains.narrowest(hosts, &facts.step.settings.topology);
    let size = agents_in(facts, &scope);
    let elsewhere = [0, agents_in(facts, &IncidentScope::Fleet) - size];
    is_emergency(hosts.len() as u32, size).then(|| FailedScope {
        scope,
        hosts: hosts.to_vec(),
        size,
        elsewhere,
    })
}
