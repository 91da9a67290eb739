//! The services of a fleet: configured ones, and adopted ones.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::Arc,
};

use heartprobe_verdicts::session::SessionPolicy;
use probe_common::{
    index::{ClassIndex, ServiceIndex, TargetIndex},
    siphash::identity,
};

use super::{Class, Fleet, Group, HostSpellings, Name, Origin, Target, renumber::renumber};

/// The group of adopted hosts.
pub const AUTO_GROUP: &str = "auto";

/// The policy of adopted services, which uses the timeout that the sender asks for.
const AS_ASKED: SessionPolicy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };

/// The addresses from which the beats of a target's services count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum BeatsFrom {
    /// Every address.
    #[default]
    Any,
    /// Only the target's address, and the other addresses of its DNS name.
    Target,
}

/// A service that each target of a class has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ExpectedService {
    /// Its name.
    pub name: Arc<str>,
    /// How often it has to beat.
    pub policy: SessionPolicy,
}

/// A service on a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// Its target.
    pub target: TargetIndex,
    /// The identities of its host and of the service, as in its beats.
    pub identity: [u64; 2],
    /// Its name and policy, which it shares with the same service on other targets.
    pub expected: Arc<ExpectedService>,
}

impl Service {
    /// Creates a service that shares nothing with others.
    pub fn new(
        target: TargetIndex,
        name: Arc<str>,
        identity: [u64; 2],
        policy: SessionPolicy,
    ) -> Self {
        let expected = Arc::new(ExpectedService { name, policy });
        Self { target, identity, expected }
    }
}

impl std::ops::Deref for Service {
    type Target = ExpectedService;

    #[inline]
    fn deref(&self) -> &ExpectedService {
        &self.expected
    }
}

/// A service that is not configured, and whose beats have a valid tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Adopted {
    /// The identities of its host and of the service.
    pub identity: [u64; 2],
    /// The source address of its beats.
    pub source: IpAddr,
}

impl Fleet {
    /// Numbers this new fleet like the one before, with these services adopted.
    #[must_use]
    pub fn succeed(mut self, old: &Self, adopted: &[Adopted]) -> Self {
        self.add_hosts(adopted);
        let mut fleet = renumber(self, old);
        fleet.place_services(old, adopted);
        fleet
    }

    /// Returns all services with their numbers.
    pub fn services(&self) -> impl Iterator<Item = (ServiceIndex, &Service)> {
        let services = (0..).map(ServiceIndex).zip(&self.services);
        services.filter_map(|(index, service)| Some((index, service.as_ref()?)))
    }

    /// Returns how many services the classes of its targets list.
    pub fn expected_services(&self) -> usize {
        let targets = self.targets.iter().flatten();
        targets.map(|target| self.class_of(target).services.len()).sum()
    }

    /// Returns the target of a service.
    #[inline]
    pub fn host_of(&self, service: &Service) -> Option<&Target> {
        self.target(service.target)
    }

    /// Adds the hosts of adopted services that are not yet targets to their group. They are named by their identities in hex,
    /// because beats contain no names. Must be called before the fleet gets its numbers.
    pub(super) fn add_hosts(&mut self, adopted: &[Adopted]) {
        let mut missing = adopted.to_vec();
        if !missing.is_empty() {
            let hosts = HostLookup::of(self);
            missing.retain(|one| hosts.find(one).is_none());
        }
        if missing.is_empty() {
            return;
        }
        let configured = self.groups.iter().position(|group| &*group.name == AUTO_GROUP);
        let group = configured.unwrap_or_else(|| {
            self.groups.push(Group::named(AUTO_GROUP));
            self.groups.len() - 1
        }) as u32;
        let class = ClassIndex(self.classes.len() as u16);
        self.classes.push(Class { group, witnesses: 0, pinged: false, ..Class::default() });
        let mut known = HashSet::new();
        missing.retain(|one| known.insert(one.identity[0]));
        let host = |one: &Adopted| Target {
            name: Name::Given(format!("{:016x}", one.identity[0]).into()),
            class,
            origin: Origin::Adopted,
            ..Target::default()
        };
        self.targets.extend(missing.iter().map(|one| Some(host(one))));
    }

