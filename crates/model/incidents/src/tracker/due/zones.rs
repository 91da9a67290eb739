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

#[derive(Debug, Default)]
pub struct Zones {
    /// The zones that have recently paged by rule 3.
    fallen: Vec<(IncidentScope, Audience, Clock)>,
}

impl Zones {
    /// Notes the zones that a page by rule 3 has reported as half down.
    pub fn note_emergency(
        &mut self,
        census: &Census,
        hosts: &[TargetIndex],
        audience: &Audience,
        at: Clock,
    ) {
        let mut counts: BTreeMap<DomainIndex, u32> = BTreeMap::new();
        for &domain in hosts.iter().flat_map(|&host| census.domains_of(host)) {
            *counts.entry(domain).or_default() += 1;
        }
        self.fallen.retain(|(.., paged)| at < *paged + MEMORY);
        for (domain, count) in counts {
            let zone = &census[domain];
            if zone.wider.is_some() && count >= zone.min_hosts() && 2 * count >= zone.listed() {
                self.fallen.push((zone.scope(), audience.clone(), at));
            }
        }
    }

    /// Returns the zones in which three narrower zones have paged by rule 3 and are still down.
    pub fn spreading(&self, census: &Census, clock: Clock) -> Vec<(DomainIndex, Audience)> {
        let mut parts: HashMap<_, Vec<_>> = HashMap::default();
        for (scope, audience, paged) in &self.fallen {
            if let Some(number) = census.find(scope)
                && let zone = &census[number]
                && let Some(wider) = zone.wider
                && clock < *paged + MEMORY
                && let by_service = zone.tally.count_by_service(&[Standing::Announced])
                && let ignored = if audience.service.is_some() {
                    0
                } else {
                    by_service
                }
                && 2 * (zone.count(&[Standing::Announced]) - ignored) >= zone.listed()
            {
                let key = (
                    wider,
                    audience.severity as u8,
                    &audience.owner,
                    audience.service,
                );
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
        let zones = self.fallen.iter().map(|(.., paged)| *paged + MEMORY);
        zones.filter(|&due| due > clock).min()
    }
}
