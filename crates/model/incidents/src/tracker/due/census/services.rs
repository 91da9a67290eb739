//! Counts each failure domain again for each of its services, among the hosts that have it.

use std::sync::Arc;

use foldhash::HashMap;
use heartprobe_fleet::Fleet;
use probe_common::index::{ServiceIndex, TargetIndex};

use super::{Census, DomainIndex, tally::HostTally};
use crate::tracker::due::standing::CensusEntry;

/// The hosts of one failure domain that have one service.
#[derive(Debug)]
pub struct ServiceDomain {
    pub service: Arc<str>,
    pub tally: HostTally,
    /// Their groups.
    pub groups: Vec<DomainIndex>,
}

#[derive(Debug, Default)]
pub struct ServiceCensus {
    domains: Vec<ServiceDomain>,
    /// The positions in `domains`, by the failure domain.
    by_domain: HashMap<DomainIndex, Vec<usize>>,
    /// Sets of such positions. Each begins with that of the group.
    cohorts: Vec<Vec<usize>>,
    /// The cohort and the entry, by the number of the service.
    members: Vec<(u32, CensusEntry)>,
}

impl ServiceCensus {
    /// Counts all services as up.
    pub fn new(fleet: &Fleet, census: &Census) -> Self {
        let mut counted =
            Self { members: vec![(0, CensusEntry::UP); fleet.services.len()], ..Self::default() };
        let mut numbers = HashMap::default();
        let mut cohorts = Vec::new();
        for (number, service) in fleet.services() {
            let key = (census.cohort_of[service.target.get()], &*service.name);
            let cohort = *numbers.entry(key).or_insert_with(|| {
                cohorts.push((service, 0));
                cohorts.len() - 1
            });
            cohorts[cohort].1 += 1;
            counted.members[number.get()].0 = cohort as u32;
        }
        let mut positions = HashMap::default();
        for (service, size) in cohorts {
            let group = census.group_of(service.target);
            let mut cohort = Vec::new();
            for &domain in census.domains_of(service.target) {
                let at = *positions
                    .entry((domain, &*service.name))
                    .or_insert_with(|| counted.add_domain(domain, &service.name));
                let found = &mut counted.domains[at];
                *found.tally.of(CensusEntry::UP) += size;
                found.groups.extend(group);
                cohort.push(at);
            }
            counted.cohorts.push(cohort);
        }
        for domain in &mut counted.domains {
            domain.groups.sort_unstable();
            domain.groups.dedup();
            domain.groups.shrink_to_fit();
        }
        counted
    }

    fn add_domain(&mut self, domain: DomainIndex, service: &Arc<str>) -> usize {
        let at = self.domains.len();
        self.by_domain.entry(domain).or_default().push(at);
        self.domains.push(ServiceDomain {
            service: service.clone(),
            tally: HostTally::default(),
            groups: Vec::new(),
        });
        at
    }

    /// Returns whether that has changed the entry.
    pub fn set(&mut self, service: ServiceIndex, entry: CensusEntry) -> bool {
        let (cohort, current) = &mut self.members[service.get()];
        let before = std::mem::replace(current, entry);
        if before != entry {
            for &at in &self.cohorts[*cohort as usize] {
                let tally = &mut self.domains[at].tally;
                *tally.of(before) -= 1;
                *tally.of(entry) += 1;
            }
        }
        before != entry
    }

    pub fn in_domain(&self, domain: DomainIndex) -> impl Iterator<Item = &ServiceDomain> {
        let positions = self.by_domain.get(&domain).into_iter().flatten();
        positions.map(|&at| &self.domains[at])
    }

    /// Returns how a host counts for each of its services, with the same service in its group.
    pub fn of_host<'a>(
        &'a self,
        fleet: &'a Fleet,
        host: TargetIndex,
    ) -> impl Iterator<Item = (CensusEntry, &'a ServiceDomain)> {
        fleet.services_of(host).filter_map(|(number, _)| {
            let &(cohort, entry) = self.members.get(number.get())?;
            let in_group = *self.cohorts[cohort as usize].first()?;
            Some((entry, &self.domains[in_group]))
        })
    }
}
