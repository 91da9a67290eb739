//! A shard of a fleet: the targets that this monitor observes when several monitors divide the fleet.

use std::{net::IpAddr, sync::Arc};

use probe_common::{index::TargetIndex, siphash::identity};

use super::{Adopted, Fleet, Target, services::HostLookup};
use crate::shares::TargetShare;

/// A shard takes further targets up to this many targets or services, which any monitor can hold.
const MAX_EXTENDED: usize = 1_000_000;

/// Describes this monitor's shard.
#[derive(Clone, Debug)]
pub struct Part {
    /// Selects the targets of the shard.
    pub share: Arc<TargetShare>,
    /// The whole fleet, which has its own target numbers.
    pub whole: Arc<Fleet>,
    /// A digest of each group, including the targets of other shards.
    pub groups: Vec<(Arc<str>, GroupDigest)>,
    /// The sorted identities of the names and addresses of all hosts outside the shard.
    elsewhere: Box<[u64]>,
}

/// A checksum of the target names of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupDigest {
    /// How many there are.
    pub targets: u32,
    /// The sum of their keys, which does not depend on their order.
    pub sum: u64,
}

impl GroupDigest {
    /// Adds a target by its key.
    pub fn add(&mut self, key: u64) {
        self.targets += 1;
        self.sum = self.sum.wrapping_add(key);
    }
}

impl Part {
    /// Updates the whole fleet to the current addresses of its names. Returns `self` if no address has changed.
    #[must_use]
    pub fn at_addresses(
        self: Arc<Self>,
        resolve: impl Fn(&str) -> Option<heartprobe_values::egress::HostAddresses>,
    ) -> Arc<Self> {
        let whole = Fleet::clone(&self.whole).at_addresses(resolve);
        if whole.targets == self.whole.targets {
            return self;
        }
        whole.create_index();
        let whole = Arc::new(whole);
        Arc::new(Self { whole, ..(*self).clone() })
    }

    /// Returns whether the host with this identity or this address belongs to another shard.
    pub fn is_elsewhere(&self, host: u64, address: IpAddr) -> bool {
        let has = |identity: u64| self.elsewhere.binary_search(&identity).is_ok();
        has(host) || has(identity(&address.to_string()))
    }
}

impl Fleet {
    /// Returns the digest of each group, from the keys of the targets.
    pub fn digest(
        &self,
        mut key: impl FnMut(TargetIndex, &Target) -> u64,
    ) -> Vec<(Arc<str>, GroupDigest)> {
        let groups = self.groups.iter();
        let mut groups: Vec<_> =
            groups.map(|group| (group.name.clone(), GroupDigest::default())).collect();
        for (number, target) in self.iter() {
            let group = self.class_of(target).group as usize;
            groups[group].1.add(key(number, target));
        }
        groups
    }

    /// Returns the whole fleet if this one is a shard, and otherwise `self`.
    pub fn whole(&self) -> &Self {
        self.part.as_ref().map_or(self, |part| &part.whole)
    }

    /// Adds the `extra` targets and all parents to a shard, as far as a monitor has room for them.
    /// Without its parent, a healthy host behind a dead switch would be `dead`, and be restarted.
    fn extend_shard(&self, is_own: &mut [bool], mut extra: Vec<TargetIndex>) {
        let mut is_seen = vec![false; self.classes.len()];
        let mut size = [0, 0];
        let mut count = |target: &Target, extra: &mut Vec<_>| {
            if !std::mem::replace(&mut is_seen[target.class.get()], true) {
                extra.extend(self.parents(target.class).iter().flatten());
            }
            size = [size[0] + 1, size[1] + self.class_of(target).services.len()];
            size[0].max(size[1]) <= MAX_EXTENDED
        };
        for (_, target) in self.iter().filter(|(number, _)| is_own[number.get()]) {
            count(target, &mut extra);
        }
        while let Some(number) = extra.pop() {
            if let Some(target) = self.target(number).filter(|_| !is_own[number.get()]) {
                is_own[number.get()] = count(target, &mut extra);
            }
        }
    }

