//! Counts the hosts of each failure domain by their standing, for rule 3.

use std::{collections::BTreeSet, ops::Index};

use foldhash::HashMap;
use heartprobe_fleet::{Fleet, Target};
use probe_common::index::TargetIndex;

use crate::{
    IncidentScope,
    tracker::thresholds::{MANY_HOSTS, MIN_GROUP_HOSTS, MIN_SHARED_HOSTS},
};

pub type DomainIndex = usize;

/// What a host means for the contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It is not known to be out of service.
    Up,
    /// It is silent, or waits a few seconds for the other verdicts of its outage.
    Gathering,
    Unannounced,
    /// It has never answered, and its time to boot has just ended.
    Unanswered,
    /// It has never answered, and a ticket counts it.
    Stale,
    Announced,
    /// It may be booting, or has had no verdict since it was down.
    Pending,
    Maintenance,
}

/// Rule 3, without the minimum of hosts. `size` leaves out announced and excused hosts.
pub const fn is_emergency(unannounced: u32, size: u32) -> bool {
    2 * unannounced >= size || unannounced >= MANY_HOSTS && 10 * unannounced >= size
}

#[derive(Debug)]
pub struct FailureDomain {
    pub scope: IncidentScope,
    /// The next coarser zone, if this is a zone.
    pub wider: Option<DomainIndex>,
    /// The hosts that were removed while they were unannounced.
    pub removed: u32,
    counts: [u32; Standing::Maintenance as usize + 1],
}

impl FailureDomain {
    pub fn count(&self, standings: &[Standing]) -> u32 {
        standings.iter().map(|&own| self.counts[own as usize]).sum()
    }

    pub fn listed(&self) -> u32 {
        self.counts.iter().sum()
    }

    /// Returns the name of the group that it consists of.
    pub fn group(&self) -> Option<&str> {
        match &self.scope {
            IncidentScope::Labels(labels) if labels.len() == 1 && labels[0].0 == "group" => {
                Some(&labels[0].1)
            }
            _ => None,
        }
    }

    pub fn min_hosts(&self) -> u32 {
        self.group().map_or(MIN_SHARED_HOSTS, |_| MIN_GROUP_HOSTS)
    }

    /// Rule 3, if the hosts with these standings count as unannounced too.
    pub fn is_emergency_with(&self, others: &[Standing]) -> bool {
        let failed = self.count(&[Standing::Unannounced]) + self.removed + self.count(others);
        let healthy = [Standing::Up, Standing::Gathering].into_iter();
        let healthy = healthy.filter(|own| !others.contains(own));
        let healthy: u32 = healthy.map(|own| self.count(&[own])).sum();
        failed >= self.min_hosts() && is_emergency(failed, failed + healthy)
    }
}

/// The groups, zones, groups within the coarsest zones, hosts of each parent, and the fleet.
#[derive(Debug, Default)]
pub struct Census {
    domains: Vec<FailureDomain>,
    numbers: HashMap<IncidentScope, DomainIndex>,
    /// Sets of domains. The first is empty, and stands for free indexes.
    cohorts: Vec<Box<[DomainIndex]>>,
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

impl Census {
    /// Counts all hosts as up.
    pub fn new(fleet: &Fleet, topology: &[String]) -> Self {
        let mut census = Self {
            cohorts: vec![Box::default()],
            cohort_of: vec![0; fleet.targets.len()],
            standings: vec![Standing::Up; fleet.targets.len()],
            ..Self::default()
        };
        for group in fleet.groups.iter().filter(|group| !group.gone) {
            census.number(IncidentScope::label("group", &group.name));
        }
        let (mut cohorts, mut previous, mut cohort) = (HashMap::default(), None, 0);
        for (host, target) in fleet.iter() {
            let traits = Some((target.class, target.labels));
            if std::mem::replace(&mut previous, traits) != traits {
                let key = (target.class, fleet.zone_of(target, topology));
                cohort = *(cohorts.entry(key))
                    .or_insert_with_key(|(_, zone)| census.add_cohort(fleet, target, zone));
            }
            census.cohort_of[host.get()] = cohort as u32;
            for &domain in &census.cohorts[cohort] {
                census.domains[domain].counts[Standing::Up as usize] += 1;
            }
        }
        census
    }

    fn add_cohort(&mut self, fleet: &Fleet, target: &Target, zone: &[(&str, &str)]) -> usize {
        let scope = |labels: &[(&str, &str)]| {
            let labels = labels
                .iter()
                .map(|&(name, value)| (name.into(), value.into()));
            IncidentScope::Labels(labels.collect::<BTreeSet<_>>().into_iter().collect())
        };
        let (mut domains, mut wider) = (BTreeSet::new(), None);
        for level in 1..=zone.len() {
            let domain = self.number(scope(&zone[..level]));
            self.domains[domain].wider = wider.replace(domain);
            domains.insert(domain);
        }
        let group = ("group", &*fleet.group_of(target).name);
        domains.insert(self.number(scope(&[group])));
        domains.extend(zone.first().map(|&top| self.number(scope(&[group, top]))));
        domains.insert(self.number(IncidentScope::Fleet));
        let mut below = vec![target.class];
        while let Some(class) = below.pop() {
            let parents = fleet.parents(class).iter().flatten();
            for parent in parents.filter_map(|&parent| fleet.target(parent)) {
                if domains.insert(self.number(IncidentScope::Parent(fleet.id_of(parent)))) {
                    below.push(parent.class);
                }
            }
        }
        self.cohorts.push(domains.into_iter().collect());
        self.cohorts.len() - 1
    }

    fn number(&mut self, scope: IncidentScope) -> DomainIndex {
        *self.numbers.entry(scope).or_insert_with_key(|scope| {
            self.changed.insert(self.domains.len());
            self.domains.push(FailureDomain {
                scope: scope.clone(),
                wider: None,
                removed: 0,
                counts: Default::default(),
            });
            self.domains.len() - 1
        })
    }

    pub fn find(&self, scope: &IncidentScope) -> Option<DomainIndex> {
        self.numbers.get(scope).copied()
    }

    pub fn domains_of(&self, host: TargetIndex) -> &[DomainIndex] {
        let cohort = self.cohort_of.get(host.get());
        cohort.map_or(&[], |&cohort| &self.cohorts[cohort as usize])
    }

    pub fn standing(&self, host: TargetIndex) -> Standing {
        *self.standings.get(host.get()).unwrap_or(&Standing::Up)
    }

    pub fn set(&mut self, host: TargetIndex, standing: Standing) {
        let Some(own) = (self.standings.get_mut(host.get())).filter(|own| **own != standing) else {
            return;
        };
        let before = std::mem::replace(own, standing);
        for &domain in &self.cohorts[self.cohort_of[host.get()] as usize] {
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
            let domain = self.number(scope.clone());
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
