//! The failure domains of a fleet: every label value, parent, network and gateway, with its number of hosts.

mod indexing;
mod number;

use std::{
    collections::BTreeMap,
    hash::BuildHasher as _,
    sync::{Arc, OnceLock},
};

use foldhash::{HashMap, fast::FixedState};
use hashbrown::HashTable;
use heartprobe_fleet::{Fleet, Target};
use probe_common::index::TargetIndex;

#[doc(hidden)]
pub use self::number::Domain;
use crate::IncidentScope;

/// A name and a value.
type Label = (Arc<str>, Arc<str>);

/// The domains that some hosts share, and the number of these hosts.
#[doc(hidden)]
pub type CohortRun<'a> = (&'a [Domain], u32);

/// What is known of a domain.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct DomainInfo {
    pub scope: IncidentScope,
    pub size: u32,
    /// The switch or router, if the domain consists of it and the hosts behind it.
    pub parent: Option<TargetIndex>,
    /// How many hosts it shares with each other domain.
    overlaps: OnceLock<HashMap<Domain, u32>>,
}

/// Hosts that are in the same domains.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Cohort {
    pub domains: Box<[Domain]>,
    pub hosts: u32,
}

/// An index of one fleet. It has far fewer cohorts than hosts, so questions about the whole fleet read those.
#[derive(Clone, Debug, Default)]
pub struct Domains {
    fleet: Arc<Fleet>,
    #[doc(hidden)]
    pub all: Vec<DomainInfo>,
    #[doc(hidden)]
    pub hosts: u32,
    /// By the hash of the scope. A map would keep a second copy of each scope.
    numbers: HashTable<Domain>,
    of_label: HashMap<Label, Domain>,
    of_class: Vec<Vec<Domain>>,
    /// The first one is empty, and stands for free indexes.
    #[doc(hidden)]
    pub cohorts: Vec<Cohort>,
    /// Patches leave empty and duplicate cohorts behind, up to this number of all.
    max_cohorts: usize,
    /// By target.
    cohort_of: Vec<u32>,
    of_parent: HashMap<TargetIndex, Domain>,
}

/// A scope in the numbers of one index.
#[doc(hidden)]
pub enum Extent {
    Host(TargetIndex),
    /// The hosts that are in all of these.
    Domains(Vec<Domain>),
    /// Labels that too few hosts have to be in the index.
    Labels(Vec<(String, String)>),
    Empty,
}

fn scope_hash(scope: &IncidentScope) -> u64 {
    FixedState::default().hash_one(scope)
}

impl Domains {
    /// Returns the fleet that it indexes.
    pub const fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    /// Returns the numbers of all domains, in ascending order.
    #[doc(hidden)]
    pub fn numbers(&self) -> impl Iterator<Item = Domain> + use<> {
        (0..self.all.len() as u32).map(Domain)
    }

    fn find(&self, scope: &IncidentScope) -> Option<Domain> {
        let has_scope = |&known: &Domain| self.all[known].scope == *scope;
        self.numbers.find(scope_hash(scope), has_scope).copied()
    }

    /// Returns how many hosts a domain shares with each other one.
    pub(crate) fn overlaps(&self, domain: Domain) -> &HashMap<Domain, u32> {
        self.all[domain].overlaps.get_or_init(|| {
            let runs = self.cohorts.iter().map(|cohort| (&*cohort.domains, cohort.hosts));
            self.overlaps_among(domain, runs)
        })
    }

