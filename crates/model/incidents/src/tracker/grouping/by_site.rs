//! Keeps the loss and delay of different sites apart. Each site has its own link, so a wider scope
//! is to blame only if nearly all its sites suffer.

use std::collections::BTreeMap;

use probe_common::index::TargetIndex;

use super::{machines, scopes};
use crate::{
    HostCondition, IncidentKind, IncidentScope, Rule,
    domains::Extent,
    search::FailedScope,
    tracker::{
        due::facts::Facts,
        thresholds::{MAX_SEPARATE_SITES, MAX_SITE_PAGES, MIN_SHARED_HOSTS, OUTAGE_INTERVALS},
        values::{Decision, OpenIncident, Site, Sites, Topic, has, interval_of, sort},
    },
};

/// Replaces a finding that blames too wide a scope. Hosts that are left over are added to `lone`.
pub fn narrow(
    facts: &Facts<'_>,
    topic: &Topic,
    mut finding: FailedScope,
    lone: &mut Vec<TargetIndex>,
) -> Vec<FailedScope> {
    let applies = matches!(topic.kind, IncidentKind::Loss | IncidentKind::Slow)
        && !matches!(finding.scope, IncidentScope::Parent(_));
    let Some(sites) = Sites::new(facts.step).filter(|_| applies) else {
        return vec![finding];
    };
    let parts = sites.divide(finding.hosts.iter().copied());
    if parts.len() == 1 || is_everywhere(facts, &sites, topic, &finding.scope) {
        return vec![finding];
    }
    let (shared, strays): (Vec<_>, Vec<_>) =
        parts.into_values().partition(|hosts| hosts.len() >= MIN_SHARED_HOSTS as usize);
    let strays = strays.concat();
    if shared.len() > MAX_SEPARATE_SITES
        || strays.len() > MAX_SEPARATE_SITES.min(finding.hosts.len() / 3)
    {
        finding.scope = sites.domains.narrowest(&finding.hosts, &facts.step.settings.topology);
        return vec![finding];
    }
    lone.extend(strays);
    let mut findings = Vec::new();
    for hosts in shared {
        let (found, others) = scopes::find(facts, topic, &hosts);
        findings.extend(found);
        lone.extend(others);
    }
    sort(lone);
    findings
}

/// Gives many sites that begin to lose pings together one finding, or a carrier's fault would page
/// for each.
pub fn merge(facts: &Facts<'_>, topic: &Topic, findings: &mut Vec<FailedScope>) {
    let topology = &facts.step.settings.topology;
    let is_site = |finding: &FailedScope| matches!(&finding.scope, IncidentScope::Labels(labels) if labels.len() == 1 && topology.first() == Some(&labels[0].0));
    let count = findings.iter().filter(|finding| is_site(finding)).count();
    if topic.kind != IncidentKind::Loss || count <= MAX_SITE_PAGES {
        return;
    }
    let merged = findings.extract_if(.., |finding| is_site(finding)).reduce(|mut all, next| {
        all.hosts.extend(next.hosts);
        FailedScope { size: all.size + next.size, elsewhere: next.elsewhere, ..all }
    });
    findings.extend(merged.map(|mut all| {
        sort(&mut all.hosts);
        FailedScope { scope: facts.domains().narrowest(&all.hosts, topology), ..all }
    }));
}

/// Returns whether lossy hosts are in a site that an earlier incident of several sites has not
/// reported. Joining it would notify nobody.
pub fn has_new_site(facts: &Facts<'_>, open: &OpenIncident, hosts: &[TargetIndex]) -> bool {
    let applies = open.headline().kind == IncidentKind::Loss
        && hosts.len() >= MIN_SHARED_HOSTS as usize
        && facts.clock > open.opened + interval_of(facts.fleet, hosts[0]) * OUTAGE_INTERVALS;
    let Some(sites) = applies.then(|| Sites::of(facts.step, open)).flatten() else {
        return false;
    };
    let members = sites.divide(open.hosts().map(|entry| entry.0));
    sites.divide(hosts.iter().copied()).iter().any(|(site, new)| {
        site.is_some()
            && new.len() >= MIN_SHARED_HOSTS as usize
            && new.len() > 2 * members.get(site).map_or(0, Vec::len)
    })
}

