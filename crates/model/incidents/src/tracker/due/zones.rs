//! Recognises an outage that spreads from zone to zone.

use std::collections::BTreeMap;

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use super::{
    census::{Census, DomainIndex},
    standing::Standing,
};
use crate::{
    IncidentScope,
    tracker::{
        thresholds::{MEMORY, SPREADING_ZONES},
        values::{Audience, Clock},
    },
};

/// A zone that has recently paged by rule 3.
#[derive(Debug)]
struct FallenZone {
    scope: IncidentScope,
    /// A service that the page has named; `None` if it was for deaths.
    service: Option<String>,
    audience: Audience,
    paged: Clock,
}

#[derive(Debug, Default)]
pub struct Zones {
    fallen: Vec<FallenZone>,
}

impl Zones {
    /// Notes the zones that a page by rule 3 has reported as half down.
    pub fn note_emergency(
        &mut self,
        census: &Census,
        (hosts, service): (&[TargetIndex], Option<&str>),
        audience: &Audience,
        at: Clock,
    ) {
        let mut counts: BTreeMap<DomainIndex, u32> = BTreeMap::new();
        for &domain in hosts.iter().flat_map(|&host| census.domains_of(host)) {
            *counts.entry(domain).or_default() += 1;
        }
        self.fallen.retain(|zone| at < zone.paged + MEMORY);
        for (domain, count) in counts {
            let zone = &census[domain];
            if zone.wider.is_some()
                && count >= zone.min_hosts()
                && 2 * count >= census.tally(domain, service).listed()
            {
                self.fallen.push(FallenZone {
                    scope: zone.scope(),
                    service: service.map(str::to_owned),
                    audience: audience.clone(),
                    paged: at,
                });
            }
        }
    }

    /// Returns the zones in which three narrower zones have paged by rule 3 and are still down.
    pub fn spreading(&self, census: &Census, clock: Clock) -> Vec<(DomainIndex, Audience)> {
        let mut parts: HashMap<_, Vec<_>> = HashMap::default();
        for zone in self.fallen.iter().filter(|zone| clock < zone.paged + MEMORY) {
            if let Some(number) = census.find(&zone.scope)
                && let Some(wider) = census[number].wider
                && let tally = census.tally(number, zone.service.as_deref())
                && 2 * tally.count(&[Standing::Announced]) >= tally.listed()
            {
                let audience = &zone.audience;
                let key = (wider, audience.severity as u8, &audience.owner, audience.service);
                parts.entry(key).or_default().push((number, audience));
            }
        }
        let spreading = parts.into_iter().filter_map(|((wider, ..), mut zones)| {
            zones.sort_unstable_by_key(|zone| zone.0);
            zones.dedup();
            (zones.len() >= SPREADING_ZONES).then(|| (wider, zones[0].1.clone()))
        });
        spreading.collect()
    }

    /// Returns the next time after `clock` at which a rule changes without a change of a host.
    pub fn next_timer(&self, clock: Clock) -> Option<Clock> {
        let zones = self.fallen.iter().map(|zone| zone.paged + MEMORY);
        zones.filter(|&due| due > clock).min()
    }
}
