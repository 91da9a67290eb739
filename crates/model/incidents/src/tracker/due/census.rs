//! Counts the hosts of each failure domain by their standing, for rules 3 and 5.
//!
//! A death is judged among all hosts, whatever their services do. A dead service is judged among
//! the hosts that have it, see [`services`]. So a lasting failure of one service decides nothing
//! about another failure.

pub mod services;
pub mod tally;

use std::{collections::BTreeSet, hash::BuildHasher as _, ops::Index, sync::Arc};

use foldhash::{HashMap, HashSet, fast::FixedState};
use hashbrown::HashTable;
use heartprobe_fleet::{Fleet, Group, Target};
use probe_common::index::TargetIndex;

use self::{
    services::{ServiceCensus, ServiceDomain},
    tally::{HostTally, is_emergency},
};
use super::standing::{self, CensusEntry, Standing};
use crate::{
    IncidentScope,
    tracker::{
        clocks::known::KnownHosts,
        thresholds::{MIN_GROUP_HOSTS, MIN_SHARED_HOSTS},
    },
};

pub type DomainIndex = usize;

/// A scope in one allocation. Unpacked, the labels of a rack take seven, and eight times the memory.
#[derive(Debug, PartialEq, Eq, Hash)]
struct PackedScope(Box<[u8]>);

impl PackedScope {
    fn new(scope: &IncidentScope) -> Self {
        let bytes = postcard::to_vec(scope).expect("a vector takes any scope");
        Self(bytes[..].into())
    }
}

#[derive(Debug)]
pub struct FailureDomain {
    scope: PackedScope,
    is_group: bool,
    /// The next coarser zone, if this is a zone.
    pub wider: Option<DomainIndex>,
    /// The hosts that were removed while they were unannounced.
    pub removed: u32,
    pub tally: HostTally,
    /// Whether it is a zone below the coarsest level, or the hosts of a parent.
    pub is_part: bool,
    /// Whether [`Census::changed`] has it.
    is_changed: bool,
}

impl FailureDomain {
    pub fn count(&self, standings: &[Standing]) -> u32 {
        self.tally.count(standings)
    }

    pub fn listed(&self) -> u32 {
        self.tally.listed()
    }

    pub fn scope(&self) -> IncidentScope {
        postcard::from_bytes(&self.scope.0).expect("it was packed from a scope")
    }

    pub const fn min_hosts(&self) -> u32 {
        if self.is_group { MIN_GROUP_HOSTS } else { MIN_SHARED_HOSTS }
    }

    /// Rule 3 for deaths, if the hosts with these standings count as unannounced too.
    pub fn is_emergency_with(&self, others: &[Standing]) -> bool {
        let (failed, healthy) = self.tally.without_services().split(others);
        self.is_half(failed + self.removed, healthy)
    }

    fn is_half(&self, failed: u32, healthy: u32) -> bool {
        failed >= self.min_hosts() && is_emergency(failed, failed + healthy)
    }
}

/// The groups, zones, groups within the coarsest zones, hosts of each parent, and the fleet.
#[derive(Debug, Default)]
pub struct Census {
    domains: Vec<FailureDomain>,
    /// By the hash of the scope. A map would keep a second copy of the labels of each rack.
    numbers: HashTable<DomainIndex>,
    /// Sets of domains. The first is empty, and stands for free indexes.
    cohorts: Vec<Arc<[DomainIndex]>>,
    cohort_numbers: HashMap<Arc<[DomainIndex]>, usize>,
    /// By target.
    cohort_of: Vec<u32>,
    entries: Vec<CensusEntry>,
    changed: Vec<DomainIndex>,
    /// Counted at the first outage after a change of the fleet, and then kept up to date.
    services: Option<ServiceCensus>,
}

impl Index<DomainIndex> for Census {
    type Output = FailureDomain;

    fn index(&self, domain: DomainIndex) -> &FailureDomain {
        &self.domains[domain]
    }
}

fn hash(scope: &PackedScope) -> u64 {
    FixedState::default().hash_one(scope)
}

