//! Finds hosts of different groups that share a name, such as `sql-1` in staging and production.
//! Their beats differ only in the source address.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use foldhash::{HashMap, HashSet};
use heartprobe_values::{
    egress::{AddressFamily, AddressSets, HostAddresses},
    host_name,
};
use probe_common::{index::TargetIndex, siphash::identity};

use super::{
    Fleet, Name, Origin, Target,
    numbers::{Numbers, hash},
};

/// The claim of a service to the beats that carry the shared name of its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// No namesake has this service.
    Sole,
    /// Namesakes have it too. This one may also get the beats from unlisted addresses.
    First,
    /// Namesakes have it too, and one of them is first.
    Later,
}

/// The host names that are listed at different addresses, and have services.
#[derive(Debug, Default)]
pub struct SharedNames {
    /// By the identity of the name.
    names: HashMap<u64, SharedName>,
    /// The DNS names whose addresses decide whether two targets are one host.
    dns_names: HashMap<Box<str>, Vec<UsedAddresses>>,
}

/// The addresses that a target has from DNS.
#[derive(Debug)]
struct UsedAddresses {
    family: AddressFamily,
    probed: Option<IpAddr>,
    all: Option<Arc<[IpAddr]>>,
}

#[derive(Debug, Default)]
struct SharedName {
    /// The identities of the services that are expected at each address.
    addresses: HashMap<IpAddr, Vec<u64>>,
    /// The keys of the targets that have each service, in the order of their claims.
    targets: BTreeMap<u64, Vec<u64>>,
}

impl SharedNames {
    fn of(fleet: &Fleet) -> Self {
        let mut shared = Self::default();
        for (name, mut targets) in fleet.repeated_hosts() {
            let hosts = || targets.iter().filter_map(|&index| fleet.target(index));
            let first_name = hosts().next().and_then(Target::host_name);
            if hosts().all(|host| host.origin != Origin::Listed)
                || targets.iter().all(|&host| fleet.services_of(host).next().is_none())
                || first_name.is_some() && hosts().all(|host| host.host_name() == first_name)
            {
                continue;
            }
            for host in hosts() {
                if let Some(dns_name) = fleet.locating_name(host) {
                    let used = shared.dns_names.entry(dns_name.into()).or_default();
                    used.push(UsedAddresses {
                        family: fleet.class_of(host).family,
                        probed: host.address.map(|at| at.ip()),
                        all: fleet.address_set(host).cloned(),
                    });
                }
            }
            let is_one_host = fleet.distinct_hosts(&mut targets).len() == 1;
            let found = SharedName::of(fleet, &targets);
            if !is_one_host || found.targets.values().any(|keys| keys.len() > 1) {
                shared.names.insert(name, found);
            }
        }
        shared
    }

    pub(super) fn claim(
        &self,
        [host, service]: [u64; 2],
        key: impl Fn() -> u64,
    ) -> Option<(Claim, u64)> {
        let targets = self.names.get(&host)?.targets.get(&service)?;
        let key = key();
        let claim = match **targets {
            [_] => Claim::Sole,
            [first, ..] if first == key => Claim::First,
            _ => Claim::Later,
        };
        Some((claim, key))
    }

    /// Returns whether the host of this name at `source` has this service, in any shard; `None` if
    /// no such host is listed there.
    pub fn has_service_at(&self, [host, service]: [u64; 2], source: IpAddr) -> Option<bool> {
        Some(self.names.get(&host)?.addresses.get(&source)?.contains(&service))
    }

    /// Returns whether no name is shared.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Returns whether an answer from DNS can change which targets have services.
    pub fn depend_on_dns(&self) -> bool {
        !self.dns_names.is_empty()
    }

    /// Returns whether these answers from DNS give a namesake other addresses.
    pub fn have_moved(
        &self,
        resolve: impl Fn(&str) -> Option<HostAddresses>,
        sets: &AddressSets,
    ) -> bool {
        self.dns_names.iter().any(|(name, targets)| {
            let found = resolve(name);
            let all = sets.get(&*name.to_ascii_lowercase());
            targets.iter().any(|used| {
                let probed = found.and_then(|found| found.of(used.family));
                probed.or(used.probed) != used.probed || all != used.all.as_ref()
            })
        })
    }

    pub(super) fn needs_address_of(&self, name: &str) -> bool {
        self.dns_names.contains_key(name)
    }
}