    /// Collects configured and adopted services, each name once for each target, and gives them the numbers that they have in
    /// `old`. Numbers that only `old` uses stay free until the next time.
    pub(super) fn place_services(&mut self, old: &Self, adopted: &[Adopted]) {
        let mut services = Vec::new();
        let share =
            |service: &ExpectedService| (identity(&service.name), Arc::new(service.clone()));
        let of_class = |class: &Class| class.services.iter().map(share).collect();
        let by_class: Vec<Vec<_>> = self.classes.iter().map(of_class).collect();
        let has_any = self.classes.iter().any(|class| !class.services.is_empty());
        for (target, at) in self.iter().take_while(|_| has_any) {
            let expected = &by_class[at.class.get()];
            if expected.is_empty() {
                continue;
            }
            let host = identity(&at.host());
            services.extend(expected.iter().map(|(name, expected)| Service {
                target,
                identity: [host, *name],
                expected: expected.clone(),
            }));
        }
        self.drop_duplicates(&mut services);
        self.add_adopted(&mut services, adopted);

        let key = |service: &Service| (service.target, service.identity[1]);
        self.services.clear();
        self.services.resize_with(old.services.len(), || None);
        let mut fresh = Vec::new();
        let mut next = ServiceIndex(0);
        for service in services {
            // Most services follow each other as before.
            let is_same = |known: &Service| key(known) == key(&service);
            let guess = old.service(next).is_some_and(is_same).then_some(next);
            let search = || old.services_of(service.target).find(|(_, earlier)| is_same(earlier));
            match guess.or_else(|| Some(search()?.0)) {
                Some(index) => {
                    self.services[index.get()] = Some(service);
                    next = ServiceIndex(index.0 + 1);
                }
                None => fresh.push(service),
            }
        }
        let is_free = |number: &usize| old.services.get(*number).is_none_or(Option::is_none);
        for (number, service) in (0..).filter(is_free).zip(fresh) {
            if self.services.len() <= number {
                self.services.resize_with(number + 1, || None);
            }
            self.services[number] = Some(service);
        }
    }

    /// Keeps only one target for each service of a host, because beats cannot distinguish targets of the same host. Duplicates arise
    /// when discovery lists a host that another group already has. Namesakes keep their services.
    fn drop_duplicates(&self, services: &mut Vec<Service>) {
        if self.iter().all(|(_, target)| target.origin != Origin::Listed) {
            return;
        }
        // Sorting takes less time and memory than a map of all identities.
        let mut all: Vec<_> =
            services.iter().map(|service| (service.identity, service.target)).collect();
        all.sort_unstable();
        all.dedup();
        let runs = all.chunk_by(|one, next| one.0 == next.0);
        let mut repeated: HashMap<_, Vec<_>> = runs
            .filter(|run| run.len() > 1)
            .map(|run| (run[0].0, run.iter().map(|&(_, target)| target).collect()))
            .collect();
        for targets in repeated.values_mut() {
            *targets = self.distinct_hosts(targets);
            targets.sort_unstable();
        }
        services.retain(|service| {
            let hosts = repeated.get(&service.identity);
            hosts.is_none_or(|hosts| hosts.binary_search(&service.target).is_ok())
        });
    }