impl Census {
    /// Counts all hosts as up.
    pub fn new(fleet: &Fleet, topology: &[String]) -> Self {
        let mut census = Self {
            cohorts: vec![Arc::default()],
            cohort_of: vec![0; fleet.targets.len()],
            entries: vec![CensusEntry::UP; fleet.targets.len()],
            ..Self::default()
        };
        for group in fleet.groups.iter().filter(|group| !group.gone) {
            census.number(&IncidentScope::label("group", &group.name));
        }
        census.add_hosts(fleet, topology, &mut fleet.iter().map(|(host, _)| host));
        census
    }

    /// Returns the census of a later fleet with the same topology. The `changed` hosts are up, and
    /// the others keep their standing. Returns `None` if a domain has no host left, because none
    /// can be removed.
    pub fn patched(
        mut self,
        fleet: &Fleet,
        topology: &[String],
        changed: &[TargetIndex],
    ) -> Option<Self> {
        self.set_removed(std::iter::empty());
        self.services = None;
        (0..self.domains.len()).for_each(|domain| self.note_change(domain));
        let len = self.cohort_of.len().max(fleet.targets.len());
        self.cohort_of.resize(len, 0);
        self.entries.resize(len, CensusEntry::UP);
        for &host in changed {
            self.set_entry(host, CensusEntry::UP);
            let cohort = std::mem::take(&mut self.cohort_of[host.get()]);
            for &domain in &*self.cohorts[cohort as usize] {
                *self.domains[domain].tally.of(CensusEntry::UP) -= 1;
            }
        }
        self.add_hosts(fleet, topology, &mut changed.iter().copied());
        // The groups come first, and may be empty.
        let groups = fleet.groups.iter().filter(|group| !group.gone).count();
        let mut others = self.domains.iter().skip(groups);
        others.all(|domain| domain.listed() > 0).then_some(self)
    }

    fn add_hosts(
        &mut self,
        fleet: &Fleet,
        topology: &[String],
        hosts: &mut dyn Iterator<Item = TargetIndex>,
    ) {
        let mut by_zone = HashMap::default();
        let mut previous = None;
        let mut cohort = 0;
        for (host, target) in hosts.filter_map(|host| Some((host, fleet.target(host)?))) {
            let traits = Some((target.class, target.labels));
            if std::mem::replace(&mut previous, traits) != traits {
                let key = (target.class, fleet.zone_of(target, topology));
                cohort = *by_zone
                    .entry(key)
                    .or_insert_with_key(|(_, zone)| self.cohort(fleet, target, zone));
            }
            self.cohort_of[host.get()] = cohort as u32;
            for &domain in &*self.cohorts[cohort] {
                *self.domains[domain].tally.of(CensusEntry::UP) += 1;
            }
        }
    }

    /// Returns the cohort of a target in this zone, which is added if it is new.
    fn cohort(&mut self, fleet: &Fleet, target: &Target, zone: &[(&str, &str)]) -> usize {
        let scope = |labels: &[(&str, &str)]| {
            let labels = labels.iter().map(|&(name, value)| (name.into(), value.into()));
            IncidentScope::Labels(labels.collect::<BTreeSet<_>>().into_iter().collect())
        };
        let mut domains = BTreeSet::new();
        let mut wider = None;
        for level in 1..=zone.len() {
            let domain = self.number(&scope(&zone[..level]));
            self.domains[domain].wider = wider.replace(domain);
            self.domains[domain].is_part = level > 1;
            domains.insert(domain);
        }
        let group = ("group", &*fleet.group_of(target).name);
        domains.insert(self.number(&scope(&[group])));
        domains.extend(zone.first().map(|&top| self.number(&scope(&[group, top]))));
        domains.insert(self.number(&IncidentScope::Fleet));
        let mut below = vec![target.class];
        while let Some(class) = below.pop() {
            let parents = fleet.parents(class).iter().flatten();
            for parent in parents.filter_map(|&parent| fleet.target(parent)) {
                if domains.insert(self.number(&IncidentScope::Parent(fleet.id_of(parent)))) {
                    below.push(parent.class);
                }
            }
        }
        let number = self.cohort_numbers.entry(domains.into_iter().collect());
        *number.or_insert_with_key(|domains| {
            self.cohorts.push(domains.clone());
            self.cohorts.len() - 1
        })
    }

