//! Builds the index of failure domains, and patches it when few targets change.

use std::{
    hash::BuildHasher as _,
    net::IpAddr,
    sync::{Arc, OnceLock},
};

use foldhash::{HashMap, HashMapExt as _, quality::FixedState};
use heartprobe_fleet::{Class, Fleet};
use ipnet::IpNet;
use probe_common::index::{ClassIndex, TargetIndex};

use super::{Cohort, Domain, DomainInfo, Domains, Label, scope_hash};
use crate::IncidentScope;

/// A label value with fewer hosts than this explains nothing. Leaving such values out keeps the
/// index small if a label is unique to each host.
const MIN_LABELLED: u32 = 3;

/// Prefix lengths of networks: IPv4 and IPv6.
const PREFIXES: [[u8; 2]; 2] = [[24, 16], [64, 48]];

/// Returns the next hop to an address, for probes of a class.
type Gateway<'a> = &'a dyn Fn((IpAddr, &Class)) -> Option<IpAddr>;

/// Returns the network of an address at a level of [`PREFIXES`].
fn network(ip: IpAddr, level: usize) -> IpNet {
    let length = PREFIXES[usize::from(ip.is_ipv6())][level];
    IpNet::new(ip, length).map_or(ip.into(), |network| network.trunc())
}

impl Domains {
    /// Indexes a fleet. `gateway` returns the next hop to an address.
    pub fn new(fleet: &Arc<Fleet>, gateway: impl Fn((IpAddr, &Class)) -> Option<IpAddr>) -> Self {
        let mut domains = Self {
            fleet: fleet.clone(),
            cohorts: vec![Cohort::default()],
            cohort_of: vec![0; fleet.targets.len()],
            ..Self::default()
        };
        domains.index_labels(fleet);
        domains.index_classes(fleet);
        let mut hosts = fleet.iter().map(|(host, _)| host);
        domains.add_hosts(&mut hosts, HashMap::new(), &gateway);
        domains.max_cohorts = 2 * domains.cohorts.len();
        domains
    }

    /// Returns the index of a later fleet with the same routes; `None` if it must be rebuilt.
    pub fn patched(mut self, fleet: &Arc<Fleet>, gateway: Gateway<'_>) -> Option<Self> {
        let mut changed = fleet.changes_since(&self.fleet)?;
        self.fleet = fleet.clone();
        self.index_new_labels(fleet, &mut changed);
        let parents = self.of_parent.len();
        self.index_classes(fleet);
        if self.of_parent.len() != parents || self.cohorts.len() > self.max_cohorts {
            return None;
        }
        let len = self.cohort_of.len().max(fleet.targets.len());
        self.cohort_of.resize(len, 0);
        let mut left = HashMap::new();
        for host in &changed {
            let cohort = std::mem::take(&mut self.cohort_of[host.get()]) as usize;
            if cohort != 0 {
                self.cohorts[cohort].hosts -= 1;
                left.insert(self.cohorts[cohort].domains.clone(), cohort);
            }
        }
        let shrunk: Vec<_> = left.keys().flatten().copied().collect();
        self.add_hosts(&mut changed.into_iter(), left, gateway);
        self.forget_rare(shrunk).then_some(self)
    }

    fn number(&mut self, scope: IncidentScope) -> Domain {
        self.find(&scope).unwrap_or_else(|| {
            let number = Domain(self.all.len() as u32);
            let rehash = |&known: &Domain| scope_hash(&self.all[known].scope);
            self.numbers.insert_unique(scope_hash(&scope), number, rehash);
            self.all.push(DomainInfo { scope, size: 0, parent: None, overlaps: OnceLock::new() });
            number
        })
    }

    fn index_label(&mut self, label: &Label) -> Domain {
        if let Some(&domain) = self.of_label.get(label) {
            return domain;
        }
        let domain = self.number(IncidentScope::label(&label.0, &label.1));
        self.of_label.insert(label.clone(), domain);
        domain
    }

