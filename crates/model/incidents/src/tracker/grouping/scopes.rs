//! Chooses the scope of an incident, and finds the hosts in a scope.

use std::collections::BTreeMap;

use probe_common::index::TargetIndex;

use super::{heartbeats, machines};
use crate::{
    Headline, IncidentScope, Rule,
    search::{FailedScope, Question, search},
    tracker::{
        due::{census::DomainIndex, emergencies::DueDomain, facts::Facts, standing::Standing},
        thresholds::MIN_SHARED_HOSTS,
        values::{Decision, OpenIncident, RemovedHost, Topic, sort},
    },
};

/// Returns the scopes that several machines share, and the other hosts. Announced and excused
/// hosts count neither as bad nor as healthy.
pub fn find(
    facts: &Facts<'_>,
    topic: &Topic,
    bad: &[TargetIndex],
) -> (Vec<FailedScope>, Vec<TargetIndex>) {
    let domains = facts.domains();
    if bad.len() < MIN_SHARED_HOSTS as usize
        && bad.iter().all(|&host| domains.as_parent(host).is_none())
    {
        return (Vec::new(), bad.to_vec());
    }
    if let Some(blocked) = heartbeats::blocked_scope(facts, topic, bad) {
        return (vec![blocked], Vec::new());
    }
    let ask = |explained: &[TargetIndex]| {
        let question = Question {
            bad,
            explained,
            topology: &facts.step.settings.topology,
            is_plain: false,
            prefers_wider: false,
            most: facts.step.settings.max_open,
        };
        search(&domains, &question)
    };
    // A few standing failures make no scope out of unrelated hosts, and reading them for each
    // death would cost quadratic time.
    let standing = facts.clocks.len();
    if (10 * bad.len()..domains.hosts as usize / 10).contains(&standing) && ask(&[]).0.is_empty() {
        return (Vec::new(), bad.to_vec());
    }
    let census = facts.census;
    let mut explained = facts.clocks.hosts();
    explained.retain(|&host| !matches!(census.standing(host), Standing::Up | Standing::Gathering));
    if topic.kind.is_outage() {
        // A host on which only other services are dead is evidence against its scope.
        let services = facts.failed_services(topic, bad);
        let fleet = census.find(&IncidentScope::Fleet);
        let is_only_failure = |name| {
            fleet.is_some_and(|fleet| {
                let all = census[fleet].tally.with_dead_services();
                census.tally(fleet, Some(name)).with_dead_services() == all
            })
        };
        if !services.iter().copied().any(is_only_failure) {
            explained.retain(|&host| {
                !census.entry(host).is_by_service
                    || !services.is_empty()
                        && facts.clocks.get(host).is_some_and(|state| state.is_out_for(&services))
            });
        }
    } else {
        let as_bad = facts.open.iter();
        let as_bad = as_bad.filter(|open| open.headline().kind <= topic.kind);
        explained.extend(as_bad.flat_map(OpenIncident::affected));
    }
    let (mut findings, mut lone) = ask(&explained);
    let machines =
        findings.extract_if(.., |finding| machines::is_one(facts.fleet, topic, &finding.hosts));
    lone.extend(machines.flat_map(|finding| finding.hosts));
    sort(&mut lone);
    for finding in
        findings.iter_mut().filter(|finding| is_misnamed(facts, &finding.scope, &finding.hosts))
    {
        finding.scope = domains.narrowest(&finding.hosts, &facts.step.settings.topology);
    }
    (findings, lone)
}

/// Returns one scope for all these hosts.
pub fn of_all(facts: &Facts<'_>, topic: &Topic, hosts: &[TargetIndex]) -> IncidentScope {
    match &find(facts, topic, hosts).0[..] {
        [only] if only.hosts.len() == hosts.len() => only.scope.clone(),
        _ if machines::is_one(facts.fleet, topic, hosts) => machines::scope(facts.fleet, hosts),
        _ => facts.domains().narrowest(hosts, &facts.step.settings.topology),
    }
}

/// Returns the decisions for failure domains that are due as a whole.
pub fn of_domains(facts: &Facts<'_>, due: impl IntoIterator<Item = DueDomain>) -> Vec<Decision> {
    due.into_iter()
        .flat_map(|due_domain| {
            by_symptom(facts, due_domain.rule, due_domain.domain, due_domain.hosts)
        })
        .collect()
}

