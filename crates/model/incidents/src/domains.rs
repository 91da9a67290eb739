//! The failure domains of a fleet: every label value, parent, network and gateway, with its number of hosts.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
    sync::Arc,
};

use heartprobe_fleet::{Fleet, Target};
use ipnet::IpNet;
use probe_common::index::{ClassIndex, TargetIndex};

use crate::IncidentScope;

/// A label value with fewer hosts than this explains nothing. Leaving such values out keeps the index small if a label is unique to
/// each host.
const LEAST_LABELLED: u32 = 3;

/// Prefix lengths of networks: IPv4 and IPv6.
const PREFIXES: [[u8; 2]; 2] = [[24, 16], [64, 48]];

/// The number of a domain.
pub(crate) type Domain = usize;

/// What is known of a domain.
#[derive(Debug)]
pub(crate) struct DomainInfo {
    pub scope: IncidentScope,
    pub size: u32,
    /// The switch or router, if the domain consists of it and the hosts behind it.
    pub parent: Option<TargetIndex>,
}

/// An index of one fleet. Hosts share classes, label sets and subnets, so their domains are stored once for each of these.
#[derive(Debug)]
pub struct Domains {
    fleet: Arc<Fleet>,
    pub(crate) all: Vec<DomainInfo>,
    pub(crate) hosts: u32,
    numbers: HashMap<IncidentScope, Domain>,
    of_class: Vec<Vec<Domain>>,
    of_label_set: Vec<Box<[Domain]>>,
    of_subnet: Vec<Vec<Domain>>,
    /// By target.
    subnets: Vec<u32>,
    of_parent: HashMap<TargetIndex, Domain>,
}

/// A scope in the numbers of one index.
pub(crate) enum Extent {
    Host(TargetIndex),
    /// The hosts that are in all of these.
    Domains(Vec<Domain>),
    Empty,
}

impl Domains {
    /// Indexes a fleet. `gateway` returns the next hop to an address.
    pub fn new(fleet: &Arc<Fleet>, gateway: impl Fn(IpAddr) -> Option<IpAddr>) -> Self {
        let mut domains = Self {
            fleet: fleet.clone(),
            all: Vec::new(),
            hosts: 0,
            numbers: HashMap::new(),
            of_class: Vec::new(),
            of_label_set: Vec::new(),
            of_subnet: Vec::new(),
            subnets: vec![0; fleet.targets.len()],
            of_parent: HashMap::new(),
        };
        domains.index_labels(fleet);
        domains.index_classes(fleet);
        domains.index_subnets(fleet, gateway);
        let mut sizes = vec![0; domains.all.len()];
        for (host, _) in fleet.iter() {
            domains.of(host).for_each(|domain| sizes[domain] += 1);
            domains.hosts += 1;
        }
        for (domain, size) in domains.all.iter_mut().zip(sizes) {
            domain.size = size;
        }
        domains
    }

    /// Returns the fleet that it indexes.
    pub const fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    fn number(&mut self, scope: IncidentScope) -> Domain {
        *self.numbers.entry(scope).or_insert_with_key(|scope| {
            self.all.push(DomainInfo {
                scope: scope.clone(),
                size: 0,
                parent: None,
            });
            self.all.len() - 1
        })
    }

    fn index_labels(&mut self, fleet: &Fleet) {
        let mut hosts = vec![0_u32; fleet.labels.len() + 1];
        for (_, target) in fleet.iter() {
            hosts[target.labels as usize] += 1;
        }
        let mut labels: HashMap<(&str, &str), (u32, Option<Domain>)> = HashMap::new();
        for group in &fleet.groups {
            // Targets of other groups may have the same label as their own.
            labels.extend(
                group
                    .labels
                    .iter()
                    .map(|(name, value)| ((&**name, &**value), (LEAST_LABELLED, None))),
            );
        }
        for (set, hosts) in fleet.labels.iter().zip(&hosts[1..]) {
            for (name, value) in set.iter() {
                labels.entry((name, value)).or_default().0 += hosts;
            }
        }
        self.of_label_set.push(Box::default());
        for set in &fleet.labels {
            let domains = set.iter().filter_map(|(name, value)| {
                let (hosts, domain) = labels.get_mut(&(&**name, &**value))?;
                (*hosts >= LEAST_LABELLED).then(|| {
                    *domain.get_or_insert_with(|| self.number(IncidentScope::label(name, value)))
                })
            });
            let domains = domains.collect();
            self.of_label_set.push(domains);
        }
    }