/// Returns whether four in five sites of a scope suffer. Jittery hosts turn slow at random times,
/// so a third of the scope's fraction of bad hosts is enough for a site.
fn is_everywhere(
    facts: &Facts<'_>,
    sites: &Sites<'_>,
    topic: &Topic,
    scope: &IncidentScope,
) -> bool {
    let domains = &sites.domains;
    let extent = sites.domains.extent(scope);
    let Extent::Domains(wanted) = &extent else {
        return true;
    };
    // The bad hosts, and all hosts that could show the symptom.
    let mut counts = BTreeMap::<Site, [u64; 2]>::new();
    for cohort in &domains.cohorts {
        if wanted.iter().all(|domain| cohort.domains.contains(domain)) {
            counts.entry(sites.among(&cohort.domains)).or_default()[1] += u64::from(cohort.hosts);
        }
    }
    for (host, state) in facts.clocks.iter().filter(|entry| domains.contains(&extent, entry.0)) {
        let [bad, all] = counts.entry(sites.among(domains.of(host))).or_default();
        if state.is_out() || state.condition == HostCondition::Maintenance {
            *all = all.saturating_sub(1);
        } else if Topic::of_condition(&state.condition).as_ref() == Some(topic) {
            *bad += 1;
        }
    }
    counts.retain(|_, count| count[1] >= MIN_SHARED_HOSTS.into());
    let [bad, all] = [0, 1].map(|at| counts.values().map(|count| count[at]).sum::<u64>());
    let suffering = counts.values().filter(|count| 3 * count[0] * all >= bad * count[1]);
    5 * suffering.count() >= 4 * counts.len()
}

/// Returns the scope of a site if so many slow `hosts` are a quarter of it. Jittery hosts turn slow
/// minutes apart, so the others are likely to follow.
fn slow_site<'a>(sites: &'a Sites<'_>, site: Site, hosts: usize) -> Option<&'a IncidentScope> {
    let info = &sites.domains.all[site?];
    (4 * hosts as u32 >= info.size).then_some(&info.scope)
}

/// Takes the hosts out of `lone` that make their site slow, although they are too few for a search.
pub fn slow_sites(facts: &Facts<'_>, topic: &Topic, lone: &mut Vec<TargetIndex>) -> Vec<Decision> {
    let Some(sites) = Sites::new(facts.step).filter(|_| topic.kind == IncidentKind::Slow) else {
        return Vec::new();
    };
    let mut decisions = Vec::new();
    for (site, hosts) in sites.divide(std::mem::take(lone)) {
        let is_shared =
            machines::split(facts.fleet, topic, &hosts).len() >= MIN_SHARED_HOSTS as usize;
        match slow_site(&sites, site, hosts.len()).filter(|_| is_shared) {
            Some(scope) => {
                decisions.push(Decision::new(Rule::Immediate, topic, scope.clone(), hosts));
            }
            None => lone.extend(hosts),
        }
    }
    sort(lone);
    decisions
}

/// Takes the slow hosts out of `bad` whose site already has a quarter of its hosts in an incident,
/// and lets them join that. They would otherwise look like a new cause.
pub fn stragglers(facts: &Facts<'_>, topic: &Topic, bad: &mut Vec<TargetIndex>) -> Vec<Decision> {
    let Some(sites) = Sites::new(facts.step).filter(|_| topic.kind == IncidentKind::Slow) else {
        return Vec::new();
    };
    let mut decisions = Vec::new();
    for open in facts.open.iter().rev() {
        let headline = open.headline();
        if !topic.matches(headline) || headline.is_single() || open.wave.is_absorbed {
            continue;
        }
        let members = sites.divide(open.affected());
        let mut hosts = scopes::within(facts, headline, bad);
        hosts.retain(|&host| {
            let site = sites.among(sites.domains.of(host));
            let known = members.get(&site).map_or(0, Vec::len);
            !open.has_host(host) && slow_site(&sites, site, known).is_some()
        });
        bad.retain(|&host| !has(&hosts, host));
        decisions.push(Decision::new(Rule::Immediate, topic, headline.scope.clone(), hosts));
    }
    decisions
}
