//! Counts the hosts of each failure domain by their standing, for rule 3.

use std::{collections::BTreeSet, hash::BuildHasher as _, ops::Index, sync::Arc};

use foldhash::{HashMap, HashSet, fast::FixedState};
use hashbrown::HashTable;
use heartprobe_fleet::{Fleet, Group, Target};
use probe_common::index::TargetIndex;

use super::standing::Standing;
use crate::{
    IncidentScope,
    tracker::thresholds::{MANY_HOSTS, MIN_GROUP_HOSTS, MIN_SHARED_HOSTS},
};

pub type DomainIndex = usize;

/// Rule 3, without the minimum of hosts. `size` leaves out announced and excused hosts.
pub const fn is_emergency(unannounced: u32, size: u32) -> bool {
    2 * unannounced >= size || unannounced >= MANY_HOSTS && 10 * unannounced >= size
}

/// A scope in one allocation. Unpacked, the labels of a rack take seven, and eight times the memory.
#[derive(Debug, PartialEq, Eq, Hash)]
struct PackedScope(Box<[u8]>);

impl PackedScope {
    fn new(scope: &IncidentScope) -> Self {
        let bytes = postcard::to_allocvec(scope).expect("a vector takes any scope");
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
    counts: [u32; Standing::Maintenance as usize + 1],
}

impl FailureDomain {
    pub fn count(&self, standings: &[Standing]) -> u32 {
        standings
            .iter()
            .map(|&standing| self.counts[standing as usize])
            .sum()
    }

    pub fn listed(&self) -> u32 {
        self.counts.iter().sum()
    }

    pub fn scope(&self) -> IncidentScope {
        postcard::from_bytes(&self.scope.0).expect("it was packed from a scope")
    }

    pub const fn min_hosts(&self) -> u32 {
        if self.is_group {
            MIN_GROUP_HOSTS
        } else {
            MIN_SHARED_HOSTS
        }
    }