    fn index_classes(&mut self, fleet: &Fleet) {
        for (number, class) in fleet.classes.iter().enumerate() {
            let group = &fleet.groups[class.group as usize];
            let labels = group
                .labels
                .iter()
                .map(|(name, value)| IncidentScope::label(name, value));
            let scopes = labels.chain([
                IncidentScope::label("group", &group.name),
                IncidentScope::Fleet,
            ]);
            let mut domains: Vec<_> = scopes.map(|scope| self.number(scope)).collect();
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

    fn index_subnets(&mut self, fleet: &Fleet, gateway: impl Fn(IpAddr) -> Option<IpAddr>) {
        let network = |ip: IpAddr, level: usize| {
            let length = PREFIXES[usize::from(ip.is_ipv6())][level];
            IpNet::new(ip, length).map_or(ip.into(), |network| network.trunc())
        };
        // Targets without an address.
        self.of_subnet.push(Vec::new());
        let mut numbers = HashMap::new();
        for (host, target) in fleet.iter() {
            let Some(ip) = target.address.map(|at| at.ip()) else {
                continue;
            };
            let next_hop = gateway(ip);
            let subnet = *numbers
                .entry((network(ip, 0), next_hop))
                .or_insert_with(|| {
                    let networks =
                        [0, 1].map(|level| IncidentScope::Network(network(ip, level).to_string()));
                    let scopes = networks
                        .into_iter()
                        .chain(next_hop.map(IncidentScope::Gateway));
                    let domains = scopes.map(|scope| self.number(scope)).collect();
                    self.of_subnet.push(domains);
                    self.of_subnet.len() as u32 - 1
                });
            self.subnets[host.get()] = subnet;
        }
    }

    /// Returns the domains of a host.
    pub(crate) fn of(&self, host: TargetIndex) -> impl Iterator<Item = Domain> {
        let shared = self.fleet.target(host).into_iter().flat_map(move |target| {
            let class = self.of_class[target.class.get()].iter();
            let labels = &self.of_label_set[target.labels as usize];
            class
                .chain(labels)
                .chain(&self.of_subnet[self.subnets[host.get()] as usize])
        });
        shared.copied().chain(self.as_parent(host))
    }

    /// Returns the domain behind a host, if it is a parent.
    pub(crate) fn as_parent(&self, host: TargetIndex) -> Option<Domain> {
        self.of_parent.get(&host).copied()
    }

    /// Returns the parents of a host, their parents, and so on.
    pub(crate) fn ancestors(&self, host: TargetIndex) -> impl Iterator<Item = TargetIndex> {
        let domains = self
            .fleet
            .target(host)
            .into_iter()
            .flat_map(|target| &self.of_class[target.class.get()]);
        domains.filter_map(|&domain| self.all[domain].parent)
    }

    /// Returns whether a parent that failed together with `hosts` of its descendants is their cause. If most hosts behind it are fine,
    /// or fail later, the parent's failure is a separate outage.
    pub(crate) fn serves_mostly(&self, parent: TargetIndex, hosts: usize) -> bool {
        self.as_parent(parent)
            .is_some_and(|domain| self.all[domain].size as usize <= 2 * hosts)
    }

    /// Returns whether most hosts of a scope with `total` hosts can be behind this parent.
    pub(crate) fn is_parent_of_scope(&self, parent: TargetIndex, total: u32) -> bool {
        self.as_parent(parent)
            .is_some_and(|domain| 2 * self.all[domain].size > total)
    }

    /// Returns the narrowest label or network that has all these hosts, or else the fleet.
    pub(crate) fn narrowest(&self, hosts: &[TargetIndex], topology: &[String]) -> IncidentScope {
        let mut common: Vec<_> = hosts
            .iter()
            .take(1)
            .flat_map(|&host| self.of(host))
            .collect();
        for &host in hosts {
            common.retain(|&domain| self.of(host).any(|own| own == domain));
        }
        let common = common.into_iter().map(|domain| &self.all[domain]);
        let ranked = common
            .filter(|info| info.size < self.hosts)
            .filter_map(|info| {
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

    /// Returns the number of hosts in a domain.
    pub(crate) fn size_of(&self, scope: &IncidentScope) -> u32 {
        self.numbers
            .get(scope)
            .map_or(0, |&domain| self.all[domain].size)
    }

    pub(crate) fn extent(&self, scope: &IncidentScope) -> Extent {
        let find = |scope: &IncidentScope| self.numbers.get(scope).copied();
        let extent = match scope {
            IncidentScope::Target(id) => self.fleet.find(id).map(Extent::Host),
            IncidentScope::Labels(labels) => {
                let domains = labels
                    .iter()
                    .map(|(name, value)| find(&IncidentScope::label(name, value)));
                domains.collect::<Option<_>>().map(Extent::Domains)
            }
            scope => find(scope).map(|domain| Extent::Domains(vec![domain])),
        };
        extent.unwrap_or(Extent::Empty)
    }

    pub(crate) fn contains(&self, extent: &Extent, host: TargetIndex) -> bool {
        match extent {
            Extent::Host(only) => *only == host,
            Extent::Domains(domains) => domains
                .iter()
                .all(|&domain| self.of(host).any(|own| own == domain)),
            Extent::Empty => false,
        }
    }

    /// Returns the number of hosts in a scope, and the labels that all of them have.
    pub(crate) fn describe(&self, extent: &Extent) -> (u32, BTreeMap<String, String>) {
        let fleet = &*self.fleet;
        let labels_of = |target: &'_ Target| -> Vec<(Arc<str>, Arc<str>)> {
            let group = ("group".into(), fleet.group_of(target).name.clone());
            fleet
                .all_labels_of(target)
                .cloned()
                .chain([group])
                .collect()
        };
        let hosts: Vec<&Target> = match extent {
            Extent::Host(host) => fleet.target(*host).into_iter().collect(),
            Extent::Domains(_) => fleet
                .iter()
                .filter(|(host, _)| self.contains(extent, *host))
                .map(|(_, target)| target)
                .collect(),
            Extent::Empty => Vec::new(),
        };
        let mut shared = hosts
            .first()
            .map(|first| labels_of(first))
            .unwrap_or_default();
        for target in &hosts {
            shared.retain(|label| match &*label.0 {
                "group" => fleet.group_of(target).name == label.1,
                _ => fleet.all_labels_of(target).any(|own| own == label),
            });
        }
        let shared = shared
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        (hosts.len() as u32, shared.collect())
    }
}
