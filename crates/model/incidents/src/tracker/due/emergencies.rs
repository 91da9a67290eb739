//! Rule 3: failure domains in which so many hosts have failed that nothing waits.

use std::cmp::Reverse;

use probe_common::index::TargetIndex;

use super::{
    census::{DomainIndex, tally::HostTally},
    facts::Facts,
    standing::Standing,
};
use crate::{
    IncidentScope, Rule,
    tracker::{
        thresholds::BACKOFF_QUIET,
        values::{Audience, recent},
    },
};

pub const NEVER_ANSWERED: &[Standing] = &[Standing::Unanswered, Standing::Stale];

/// A failure domain that must page now, for these hosts.
pub struct DueDomain {
    pub rule: Rule,
    pub domain: DomainIndex,
    pub hosts: Vec<TargetIndex>,
}

/// Returns the domain with the most unannounced hosts, which are dead or lack the same service.
pub fn largest(facts: &Facts<'_>) -> Option<DueDomain> {
    use Standing::{Announced, Gathering, Stale, Unannounced, Unanswered};
    let census = facts.census;
    let mut emergencies = Vec::new();
    for number in census.changed() {
        let domain = &census[number];
        let rank = |tally: &HostTally| {
            let new = tally.count(&[Unannounced, Unanswered]) + domain.removed;
            let scope = domain.scope();
            let is_label = matches!(scope, IncidentScope::Labels(_));
            (Reverse(new), domain.listed(), !is_label, scope.to_string())
        };
        let needs_stale = !domain.is_emergency_with(&[]);
        // Stale inventory is judged when a time to boot ends, and is excused afterwards.
        if !needs_stale
            || domain.count(&[Unanswered]) > 0 && domain.is_emergency_with(NEVER_ANSWERED)
        {
            emergencies.push((needs_stale, rank(&domain.tally.without_services()), number, None));
        }
        for found in census.service_emergencies(number, &[]) {
            // Hosts that answer show that their parent works, so a label names them if one can.
            let (new, listed, is_other, name) = rank(&found.tally);
            let rank = (new, if is_other { u32::MAX } else { listed }, is_other, name);
            emergencies.push((false, rank, number, Some(&*found.service)));
        }
    }
    emergencies.sort_unstable();
    let spreading = emergencies.first().map(|_| facts.spreading());
    let spreading = spreading.unwrap_or_default();
    for (needs_stale, _, number, service) in emergencies {
        let mut hosts = members_of(facts, number, &[Unannounced, Gathering]);
        hosts.retain(|&host| is_concerned(facts, host, service));
        if needs_stale {
            hosts.extend(members_of(facts, number, NEVER_ANSWERED));
            return Some(DueDomain { rule: Rule::HalfUnanswered, domain: number, hosts });
        }
        let domain = &census[number];
        let wider = hosts.first().and_then(|&host| wider_zone(facts, host, &spreading));
        let Some(wider) = wider.filter(|&wider| {
            domain.is_part
                && domain.removed == 0
                && domain.listed() < census[wider].listed()
                && hosts.iter().all(|&host| wider_zone(facts, host, &spreading) == Some(wider))
        }) else {
            return Some(DueDomain { rule: Rule::Half, domain: number, hosts });
        };
        let tally = census.tally(wider, service);
        if 2 * tally.count(&[Announced, Stale, Unannounced]) >= tally.listed() {
            return Some(DueDomain { rule: Rule::Spreading, domain: wider, hosts });
        }
    }
    None
}

/// Returns whether a failing host belongs to the emergency of a service, or else to one of deaths.
fn is_concerned(facts: &Facts<'_>, host: TargetIndex, service: Option<&str>) -> bool {
    let Some((name, services)) = service.zip(facts.census.services()) else {
        return !facts.census.entry(host).is_by_service;
    };
    services.of_host(facts.fleet, host).any(|(entry, counted)| {
        *counted.service == *name
            && matches!(entry.standing, Standing::Unannounced | Standing::Gathering)
    })
}

pub fn may_be_emergency(facts: &Facts<'_>, host: TargetIndex) -> bool {
    let census = facts.census;
    let mut domains = census.domains_of(host).iter();
    domains.any(|&domain| census[domain].is_emergency_with(&[Standing::Gathering]))
}

/// Returns the wider zone as which a host pages, if its own zone is a further one to fall there.
pub fn wider_zone(
    facts: &Facts<'_>,
    host: TargetIndex,
    spreading: &[(DomainIndex, Audience)],
) -> Option<DomainIndex> {
    let census = facts.census;
    census.domains_of(host).iter().find_map(|&zone| {
        let wider = census[zone].wider.filter(|_| !spreading.is_empty())?;
        (census.has_emergency(zone, &[Standing::Gathering])
            && spreading.contains(&(wider, facts.known.audience(host))))
        .then_some(wider)
    })
}

/// Returns those of these hosts that wait for a wider zone. Like a backoff, that wait ends when no
/// zone has paged for a while.
pub fn in_further_zones(facts: &Facts<'_>, hosts: &[TargetIndex]) -> Vec<TargetIndex> {
    let mut pages = recent(facts.open, facts.clock, BACKOFF_QUIET);
    if !pages.any(|(_, open)| matches!(open.headline().rule, Rule::Half | Rule::Spreading)) {
        return Vec::new();
    }
    let spreading = facts.spreading();
    let is_further = |&host: &TargetIndex| wider_zone(facts, host, &spreading).is_some();
    hosts.iter().copied().filter(is_further).collect()
}

fn members_of(facts: &Facts<'_>, domain: DomainIndex, standings: &[Standing]) -> Vec<TargetIndex> {
    let mut hosts = failing(facts, standings);
    hosts.retain(|&host| facts.census.domains_of(host).contains(&domain));
    hosts
}

/// Returns the failing hosts that have one of these standings.
pub fn failing(facts: &Facts<'_>, standings: &[Standing]) -> Vec<TargetIndex> {
    let census = facts.census;
    let mut hosts: Vec<_> = facts.waiting.iter().map(|(host, _)| host).collect();
    if standings.contains(&Standing::Stale) {
        let all = facts.clocks.hosts().into_iter();
        hosts.extend(all.filter(|&host| census.standing(host) == Standing::Stale));
    }
    hosts.retain(|&host| standings.contains(&census.standing(host)));
    hosts
}