impl SharedName {
    fn of(fleet: &Fleet, targets: &[TargetIndex]) -> Self {
        let mut name = Self::default();
        for &index in targets {
            let Some(target) = fleet.target(index) else {
                continue;
            };
            let services = || fleet.services_of(index).map(|(_, service)| service.identity[1]);
            for service in services() {
                name.targets.entry(service).or_default().push(fleet.key_of(target));
            }
            for ip in fleet.addresses_of(target) {
                name.addresses.entry(ip).or_default().extend(services());
            }
        }
        name
    }
}

#[derive(PartialEq, Eq, Hash)]
enum Location {
    Dns(String),
    Ip(IpAddr),
}

impl Fleet {
    /// Returns the names that several hosts share, including the targets of other shards.
    pub fn shared_names(&self) -> &Arc<SharedNames> {
        let whole = self.whole();
        let shared = &whole.index.shared_names;
        shared.get_or_init(|| Arc::new(SharedNames::of(whole)))
    }

    /// Returns a warning for each name under which several hosts have the same service.
    pub fn shared_name_warnings(&self) -> Vec<String> {
        let describe = |key: &u64| {
            let host = self.target(self.find_key(*key)?)?;
            let group = &self.group_of(host).name;
            Some(format!("{group}/{} at {}", host.label(), host.endpoint()))
        };
        let warnings = self.shared_names().names.values().filter_map(|name| {
            let [first, second] = name.targets.values().find_map(|keys| keys.first_chunk())?;
            Some(format!(
                "{} and {} share a name, so only the source address tells their heartbeats \
                 apart. If they are two hosts, give each its own name",
                describe(first)?,
                describe(second)?
            ))
        });
        let mut warnings: Vec<_> = warnings.collect();
        warnings.sort_unstable();
        warnings
    }

    /// Groups the targets whose host name may occur more than once, by the identity of that name.
    fn repeated_hosts(&self) -> HashMap<u64, Vec<TargetIndex>> {
        let mut hosts = HashMap::default();
        if self.services.is_empty() {
            return hosts;
        }
        let named = self.iter().filter(|(_, target)| target.name.text().is_some());
        let numbers = Numbers::new(named.map(|(index, target)| (hash(&target.host()), index.0)));
        let name_of = |number| self.target(TargetIndex(number)).map(Target::host);
        for name in numbers.repeated().into_iter().filter_map(name_of) {
            hosts.entry(identity(&name)).or_insert_with(|| {
                let alike = numbers.get(hash(&name));
                let same = alike.filter(|&number| name_of(number).as_ref() == Some(&name));
                same.map(TargetIndex).collect()
            });
        }
        hosts
    }

    /// Returns whether two targets of one name are one host: they share a DNS name or an address.
    pub fn is_same_host(&self, one: TargetIndex, other: TargetIndex) -> bool {
        one == other || self.distinct_hosts(&mut [one, other]).len() == 1
    }

    /// Sorts targets of one name by their claim to its services, and returns the first target of
    /// each host. Targets are one host unless both their DNS names and their addresses differ.
    pub(super) fn distinct_hosts(&self, targets: &mut [TargetIndex]) -> Vec<TargetIndex> {
        // The order does not depend on their numbers.
        targets.sort_by_cached_key(|&index| {
            let target = self.target(index)?;
            let is_listed = target.origin == Origin::Listed;
            Some((is_listed, &self.group_of(target).name, target.label().to_string()))
        });
        let mut hosts = Vec::new();
        let mut seen = HashSet::default();
        for &index in &*targets {
            let own = self.target(index).map_or_default(|target| self.locations(target));
            let is_comparable = !own.is_empty() && !seen.is_empty();
            if hosts.is_empty() || is_comparable && own.iter().all(|one| !seen.contains(one)) {
                hosts.push(index);
            }
            seen.extend(own);
        }
        hosts
    }

    fn locations(&self, target: &Target) -> Vec<Location> {
        let name = self.locating_name(target);
        let name = name.map(|name| Location::Dns(host_name::normalize(name).into()));
        self.addresses_of(target).map(Location::Ip).chain(name).collect()
    }

    /// Returns a target's DNS name. The bare name of a host that is not pinged need not be in DNS.
    fn locating_name<'a>(&self, target: &'a Target) -> Option<&'a str> {
        let is_alias = matches!(target.name, Name::Alias(_));
        target.host_name().filter(|_| is_alias || self.class_of(target).needs_address())
    }
}