    fn add_adopted(&self, services: &mut Vec<Service>, adopted: &[Adopted]) {
        if adopted.is_empty() {
            return;
        }
        let hosts = HostLookup::of(self);
        let key = |target: TargetIndex, identity: [u64; 2]| (target, identity[1]);
        let mut known: HashSet<_> =
            services.iter().map(|service| key(service.target, service.identity)).collect();
        // The service may have been configured meanwhile, on another target of the same host.
        let mut identities: HashSet<_> = services.iter().map(|service| service.identity).collect();
        // Beats carry only a hash of the service's name. Recover the name if it is configured for any other target.
        let classes: HashSet<ClassIndex> = self.iter().map(|(_, target)| target.class).collect();
        let classes = classes.iter().map(|&class| &self.classes[class.get()]);
        let expected_services = classes.flat_map(|class| class.services.iter());
        let names: HashMap<u64, &Arc<str>> =
            expected_services.map(|expected| (identity(&expected.name), &expected.name)).collect();
        for one in adopted {
            // Otherwise any host could give a target a service that never beats, and so fails.
            let may_send = |host: &Target| {
                self.class_of(host).beats_from == BeatsFrom::Any
                    || self.addresses_of(host).any(|ip| ip == one.source)
            };
            let host = hosts.find(one);
            let Some(target) = host.filter(|&host| self.target(host).is_some_and(may_send)) else {
                continue;
            };
            if !identities.insert(one.identity) || !known.insert(key(target, one.identity)) {
                continue;
            }
            let name = names
                .get(&one.identity[1])
                .map_or_else(|| format!("{:016x}", one.identity[1]).into(), |&name| name.clone());
            services.push(Service::new(target, name, one.identity, AS_ASKED));
        }
    }
}

/// Finds targets by the identities in beats.
pub(super) struct HostLookup {
    names: HashMap<u64, TargetIndex>,
    addresses: HashMap<IpAddr, TargetIndex>,
    /// The discovered hosts whose name leads to another host, by name and address.
    located: HashMap<(u64, IpAddr), TargetIndex>,
    spellings: HostSpellings,
}

impl HostLookup {
    pub(super) fn of(fleet: &Fleet) -> Self {
        let mut names = HashMap::new();
        let mut addresses = HashMap::new();
        let mut by_dns = HashMap::new();
        // If a host has several targets, the choice does not depend on their numbers.
        let rank = |index: TargetIndex| {
            let target = fleet.target(index)?;
            Some((&fleet.group_of(target).name, target.label().to_string()))
        };
        let choose = |known: &mut TargetIndex, index: TargetIndex| {
            if rank(index) < rank(*known) {
                *known = index;
            }
        };
        for (index, target) in fleet.iter() {
            let name = target.host();
            let is_auto = &*fleet.group_of(target).name == AUTO_GROUP;
            let id = u64::from_str_radix(&name, 16).ok().filter(|_| is_auto && name.len() == 16);
            names
                .entry(id.unwrap_or_else(|| identity(&name)))
                .and_modify(|known| choose(known, index))
                .or_insert(index);
            if let Some(at) = target.address {
                addresses.entry(at.ip()).and_modify(|known| choose(known, index)).or_insert(index);
            }
            for &ip in fleet.address_set(target).into_iter().flat_map(|set| set.iter()) {
                by_dns.entry(ip).and_modify(|known| choose(known, index)).or_insert(index);
            }
        }
        // A host that is probed at an address comes before a name that merely has it.
        for (ip, index) in by_dns {
            addresses.entry(ip).or_insert(index);
        }
        let mut located = HashMap::new();
        for (index, target) in fleet.iter().filter(|(_, target)| target.origin == Origin::Listed) {
            let Some(full) = target.name.text() else {
                continue;
            };
            if let Some(plain) = fleet.plain_name(target) {
                names.entry(identity(plain)).or_insert(index);
            }
            let name = full
                .rsplit_once('@')
                .map_or_else(|| identity(&target.host()), |(plain, _)| identity(plain));
            let first = names.get(&name).and_then(|&first| fleet.target(first));
            for ip in fleet.addresses_of(target) {
                if first.is_none_or(|first| fleet.addresses_of(first).all(|address| address != ip))
                {
                    choose(located.entry((name, ip)).or_insert(index), index);
                }
            }
        }
        Self { names, addresses, located, spellings: HostSpellings::of(fleet) }
    }

    pub(super) fn find(&self, one: &Adopted) -> Option<TargetIndex> {
        let namesake = self.located.get(&(one.identity[0], one.source));
        let by_name = namesake.or_else(|| self.names.get(&one.identity[0]));
        let found = by_name.or_else(|| self.addresses.get(&one.source));
        found.or_else(|| self.names.get(&self.spellings.get(one.identity[0])?)).copied()
    }
}

#[cfg(test)]
mod tests;