    /// Rule 3, if the hosts with these standings count as unannounced too.
    pub fn is_emergency_with(&self, others: &[Standing]) -> bool {
        let failed = self.count(&[Standing::Unannounced]) + self.removed + self.count(others);
        let healthy = [Standing::Up, Standing::Gathering].into_iter();
        let healthy = healthy.filter(|standing| !others.contains(standing));
        let healthy: u32 = healthy.map(|standing| self.count(&[standing])).sum();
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
    standings: Vec<Standing>,
    changed: BTreeSet<DomainIndex>,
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
            standings: vec![Standing::Up; fleet.targets.len()],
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
        self.changed = (0..self.domains.len()).collect();
        let len = self.cohort_of.len().max(fleet.targets.len());
        self.cohort_of.resize(len, 0);
        self.standings.resize(len, Standing::Up);
        for &host in changed {
            self.set(host, Standing::Up);
            let cohort = std::mem::take(&mut self.cohort_of[host.get()]);
            for &domain in &*self.cohorts[cohort as usize] {
                self.domains[domain].counts[Standing::Up as usize] -= 1;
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
        let (mut by_zone, mut previous, mut cohort) = (HashMap::default(), None, 0);
        for (host, target) in hosts.filter_map(|host| Some((host, fleet.target(host)?))) {
            let traits = Some((target.class, target.labels));
            if std::mem::replace(&mut previous, traits) != traits {
                let key = (target.class, fleet.zone_of(target, topology));
                cohort = *(by_zone.entry(key))
                    .or_insert_with_key(|(_, zone)| self.cohort(fleet, target, zone));
            }
            self.cohort_of[host.get()] = cohort as u32;
            for &domain in &*self.cohorts[cohort] {
                self.domains[domain].counts[Standing::Up as usize] += 1;
            }
        }
    }

    /// Returns the cohort of a target in this zone, which is added if it is new.
    fn cohort(&mut self, fleet: &Fleet, target: &Target, zone: &[(&str, &str)]) -> usize {
        let scope = |labels: &[(&str, &str)]| {
            let labels = labels
                .iter()
                .map(|&(name, value)| (name.into(), value.into()));
            IncidentScope::Labels(labels.collect::<BTreeSet<_>>().into_iter().collect())
        };
        let (mut domains, mut wider) = (BTreeSet::new(), None);
        for level in 1..=zone.len() {
            let domain = self.number(&scope(&zone[..level]));
            self.domains[domain].wider = wider.replace(domain);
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
            let (number, scope) = (self.domains.len(), PackedScope::new(scope));
            let rehash = |&known: &DomainIndex| hash(&self.domains[known].scope);
            self.numbers.insert_unique(hash(&scope), number, rehash);
            self.changed.insert(number);
            self.domains.push(FailureDomain {
                scope,
                is_group,
                wider: None,
                removed: 0,
                counts: Default::default(),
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
        let empty = self
            .groups(fleet)
            .filter(|&(domain, _)| self[domain].listed() == 0);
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

    pub fn standing(&self, host: TargetIndex) -> Standing {
        *self.standings.get(host.get()).unwrap_or(&Standing::Up)
    }

    pub(super) fn set(&mut self, host: TargetIndex, standing: Standing) {
        let Some(current) =
            (self.standings.get_mut(host.get())).filter(|current| **current != standing)
        else {
            return;
        };
        let before = std::mem::replace(current, standing);
        for &domain in &*self.cohorts[self.cohort_of[host.get()] as usize] {
            self.domains[domain].counts[before as usize] -= 1;
            self.domains[domain].counts[standing as usize] += 1;
            self.changed.insert(domain);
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
            self.changed.insert(domain);
        }
    }

    /// Returns the domains in which a rule may apply.
    pub fn changed(&self) -> impl Iterator<Item = DomainIndex> {
        self.changed.iter().copied()
    }

    /// Notes that the rules have been applied. An emergency that has not paged is checked again.
    pub fn settle(&mut self) {
        (self.changed).retain(|&domain| self.domains[domain].is_emergency_with(&[]));
    }
}

#[test]
fn patched_census_equals_a_new_one() {
    let topology = ["site".to_owned(), "rack".to_owned()];
    let describe = |census: &Census, host| {
        let domains = census.domains_of(host).iter().map(|&domain| {
            let FailureDomain { wider, counts, .. } = &census[domain];
            (
                census[domain].scope().to_string(),
                wider.map(|wider| census[wider].scope().to_string()),
                *counts,
            )
        });
        (
            census.domains.len(),
            census.standing(host),
            domains.collect::<BTreeSet<_>>(),
        )
    };
    let (mut known, mut old, mut patches) =
        (Census::default(), std::sync::Arc::<Fleet>::default(), 0);
    for fleet in crate::tests::churn::fleets().take(400) {
        let (mut new, changed) = (Census::new(&fleet, &topology), fleet.changes_since(&old));
        if let Some((host, _)) = old.iter().nth(patches % 100) {
            known.set(host, Standing::Announced);
        }
        for (host, _) in fleet.iter() {
            if changed.as_ref().is_some_and(|all| !all.contains(&host)) {
                new.set(host, known.standing(host));
            }
        }
        let patched = changed.and_then(|changed| known.patched(&fleet, &topology, &changed));
        if let Some(patched) = &patched {
            for host in (0..100).map(TargetIndex) {
                assert_eq!(describe(patched, host), describe(&new, host));
            }
            patches += 1;
        }
        (known, old) = (patched.unwrap_or(new), fleet);
    }
    assert!(patches > 200, "{patches}");
}

#[test]
fn scope_of_each_kind_of_domain_survives_packing() {
    let parent = heartprobe_fleet::TargetId {
        group: "switches".into(),
        target: "tor-1".into(),
    };
    let mut census = Census::default();
    for scope in [
        IncidentScope::label("rack", "r1"),
        IncidentScope::Parent(parent),
        IncidentScope::Fleet,
    ] {
        let domain = census.number(&scope);
        assert_eq!(census.find(&scope), Some(domain));
        assert_eq!(census[domain].scope(), scope);
    }
}