    fn number(&mut self, scope: &IncidentScope) -> DomainIndex {
        self.find(scope).unwrap_or_else(|| {
            let is_group = matches!(scope, IncidentScope::Labels(labels)
                if labels.len() == 1 && labels[0].0 == "group");
            let is_part = matches!(scope, IncidentScope::Parent(_));
            let number = self.domains.len();
            let scope = PackedScope::new(scope);
            let rehash = |&known: &DomainIndex| hash(&self.domains[known].scope);
            self.numbers.insert_unique(hash(&scope), number, rehash);
            self.changed.push(number);
            self.domains.push(FailureDomain {
                scope,
                is_group,
                wider: None,
                removed: 0,
                tally: HostTally::default(),
                is_part,
                is_changed: true,
            });
            number
        })
    }

    pub fn find(&self, scope: &IncidentScope) -> Option<DomainIndex> {
        let scope = PackedScope::new(scope);
        let has_scope = |&known: &DomainIndex| self.domains[known].scope == scope;
        self.numbers.find(hash(&scope), has_scope).copied()
    }

    /// Returns the groups of the counted fleet with their domains, which come first.
    pub fn groups<'a>(
        &self,
        fleet: &'a Fleet,
    ) -> impl Iterator<Item = (DomainIndex, &'a Group)> + use<'a> {
        (0..self.domains.len()).zip(fleet.groups.iter().filter(|group| !group.gone))
    }

    /// Returns the keys of the groups that list no host.
    pub fn empty_groups(&self, fleet: &Fleet) -> HashSet<u64> {
        let empty = self.groups(fleet).filter(|&(domain, _)| self[domain].listed() == 0);
        empty.map(|(_, group)| Group::key(&group.name)).collect()
    }

    pub fn domains_of(&self, host: TargetIndex) -> &[DomainIndex] {
        let cohort = self.cohort_of.get(host.get());
        cohort.map_or(&[], |&cohort| &self.cohorts[cohort as usize])
    }

    /// Returns the domain of a host's group.
    pub fn group_of(&self, host: TargetIndex) -> Option<DomainIndex> {
        self.domains_of(host).first().copied()
    }

    pub fn entry(&self, host: TargetIndex) -> CensusEntry {
        *self.entries.get(host.get()).unwrap_or(&CensusEntry::UP)
    }

    pub fn standing(&self, host: TargetIndex) -> Standing {
        self.entry(host).standing
    }

    /// Counts a host and its services.
    pub(super) fn set(&mut self, known: KnownHosts<'_>, host: TargetIndex, standing: Standing) {
        self.set_entry(host, standing::entry(known, host, standing));
        self.set_services(known, host);
    }

    fn set_entry(&mut self, host: TargetIndex, entry: CensusEntry) {
        let Some(current) = self.entries.get_mut(host.get()).filter(|current| **current != entry)
        else {
            return;
        };
        let before = std::mem::replace(current, entry);
        for &domain in &*self.cohorts[self.cohort_of[host.get()] as usize] {
            let tally = &mut self.domains[domain].tally;
            *tally.of(before) -= 1;
            *tally.of(entry) += 1;
        }
        self.note_change_around(host);
    }

    fn set_services(&mut self, known: KnownHosts<'_>, host: TargetIndex) {
        let whole = self.entry(host);
        let Some(services) = &mut self.services else {
            return;
        };
        let state = known.clocks.get(host);
        let mut is_changed = false;
        for (number, service) in known.fleet.services_of(host) {
            is_changed |= services.set(number, standing::of_service(state, whole, &service.name));
        }
        if is_changed {
            self.note_change_around(host);
        }
    }

    /// Begins to count by service.
    pub(super) fn count_services(&mut self, known: KnownHosts<'_>) {
        self.services = Some(ServiceCensus::new(known.fleet, self));
        let unjudged = known.inventory.unjudged.iter().map(|listing| listing.0);
        for host in known.clocks.hosts().into_iter().chain(unjudged) {
            self.set_services(known, host);
        }
    }

    pub const fn services(&self) -> Option<&ServiceCensus> {
        self.services.as_ref()
    }

    /// Returns the tally of a domain for a service, or else for deaths.
    pub fn tally(&self, domain: DomainIndex, service: Option<&str>) -> HostTally {
        let mut services = self.services.iter().flat_map(|all| all.in_domain(domain));
        let found = service.and_then(|name| services.find(|found| *found.service == *name));
        found.map_or_else(|| self[domain].tally.without_services(), |found| found.tally)
    }

    /// Returns the services for which rule 3 applies to a domain.
    pub fn service_emergencies(
        &self,
        domain: DomainIndex,
        others: &[Standing],
    ) -> impl Iterator<Item = &ServiceDomain> {
        let counted = &self[domain];
        let services = self.services.iter().filter(|_| counted.tally.with_dead_services() > 0);
        let services = services.flat_map(move |services| services.in_domain(domain));
        services.filter(move |service| self.is_emergency_of(counted, service, others))
    }

    /// Rule 3 for a service. Dead hosts count, but are no emergency of the service by themselves.
    fn is_emergency_of(
        &self,
        domain: &FailureDomain,
        service: &ServiceDomain,
        others: &[Standing],
    ) -> bool {
        let tally = &service.tally;
        if tally.count_by_service(&[Standing::Unannounced]) + tally.count_by_service(others) == 0 {
            return false;
        }
        let (failed, mut healthy) = tally.split(others);
        // A group within a rack is no failure domain, or a deploy in rack order would page.
        if domain.is_part && service.groups.len() == 1 {
            let (_, alive) = domain.tally.without_services().split(others);
            healthy = healthy.max(alive.saturating_sub(tally.with_dead_services()));
        }
        // A removed host is taken to have had the services of its group.
        let groups = service.groups.iter().take_while(|_| domain.removed > 0);
        let removed: u32 = groups.map(|&group| self[group].removed).sum();
        domain.is_half(failed + removed.min(domain.removed), healthy)
    }

    /// Returns whether rule 3 applies to a domain, for its deaths or for a service.
    pub fn has_emergency(&self, domain: DomainIndex, others: &[Standing]) -> bool {
        self[domain].is_emergency_with(others)
            || self.service_emergencies(domain, others).next().is_some()
    }

    fn note_change(&mut self, domain: DomainIndex) {
        if !std::mem::replace(&mut self.domains[domain].is_changed, true) {
            self.changed.push(domain);
        }
    }

    fn note_change_around(&mut self, host: TargetIndex) {
        for at in 0..self.domains_of(host).len() {
            self.note_change(self.domains_of(host)[at]);
        }
    }

    /// Counts the removed hosts again. `scopes` has each domain of each such host.
    pub fn set_removed<'a>(&mut self, scopes: impl Iterator<Item = &'a IncidentScope>) {
        for domain in &mut self.domains {
            domain.removed = 0;
        }
        for scope in scopes {
            let domain = self.number(scope);
            self.domains[domain].removed += 1;
            self.note_change(domain);
        }
    }

    /// Returns the domains in which a rule may apply.
    pub fn changed(&self) -> impl Iterator<Item = DomainIndex> {
        self.changed.iter().copied()
    }

    /// Notes that the rules have been applied. An emergency that has not paged is checked again.
    pub fn settle(&mut self) {
        for domain in std::mem::take(&mut self.changed) {
            self.domains[domain].is_changed = false;
            if self.has_emergency(domain, &[]) {
                self.note_change(domain);
            }
        }
    }
}

#[cfg(test)]
mod tests;
