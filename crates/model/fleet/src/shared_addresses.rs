//! Finds the addresses that the inventory gives to several hosts, as after an address is reused.

use std::{net::IpAddr, sync::Arc};

use foldhash::HashMap;
use probe_common::{host::short_identity, index::TargetIndex};

use super::{
    Fleet, Target,
    numbers::{Numbers, hash},
};

/// The host names at each address that has several, by address and [`short_identity`].
#[derive(Debug, Default)]
pub struct SharedAddresses(HashMap<(IpAddr, u32), Box<str>>);

impl SharedAddresses {
    fn of(fleet: &Fleet) -> Self {
        let ip_of = |target: &Target| target.name.text().and(target.address).map(|at| at.ip());
        let keys =
            fleet.iter().filter_map(|(index, target)| Some((hash(&ip_of(target)?), index.0)));
        let numbers = Numbers::new(keys);
        let target = |number| fleet.target(TargetIndex(number));
        let mut shared = Self::default();
        for later in numbers.repeated().into_iter().filter_map(target) {
            let Some(ip) = ip_of(later) else { continue };
            let mut alike = numbers.get(hash(&ip)).filter_map(target);
            if let Some(first) = alike.find(|first| ip_of(first) == Some(ip))
                && first.host() != later.host()
            {
                let names = [first.host(), later.host()];
                shared.0.extend(names.map(|name| ((ip, short_identity(&name)), name.into())));
            }
        }
        shared
    }

    /// Returns whether no address has several names.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the host with this short identity shares `ip` with another name.
    pub fn contains(&self, ip: IpAddr, host: u32) -> bool {
        self.0.contains_key(&(ip, host))
    }

    /// Returns whether two short identities are different hosts that are both listed at `ip`.
    pub fn are_rivals(&self, ip: IpAddr, hosts: [u32; 2]) -> bool {
        let [one, other] = hosts.map(|host| self.0.get(&(ip, host)));
        one.zip(other).is_some_and(|(one, other)| !is_same_host(one, other))
    }
}

/// Two groups may list one host in different case, or with and without its domain.
fn is_same_host(one: &str, other: &str) -> bool {
    let mut labels = one.split('.').zip(other.split('.'));
    labels.all(|(one, other)| one.eq_ignore_ascii_case(other))
}

impl Fleet {
    /// Returns the addresses that have several names, including the targets of other shards.
    pub fn shared_addresses(&self) -> &Arc<SharedAddresses> {
        let whole = self.whole();
        let shared = &whole.index.shared_addresses;
        shared.get_or_init(|| Arc::new(SharedAddresses::of(whole)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Name;

    #[test]
    fn only_another_host_that_is_listed_at_the_same_address_is_a_rival() {
        let hosts =
            [("db.fra", 1), ("db.fra", 1), ("DB", 1), ("db.ams", 1), ("web", 1), ("standby", 2)];
        let targets = hosts.map(|(name, last)| {
            Some(Target {
                name: Name::Given(name.into()),
                address: Some(([192, 0, 2, last], 4862).into()),
                ..Target::default()
            })
        });
        let fleet = Fleet::of_group("g", targets.to_vec());
        let mut names = vec!["db.fra", "DB", "db.ams", "web", "standby", "unlisted"];
        names.retain(|&name| {
            let hosts = ["db.fra", name].map(short_identity);
            fleet.shared_addresses().are_rivals([192, 0, 2, 1].into(), hosts)
        });
        assert_eq!(names, ["db.ams", "web"]);
    }
}
