//! Loss in the hosts that two domains share, such as the rack r04 of one of several sites.

use std::collections::BTreeMap;

use probe_common::index::TargetIndex;

use super::{MIN_HOSTS, RECENT};
use crate::{Domains, IncidentScope, domains::Domain, search::likelihood};

/// The log-likelihood ratio from which the hosts with loss are not in one part by chance.
const MIN_CONTRAST: f64 = 12.0;

/// Returns a copy of an index for the [finder](super::LossFinder), with a domain for each zone
/// whose name repeats in other zones. `None` if there is none, or the fleet is too large to copy.
pub fn with_zones(domains: &Domains, topology: &[String]) -> Option<Domains> {
    if topology.len() < 2 || domains.fleet().is_large() {
        return None;
    }
    let label = |domain: Domain| match &domains.all[domain].scope {
        IncidentScope::Labels(labels) => labels.first().filter(|label| topology.contains(&label.0)),
        _ => None,
    };
    let mut pairs: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (number, cohort) in domains.cohorts.iter().enumerate() {
        let zones = || cohort.domains.iter().filter_map(|&domain| Some((label(domain)?, domain)));
        for first in zones() {
            for second in zones().filter(|&second| first < second) {
                pairs.entry([first, second]).or_default().push(number);
            }
        }
    }
    let mut copy: Option<Domains> = None;
    for (pair, cohorts) in pairs {
        let size: u32 = cohorts.iter().map(|&at| domains.cohorts[at].hosts).sum();
        if size >= MIN_HOSTS && pair.iter().all(|side| size < domains.all[side.1].size) {
            let copy = copy.get_or_insert_with(|| domains.clone());
            let mut zone = domains.all[pair[0].1].clone();
            zone.scope = IncidentScope::Labels(pair.map(|side| side.0.clone()).into());
            zone.size = size;
            copy.all.push(zone);
            let number = copy.numbers().last()?;
            for at in cohorts {
                let cohort_domains = &mut copy.cohorts[at].domains;
                *cohort_domains = cohort_domains.iter().copied().chain([number]).collect();
            }
        }
    }
    copy
}

/// Keeps only those hosts of a lossy domain that are in a second one, if the others lose at most
/// the fraction `healthy`. Healthy hosts would dilute the loss, and so its severity.
pub fn narrow(
    domains: &Domains,
    hosts: &mut Vec<TargetIndex>,
    pings: &BTreeMap<TargetIndex, u64>,
    healthy: f64,
) {
    let lost = |host: &TargetIndex| {
        pings.get(host).map_or(0, |misses| (misses & ((1 << RECENT) - 1)).count_ones())
    };
    let losing: Vec<_> = hosts.iter().copied().filter(|host| lost(host) > 0).collect();
    let all_losing = losing.len() as u32;
    let all = hosts.len() as u32;
    let uniform = likelihood(all_losing, all);
    if -uniform < MIN_CONTRAST {
        return;
    }
    let count = |hosts: &[TargetIndex]| domains.tally(domains.runs(hosts).into_iter());
    let sizes: BTreeMap<_, _> = count(hosts).into_iter().collect();
    let parts = count(&losing).into_iter().filter(|part| 2 * part.1 > all_losing);
    let contrasts = parts.map(|(domain, inside)| {
        let size = sizes[&domain];
        let outside = likelihood(all_losing.saturating_sub(inside), all.saturating_sub(size));
        (likelihood(inside, size) + outside - uniform, domain)
    });
    let best = contrasts.max_by(|one, other| one.0.total_cmp(&other.0));
    if let Some((_, domain)) = best.filter(|best| best.0 > MIN_CONTRAST) {
        let (part, rest): (Vec<TargetIndex>, Vec<TargetIndex>) =
            hosts.iter().partition(|&&host| domains.of(host).contains(&domain));
        let lost_outside: u32 = rest.iter().map(lost).sum();
        if f64::from(lost_outside) <= healthy * f64::from(RECENT) * rest.len() as f64 {
            *hosts = part;
        }
    }
}
