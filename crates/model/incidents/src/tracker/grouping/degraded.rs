//! Incidents of hosts that are in service, but lossy, slow, flapping or disputed. These symptoms
//! appear gradually, so an incident takes in further hosts of its scope for as long as it lasts.
//!
//! When an incident has grown to four times its first size, and by at least ten hosts, a new one
//! takes over and alerts again. After an outage, such a symptom gets its own incident only after
//! `resolve_after`, because the outage may be its cause.

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use super::{by_site, machines, scopes};
use crate::{
    IncidentScope, Rule,
    search::FailedScope,
    tracker::{
        due::{elastic, facts::Facts, standing::Standing, waiting::Phase},
        thresholds::{FLOOD_HOSTS, MIN_PARTIAL_SCOPES},
        values::{Decision, Topic, has, sort},
    },
};

pub fn decide(facts: &Facts<'_>, topic: &Topic, due: &[TargetIndex]) -> Vec<Decision> {
    if due.is_empty() {
        return Vec::new();
    }
    let mut bad = facts.waiting.select(topic, |candidate| {
        candidate.phase > Phase::Gathering || candidate.hold <= facts.now
    });
    let mut decisions = by_site::stragglers(facts, topic, &mut bad);
    let (findings, mut lone) = scopes::find(facts, topic, &bad);
    let narrow = |finding| by_site::narrow(facts, topic, finding, &mut lone);
    let mut findings: Vec<_> = findings.into_iter().flat_map(narrow).collect();
    drop_spare(facts, topic, &mut lone);
    let decide = |scope, hosts| Decision::new(Rule::Immediate, topic, scope, hosts);
    // If several scopes are each under 5 % affected, blame none.
    let is_sparse = |finding: &FailedScope| 20 * (finding.hosts.len() as u32) < finding.size;
    let is_scattered =
        findings.iter().filter(|finding| is_sparse(finding)).count() >= MIN_PARTIAL_SCOPES;
    if is_scattered || lone.len() > FLOOD_HOSTS.max(facts.step.settings.max_open) {
        let sparse = findings.extract_if(.., |finding| is_scattered && is_sparse(finding));
        lone.extend(sparse.flat_map(|finding| finding.hosts));
        sort(&mut lone);
        decisions.push(decide(IncidentScope::Other, std::mem::take(&mut lone)));
    }
    by_site::merge(facts, topic, &mut findings);
    decisions
        .extend(findings.into_iter().map(|finding| Decision::of(Rule::Immediate, topic, finding)));
    let open = facts.open.iter().filter(|open| {
        let headline = open.headline();
        topic.matches(headline) && !headline.is_single() && open.takes_hosts()
    });
    let mut open: Vec<_> =
        open.filter(|open| open.headline().scope != IncidentScope::Other).collect();
    open.sort_by_key(|open| open.headline().total);
    for hosts in machines::split(facts.fleet, topic, &std::mem::take(&mut lone)) {
        let wider = open.iter().find(|open| {
            !open.has_any(&hosts) && scopes::within(facts, open.headline(), &hosts) == hosts
        });
        match wider {
            Some(open) => decisions.push(decide(open.headline().scope.clone(), hosts)),
            None => lone.extend(hosts),
        }
    }
    sort(&mut lone);
    decisions.extend(by_site::slow_sites(facts, topic, &mut lone));
    for hosts in machines::split(facts.fleet, topic, &lone) {
        decisions.push(decide(machines::scope(facts.fleet, &hosts), hosts));
    }
    decisions.retain(|decision| decision.hosts.iter().any(|&host| has(due, host)));
    decisions
}

/// Drops the lone hosts of the elastic groups that have enough sound ones.
fn drop_spare(facts: &Facts<'_>, topic: &Topic, lone: &mut Vec<TargetIndex>) {
    let census = facts.census;
    let mut unwell = HashMap::<_, u32>::default();
    for group in lone.iter().filter_map(|&host| census.group_of(host)) {
        *unwell.entry(group).or_default() += 1;
    }
    lone.retain(|&host| {
        let is_needed = |group| {
            census[group].count(&[Standing::Up])
                < unwell[&group] + elastic::min_up(facts.fleet, host)
        };
        // A member cannot leave its incident without another one.
        let is_member = || {
            facts.open.iter().any(|open| open.headline().kind <= topic.kind && open.has_host(host))
        };
        !facts.known.is_elastic(host) || census.group_of(host).is_some_and(is_needed) || is_member()
    });
}