    /// Returns how many of some hosts a domain shares with each other one.
    pub(crate) fn overlaps_among<'a>(
        &self,
        domain: Domain,
        runs: impl Iterator<Item = CohortRun<'a>>,
    ) -> HashMap<Domain, u32> {
        HashMap::from_iter(self.tally(runs.filter(|run| run.0.contains(&domain))))
    }

    /// Returns the number of a host's cohort.
    #[doc(hidden)]
    pub fn cohort(&self, host: TargetIndex) -> usize {
        self.cohort_of.get(host.get()).map_or(0, |&cohort| cohort as usize)
    }

    /// Returns the domains of a host.
    #[doc(hidden)]
    pub fn of(&self, host: TargetIndex) -> &[Domain] {
        &self.cohorts[self.cohort(host)].domains
    }

    /// Groups consecutive hosts of one cohort. Neighbours usually share theirs.
    #[doc(hidden)]
    pub fn runs(&self, hosts: &[TargetIndex]) -> Vec<CohortRun<'_>> {
        // With a loop for each lookup, the CPU overlaps the cache misses.
        let cohorts: Vec<_> = hosts.iter().map(|&host| self.cohort(host) as u32).collect();
        let run = |same: &[u32]| (&*self.cohorts[same[0] as usize].domains, same.len() as u32);
        cohorts.chunk_by(u32::eq).map(run).collect()
    }

    /// Returns each domain of some hosts with their number in it, in ascending order.
    #[doc(hidden)]
    pub fn tally<'a>(&self, runs: impl Iterator<Item = CohortRun<'a>>) -> Vec<(Domain, u32)> {
        let mut counts = vec![0; self.all.len()];
        let mut found = Vec::new();
        for (domains, hosts) in runs.filter(|run| run.1 > 0) {
            for &domain in domains {
                if counts[domain] == 0 {
                    found.push(domain);
                }
                counts[domain] += hosts;
            }
        }
        found.sort_unstable();
        found.into_iter().map(|domain| (domain, counts[domain])).collect()
    }

    /// Returns the hosts whose domains are `wanted`, in ascending order.
    #[doc(hidden)]
    pub fn hosts_in(&self, wanted: &dyn Fn(&[Domain]) -> bool) -> Vec<TargetIndex> {
        let is_wanted = |cohort: &Cohort| cohort.hosts > 0 && wanted(&cohort.domains);
        let is_wanted: Vec<_> = self.cohorts.iter().map(is_wanted).collect();
        let mut hosts = Vec::new();
        for (host, &cohort) in self.cohort_of.iter().enumerate() {
            if is_wanted[cohort as usize] {
                hosts.push(TargetIndex(host as u32));
            }
        }
        hosts
    }

    /// Returns the domain behind a host, if it is a parent.
    #[doc(hidden)]
    pub fn as_parent(&self, host: TargetIndex) -> Option<Domain> {
        self.of_parent.get(&host).copied()
    }

    /// Returns the parents of a host, their parents, and so on.
    #[doc(hidden)]
    pub fn ancestors(&self, host: TargetIndex) -> impl Iterator<Item = TargetIndex> {
        let domains = self
            .fleet
            .target(host)
            .into_iter()
            .flat_map(|target| &self.of_class[target.class.get()]);
        domains.filter_map(|&domain| self.all[domain].parent)
    }

    /// Returns whether a parent that failed together with `hosts` of its descendants is their cause. If most hosts behind it are fine,
    /// or fail later, the parent's failure is a separate outage.
    #[doc(hidden)]
    pub fn serves_mostly(&self, parent: TargetIndex, hosts: usize) -> bool {
        self.as_parent(parent).is_some_and(|domain| self.all[domain].size as usize <= 2 * hosts)
    }

    /// Returns the narrowest label or network that has all these hosts, or else the fleet.
    #[doc(hidden)]
    pub fn narrowest(&self, hosts: &[TargetIndex], topology: &[String]) -> IncidentScope {
        let mut common: Vec<_> =
            hosts.iter().take(1).flat_map(|&host| self.of(host).iter().copied()).collect();
        for &host in hosts {
            common.retain(|domain| self.of(host).contains(domain));
        }
        let common = common.into_iter().map(|domain| &self.all[domain]);
        let ranked = common.filter(|info| info.size < self.hosts).filter_map(|info| {
            // A few hosts share some label by chance, which would mislead.
            let chance =
                (f64::from(info.size) / f64::from(self.hosts)).powf(hosts.len() as f64 - 1.0);
            let rank = match &info.scope {
                IncidentScope::Labels(labels) if topology.contains(&labels[0].0) => 0,
                IncidentScope::Labels(labels) if labels[0].0 == "group" || chance < 0.01 => 1,
                IncidentScope::Network(_) if chance < 0.01 => 2,
                _ => return None,
            };
            Some(((info.size, rank, info.scope.to_string()), &info.scope))
        });
        let narrowest = ranked.min_by(|one, other| one.0.cmp(&other.0));
        narrowest.map_or(IncidentScope::Fleet, |(_, scope)| scope.clone())
    }

    /// Returns the number of hosts in a scope.
    #[doc(hidden)]
    pub fn size(&self, extent: &Extent) -> u32 {
        match extent {
            Extent::Domains(domains) if domains.len() == 1 => self.all[domains[0]].size,
            _ => self.hosts_of(extent).len() as u32,
        }
    }

    fn hosts_of(&self, extent: &Extent) -> Vec<TargetIndex> {
        match extent {
            Extent::Host(host) => vec![*host],
            Extent::Empty => Vec::new(),
            Extent::Domains(all) => {
                self.hosts_in(&|domains| all.iter().all(|one| domains.contains(one)))
            }
            Extent::Labels(_) => {
                let hosts = self.fleet.iter().map(|(host, _)| host);
                hosts.filter(|&host| self.contains(extent, host)).collect()
            }
        }
    }

    /// Returns one label of a scope if that selects the same hosts, as a unique rack name does.
    #[doc(hidden)]
    pub fn simplify(&self, scope: &IncidentScope) -> IncidentScope {
        let IncidentScope::Labels(labels) = scope else {
            return scope.clone();
        };
        let size = self.size(&self.extent(scope));
        let mut single = labels.iter().map(|(name, value)| IncidentScope::label(name, value));
        let same = single.find(|one| self.size(&self.extent(one)) == size);
        same.unwrap_or_else(|| scope.clone())
    }

    #[doc(hidden)]
    pub fn extent(&self, scope: &IncidentScope) -> Extent {
        let extent = match scope {
            IncidentScope::Target(id) => self.fleet.find(id).map(Extent::Host),
            IncidentScope::Labels(labels) => {
                let domains = labels
                    .iter()
                    .map(|(name, value)| self.find(&IncidentScope::label(name, value)));
                let domains = domains.collect::<Option<_>>();
                Some(domains.map_or_else(|| Extent::Labels(labels.clone()), Extent::Domains))
            }
            scope => self.find(scope).map(|domain| Extent::Domains(vec![domain])),
        };
        extent.unwrap_or(Extent::Empty)
    }

    #[doc(hidden)]
    pub fn contains(&self, extent: &Extent, host: TargetIndex) -> bool {
        match extent {
            Extent::Host(only) => *only == host,
            Extent::Domains(domains) => domains.iter().all(|domain| self.of(host).contains(domain)),
            Extent::Labels(labels) => self.fleet.target(host).is_some_and(|target| {
                labels.iter().all(|(name, value)| self.fleet.label_of(target, name) == Some(value))
            }),
            Extent::Empty => false,
        }
    }

    /// Returns a test for whether a host is in a scope.
    #[doc(hidden)]
    pub fn scope_filter(&self, scope: &IncidentScope) -> impl Fn(TargetIndex) -> bool {
        let is_unbounded = scope.is_unbounded();
        let extent = self.extent(scope);
        move |host| is_unbounded || self.contains(&extent, host)
    }

    /// Returns the labels that all hosts of a scope have.
    #[doc(hidden)]
    pub fn shared_labels(&self, extent: &Extent) -> BTreeMap<String, String> {
        self.labels_of(&self.hosts_of(extent))
    }

    /// Returns the labels that all these hosts have. `group` counts as one.
    #[doc(hidden)]
    pub fn labels_of(&self, hosts: &[TargetIndex]) -> BTreeMap<String, String> {
        let fleet = &*self.fleet;
        let labels_of = |target: &'_ Target| -> Vec<(Arc<str>, Arc<str>)> {
            let group = ("group".into(), fleet.group_of(target).name.clone());
            fleet.all_labels_of(target).cloned().chain([group]).collect()
        };
        let hosts: Vec<_> = hosts.iter().filter_map(|&host| fleet.target(host)).collect();
        let mut shared = hosts.first().map_or_default(|first| labels_of(first));
        for same in hosts.chunk_by(|one, next| (one.class, one.labels) == (next.class, next.labels))
        {
            let target = same[0];
            shared.retain(|label| match &*label.0 {
                "group" => fleet.group_of(target).name == label.1,
                _ => fleet.all_labels_of(target).any(|candidate| candidate == label),
            });
        }
        let shared = shared.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        shared.collect()
    }
}