    /// Numbers the labels that enough targets have.
    fn index_labels(&mut self, fleet: &Fleet) {
        let mut hosts = vec![0_u32; fleet.labels.len() + 1];
        for (_, target) in fleet.iter() {
            hosts[target.labels as usize] += 1;
        }
        // Counting by hash takes a third of the memory, and a collision only indexes a rare label.
        let hash = |label: &Label| FixedState::default().hash_one(label);
        let mut counts: HashMap<u64, u32> = HashMap::new();
        for (set, hosts) in fleet.labels.iter().zip(&hosts[1..]) {
            for label in set.iter() {
                *counts.entry(hash(label)).or_default() += hosts;
            }
        }
        for label in fleet.labels.iter().flat_map(|set| set.iter()) {
            if counts[&hash(label)] >= MIN_LABELLED {
                self.index_label(label);
            }
        }
    }

    /// Numbers the labels that the `changed` hosts have made common enough, and adds the other
    /// hosts with these labels to them.
    fn index_new_labels(&mut self, fleet: &Fleet, changed: &mut Vec<TargetIndex>) {
        let targets = changed.iter().filter_map(|&host| fleet.target(host));
        let labels = targets.flat_map(|target| fleet.labels_of(target));
        let new: Vec<_> = labels.filter(|label| !self.of_label.contains_key(label)).collect();
        let mut hosts: HashMap<_, _> = new.iter().map(|&label| (label, Vec::new())).collect();
        for (host, target) in fleet.iter().take_while(|_| !new.is_empty()) {
            for label in fleet.labels_of(target) {
                if let Some(hosts) = hosts.get_mut(label) {
                    hosts.push(host);
                }
            }
        }
        for label in new {
            let hosts = hosts.remove(label).unwrap_or_default();
            if hosts.len() >= MIN_LABELLED as usize {
                self.index_label(label);
                changed.extend(hosts);
            }
        }
        changed.sort_unstable();
        changed.dedup();
    }

    /// Indexes the classes that are new.
    fn index_classes(&mut self, fleet: &Fleet) {
        // Targets of other groups may have the same label as their own.
        for label in fleet.groups.iter().flat_map(|group| group.labels.iter()) {
            self.index_label(label);
        }
        for (number, class) in fleet.classes.iter().enumerate().skip(self.of_class.len()) {
            let group = &fleet.groups[class.group as usize];
            let mut domains: Vec<_> =
                group.labels.iter().map(|label| self.of_label[label]).collect();
            domains.push(self.number(IncidentScope::label("group", &group.name)));
            domains.push(self.number(IncidentScope::Fleet));
            let mut below = vec![ClassIndex(number as u16)];
            while let Some(class) = below.pop() {
                for &parent in fleet.parents(class).iter().flatten() {
                    let Some(target) = fleet.target(parent) else {
                        continue;
                    };
                    let domain = self.number(IncidentScope::Parent(fleet.id_of(target)));
                    if !domains.contains(&domain) {
                        self.all[domain].parent = Some(parent);
                        self.of_parent.insert(parent, domain);
                        domains.push(domain);
                        below.push(target.class);
                    }
                }
            }
            self.of_class.push(domains);
        }
    }