    /// Returns the shard of this fleet that `share` selects, without numbers. Removes the `adopted` services of hosts outside the
    /// shard.
    pub fn take_part(self: Arc<Self>, share: Arc<TargetShare>, adopted: &mut Vec<Adopted>) -> Self {
        // Readers must not wait for the index that is created here.
        self.create_index();
        let mut is_own = vec![false; self.targets.len()];
        let mut extra = Vec::new();
        let groups = self.digest(|number, target| {
            let key = self.key_of(target);
            is_own[number.get()] = share.has(key);
            let by_group = share.of_group(&self.group_of(target).name);
            extra.extend(by_group.is_some_and(|by| by.has(share.member, key)).then_some(number));
            key
        });
        self.extend_shard(&mut is_own, extra);
        if !adopted.is_empty() {
            let hosts = HostLookup::of(&self);
            adopted.retain(|one| hosts.find(one).is_some_and(|target| is_own[target.get()]));
        }
        let (own, others): (Vec<_>, Vec<_>) =
            self.iter().partition(|(number, _)| is_own[number.get()]);
        let mut elsewhere = Vec::new();
        for (_, target) in others {
            elsewhere.push(identity(&target.host()));
            elsewhere.extend(self.addresses_of(target).map(|ip| identity(&ip.to_string())));
        }
        elsewhere.sort_unstable();
        elsewhere.dedup();
        let mut fleet = self.unnumbered(own.into_iter().map(|(_, target)| target.clone()));
        fleet.part =
            Some(Arc::new(Part { share, whole: self, groups, elsewhere: elsewhere.into() }));
        fleet
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use heartprobe_verdicts::session::SessionPolicy;
    use probe_common::index::TargetIndex;
    use proptest::prelude::*;

    use super::*;
    use crate::{
        Capacity, Class, ExpectedService, Name, plan,
        shares::{Assignment, member},
    };

    /// Returns the whole fleet of these hosts, each with one service, as it follows `old`.
    fn whole(hosts: &HashSet<u8>, old: &Fleet) -> Arc<Fleet> {
        let service = ExpectedService {
            name: "app".into(),
            policy: SessionPolicy { timeout: 0, interval: 0, critical_after: 2 },
        };
        let target = |host: &u8| Target {
            name: Name::Given(format!("host-{host}").into()),
            ..Target::default()
        };
        let fleet = Fleet {
            classes: vec![Class { services: [service].into(), ..Class::default() }],
            ..Fleet::of_group("web", hosts.iter().map(target).map(Some).collect())
        };
        Arc::new(fleet.succeed(old, &[]))
    }

    /// Returns the part of each of three monitors, where one observes each target.
    fn parts(whole: &Arc<Fleet>) -> [Fleet; 3] {
        let members = [1, 2, 3].map(|monitor| member(monitor << 8, 1));
        members.map(|member| {
            let by = Assignment { observers: 1, members: members.into() };
            let share = TargetShare::new(member, vec![by]);
            whole.clone().take_part(share.into(), &mut Vec::new())
        })
    }

    proptest! {
        #[test]
        fn each_target_is_in_one_part_and_all_are_in_the_whole(
            old: HashSet<u8>, hosts: HashSet<u8>, room in 0..2_usize,
        ) {
            let old = whole(&old, &Fleet::default());
            let whole = whole(&hosts, &old);
            let mut seen = 0;
            for (before, part) in parts(&old).into_iter().zip(parts(&whole)) {
                // Without room for numbers that rest, there are two stages.
                let most = before.targets.len().max(part.targets.len()) + room * 256;
                let room = Capacity { targets: most, services: most };
                let before = plan(&Fleet::default(), before, &[], room).unwrap().remove(0).fleet;
                let stages = plan(&before, part, &[], room).unwrap();
                let fleet = &stages.last().unwrap().fleet;
                prop_assert!(fleet.part.as_ref().is_some_and(|part| Arc::ptr_eq(&part.whole, &whole)));
                seen += fleet.len();
                for (index, target) in fleet.iter() {
                    let key = fleet.key_of(target);
                    let is_it = |&index: &TargetIndex| whole.target(index).is_some_and(|same| whole.key_of(same) == key);
                    prop_assert!(whole.alike(key).any(|index| is_it(&index)));
                    let services = fleet.services_of(index);
                    let keys: Vec<u64> = services.filter_map(|(_, service)| fleet.service_key(service)).collect();
                    prop_assert_eq!(keys.len(), 1);
                    prop_assert!(whole.alike(keys[0]).any(|index| is_it(&index)));
                }
            }
            prop_assert_eq!(seen, hosts.len());
        }
    }
}