/// Returns a decision for each symptom among the hosts of a domain, since each has its alert.
pub fn by_symptom(
    facts: &Facts<'_>,
    rule: Rule,
    domain: DomainIndex,
    mut hosts: Vec<TargetIndex>,
) -> Vec<Decision> {
    let domain = &facts.census[domain];
    let mut topics = BTreeMap::new();
    sort(&mut hosts);
    for host in hosts {
        let topic = facts.clocks.topic(host).unwrap_or(Topic::DOWN);
        topics.entry(topic).or_insert_with(Vec::new).push(host);
    }
    // The page of a service takes along the zombies that lack it.
    let mut zombies = topics.remove(&Topic::ZOMBIE).unwrap_or_default();
    for (topic, hosts) in &mut topics {
        let lacks_it = |host: &mut _| facts.clocks.is_part_of(*host, &Topic::ZOMBIE, topic);
        hosts.extend(zombies.extract_if(.., lacks_it));
        sort(hosts);
    }
    if !zombies.is_empty() {
        topics.insert(Topic::ZOMBIE, zombies);
    }
    if topics.is_empty() {
        topics.insert(Topic::DOWN, Vec::new());
    }
    let decide = |(topic, hosts): (Topic, Vec<_>)| {
        let scope = match rule {
            _ if domain.removed > 0 => domain.scope(),
            Rule::Half | Rule::LastHost if machines::is_one(facts.fleet, &topic, &hosts) => {
                machines::scope(facts.fleet, &hosts)
            }
            _ => facts.domains().simplify(&domain.scope()),
        };
        Decision::new(rule, &topic, scope, hosts)
    };
    topics.into_iter().map(decide).collect()
}

/// Returns whether a dead parent has brought hosts along that contradict the labels of a scope. A
/// silence for those labels would hide them. The parent itself is usually of another group.
pub fn is_misnamed(facts: &Facts<'_>, scope: &IncidentScope, hosts: &[TargetIndex]) -> bool {
    let IncidentScope::Labels(labels) = scope else {
        return false;
    };
    let fleet = facts.fleet;
    let domains = facts.domains();
    let extent = domains.extent(scope);
    let mut behind: BTreeMap<_, u32> = BTreeMap::new();
    for parent in hosts.iter().flat_map(|&host| domains.ancestors(host)) {
        *behind.entry(parent).or_default() += 1;
    }
    let is_cause = |parent| {
        domains
            .as_parent(parent)
            .zip(behind.get(&parent))
            .is_some_and(|(domain, hosts)| 2 * hosts > domains.all[domain].size)
    };
    let mut outside = hosts.iter().filter(|&&host| !domains.contains(&extent, host));
    outside.any(|&host| {
        labels.iter().any(|(name, value)| {
            let actual = fleet.target(host).and_then(|target| fleet.label_of(target, name));
            actual.is_some_and(|actual| actual != value) && (name != "group" || !is_cause(host))
        })
    })
}

/// Returns the hosts that are in an incident's scope, and that it reaches.
pub fn within(facts: &Facts<'_>, headline: &Headline, hosts: &[TargetIndex]) -> Vec<TargetIndex> {
    let domains = facts.domains();
    let is_in_scope = domains.scope_filter(&headline.scope);
    let is_within = |&host: &TargetIndex| is_in_scope(host) && facts.known.reaches(headline, host);
    hosts.iter().copied().filter(is_within).collect()
}

/// Returns the hosts that were removed from a scope while they were unannounced.
pub fn removed_in(facts: &Facts<'_>, scope: &IncidentScope) -> Vec<(u64, RemovedHost)> {
    let is_within = |host: &RemovedHost| match scope {
        IncidentScope::Labels(labels) => {
            labels.iter().all(|(name, value)| host.labels.get(name) == Some(value))
        }
        _ => scope.is_unbounded() || host.domains.contains(scope),
    };
    let removed = facts.inventory.records.unannounced();
    let removed = removed.filter(|(_, host)| is_within(host));
    removed.map(|(key, host)| (key, host.clone())).collect()
}