    /// Puts each host into one of these `cohorts` or a new one, and counts all domains again.
    fn add_hosts(
        &mut self,
        hosts: &mut dyn Iterator<Item = TargetIndex>,
        mut cohorts: HashMap<Box<[Domain]>, usize>,
        gateway: Gateway<'_>,
    ) {
        let fleet = self.fleet.clone();
        let mut of_subnet = HashMap::new();
        let mut previous = None;
        let mut cohort = 0;
        let mut host_domains = Vec::new();
        for (host, target) in hosts.filter_map(|host| Some((host, fleet.target(host)?))) {
            let ip = target.address.map(|at| at.ip());
            let subnet = ip.map(|ip| (network(ip, 0), gateway((ip, fleet.class_of(target)))));
            let parent = self.as_parent(host);
            // Neighbours usually belong to one cohort.
            let traits = Some((target.class, target.labels, subnet, parent));
            if std::mem::replace(&mut previous, traits) != traits {
                let of_subnet: &Vec<_> = of_subnet.entry(subnet).or_insert_with(|| {
                    let scopes = subnet.into_iter().flat_map(|(narrow, next_hop)| {
                        [narrow, network(narrow.addr(), 1)]
                            .map(|network| IncidentScope::Network(network.to_string()))
                            .into_iter()
                            .chain(next_hop.map(IncidentScope::Gateway))
                    });
                    scopes.map(|scope| self.number(scope)).collect()
                });
                let labels = fleet.labels_of(target).iter();
                let domains = self.of_class[target.class.get()]
                    .iter()
                    .chain(labels.filter_map(|label| self.of_label.get(label)))
                    .chain(of_subnet)
                    .chain(&parent);
                host_domains.clear();
                host_domains.extend(domains);
                cohort = cohorts.get(&host_domains[..]).copied().unwrap_or_else(|| {
                    cohorts.insert(host_domains[..].into(), self.cohorts.len());
                    self.cohorts.push(Cohort::default());
                    self.cohorts.len() - 1
                });
            }
            self.cohorts[cohort].hosts += 1;
            self.cohort_of[host.get()] = cohort as u32;
        }
        for (domains, cohort) in cohorts {
            self.cohorts[cohort].domains = domains;
        }
        self.count();
    }

    fn count(&mut self) {
        for domain in &mut self.all {
            domain.size = 0;
            domain.overlaps = OnceLock::new();
        }
        self.hosts = 0;
        for cohort in &self.cohorts {
            self.hosts += cohort.hosts;
            for &domain in &cohort.domains {
                self.all[domain].size += cohort.hosts;
            }
        }
    }

    /// Forgets the networks and gateways among these domains that have lost their last host.
    /// Returns false if a label has become too rare for the index, which takes a new one.
    fn forget_rare(&mut self, shrunk: Vec<Domain>) -> bool {
        for domain in shrunk {
            let DomainInfo { scope, size, .. } = &self.all[domain];
            match (scope, size) {
                (IncidentScope::Network(_) | IncidentScope::Gateway(_), 0) => {
                    let entry =
                        self.numbers.find_entry(scope_hash(scope), |&number| number == domain);
                    if let Ok(entry) = entry {
                        entry.remove();
                    }
                }
                (IncidentScope::Labels(labels), ..MIN_LABELLED) if labels[0].0 != "group" => {
                    return false;
                }
                _ => {}
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::churn::fleets;

    /// Returns the size, the hosts and the overlaps of each scope.
    fn describe(domains: &Domains) -> BTreeMap<String, impl PartialEq + std::fmt::Debug> {
        let name = |domain: Domain| domains.all[domain].scope.to_string();
        let describe = |&domain: &Domain| {
            let overlaps = domains.overlaps(domain).iter();
            let overlaps: BTreeMap<_, _> =
                overlaps.map(|(&other, size)| (name(other), size)).collect();
            let hosts = domains.hosts_in(&|of_host| of_host.contains(&domain));
            (name(domain), (domains.all[domain].size, hosts, overlaps))
        };
        domains.numbers.iter().map(describe).collect()
    }

    #[test]
    fn patched_domains_equal_new_ones() {
        let gateway = |(ip, _): (IpAddr, &Class)| Some(network(ip, 1).addr());
        let mut known = Domains::default();
        let mut patches = 0;
        for fleet in fleets().take(400) {
            let new = Domains::new(&fleet, gateway);
            let patched = known.patched(&fleet, &gateway);
            if let Some(patched) = &patched {
                assert_eq!((patched.hosts, describe(patched)), (new.hosts, describe(&new)));
                patches += 1;
            }
            known = patched.unwrap_or(new);
        }
        assert!(patches > 200, "{patches}");
    }
}
