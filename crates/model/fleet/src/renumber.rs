//! Carries numbers over a reload. A target that stays keeps its number, and with it its row, counters, verdict and phase.

use std::{
    cell::LazyCell,
    collections::{BTreeSet, HashMap, HashSet},
};

use probe_common::index::{ClassIndex, TargetIndex};

use super::{
    ChunkedVec, Class, Fleet, Group, Identity, NameHolders, Target,
    name_holders::has_given_name,
    numbers::{Numbers, hash},
};

/// How many targets after the last match are compared before the index is built.
const NEAR: usize = 16;

/// Gives the targets, groups and classes of `new` the numbers that they have in `old`. Services are numbered later. Numbers that only
/// `old` uses stay free until the next reload, so that a late pong cannot be credited to another target.
pub(super) fn renumber(new: Fleet, old: &Fleet) -> Fleet {
    let gone = |group: &Group| Group { gone: true, ..group.clone() };
    let mut fleet = Fleet {
        version: old.version + 1,
        groups: old.groups.iter().map(gone).collect(),
        classes: old.classes.clone(),
        detail: new.detail,
        labels: new.labels,
        index: new.index.clone(),
        part: new.part,
        unread: new.unread,
        patch_limits: new.patch_limits,
        ..Fleet::default()
    };
    let group_numbers = place_groups(&mut fleet.groups, new.groups, old);
    let classes = new
        .classes
        .into_iter()
        .map(|class| Class { group: group_numbers[class.group as usize], ..class });
    let class_numbers = place_classes(&mut fleet.classes, classes, old);
    let targets = new
        .targets
        .into_items()
        .flatten()
        .map(|target| Target { class: class_numbers[target.class.get()], ..target });
    fleet.targets = place_targets(targets, &fleet.classes, old);
    fleet
}

/// Puts each target in the place that it has in `old`, else in a free one.
fn place_targets(
    targets: impl Iterator<Item = Target>,
    classes: &[Class],
    old: &Fleet,
) -> ChunkedVec<Option<Target>> {
    // A chunk in which no target changes stays shared with the old fleet.
    let mut placed = old.targets.clone();
    let mut is_kept = vec![false; placed.len()];
    let numbers = LazyCell::new(|| {
        let key = |known| hash(&old.identity(known));
        Numbers::new(old.iter().map(|(index, known)| (key(known), index.0)))
    });
    let mut free = old.free_numbers();
    let mut next = 0;
    for target in targets {
        let who = (classes[target.class.get()].group, Identity::of(&target));
        // Most targets keep their order, so look just after the previous match first.
        let mut near = next..old.targets.len().min(next + NEAR);
        let is_known = |known: &Target| old.identity(known) == who;
        let number =
            near.find(|&number| old.targets[number].as_ref().is_some_and(is_known)).or_else(|| {
                let mut alike = numbers.get(hash(&who)).map(|number| number as usize);
                alike.find(|&number| old.targets[number].as_ref().is_some_and(is_known))
            });
        if let Some(number) = number {
            is_kept[number] = true;
            next = number + 1;
            if old.targets[number].as_ref() != Some(&target) {
                placed[number] = Some(target);
            }
        } else if let Some(number) = free.next() {
            placed.set(number, Some(target));
        }
    }
    for (number, _) in old.iter().filter(|(number, _)| !is_kept[number.get()]) {
        placed[number.get()] = None;
    }
    placed
}

impl Fleet {
    /// Returns the numbers that new targets can take, without end.
    pub(super) fn free_numbers(&self) -> impl Iterator<Item = usize> {
        (0..).filter(|&number| self.targets.get(number).is_none_or(Option::is_none))
    }

    /// Removes the duplicates of a target within its group. The holder of the name stays, or else the
    /// first. Returns a message and the former index for each duplicate with another endpoint or
    /// page. Namesakes with services that `share_list` get none, because its reader has reported
    /// them.
    pub fn drop_repeated(
        &mut self,
        holders: NameHolders<'_>,
        share_list: impl Fn(TargetIndex, TargetIndex) -> bool,
    ) -> Vec<(TargetIndex, String)> {
        let fleet = &*self;
        let keys = fleet.iter().map(|(index, target)| (hash(&fleet.identity(target)), index.0));
        let numbers = Numbers::new(keys);
        let mut repeated = Vec::new();
        let mut problems = Vec::new();
        let entry = |number| Some((TargetIndex(number), fleet.target(TargetIndex(number))?));
        let mut seen = foldhash::HashSet::default();
        let candidates = numbers.repeated().into_iter().filter_map(entry);
        let identities = candidates.map(|(_, target)| fleet.identity(target));
        for who in identities.filter(|&who| seen.insert(who)) {
            let alike = numbers.get(hash(&who)).filter_map(entry);
            let mut all: Vec<_> = alike.filter(|(_, other)| fleet.identity(other) == who).collect();
            all.sort_by_cached_key(|(_, target)| holders.claim(fleet, target));
            let (kept, holder) = all[0];
            for &(index, target) in &all[1..] {
                repeated.push(index);
                let [host, other] = [target, holder].map(Target::endpoint);
                let is_reported = share_list(index, kept)
                    && target.name.text() == holder.name.text()
                    && [target, holder].into_iter().all(|named| {
                        has_given_name(named) && !fleet.class_of(named).services.is_empty()
                    });
                if host != other && !is_reported {
                    let name = target.label();
                    let what = format!(
                        "duplicate name {name}: it is also that of {other}, so {host} is not probed"
                    );
                    problems.push((index, what));
                } else if host == other && fleet.page_of(target) != fleet.page_of(holder) {
                    let name = target.label();
                    let what = format!(
                        "duplicate name {name}: several pages of {host} have it, so only the first is probed"
                    );
                    problems.push((index, what));
                }
            }
        }
        problems.sort_unstable();
        let dropped = repeated.iter().filter_map(|index| self.targets[index.get()].take());
        let mut hashes: BTreeSet<_> = dropped.map(|target| hash(&Identity::of(&target))).collect();
        hashes.extend(self.patch_limits.repeated.iter());
        self.patch_limits.repeated = hashes.into_iter().collect();
        problems
    }

    /// Returns a target's group, and its identity within that group.
    pub(super) fn identity<'a>(&self, target: &'a Target) -> (u32, Identity<'a>) {
        (self.class_of(target).group, Identity::of(target))
    }
}

/// Numbers the groups. Each takes its former number, or else that of a removed group, or else a new one.
fn place_groups(known: &mut Vec<Group>, groups: Vec<Group>, old: &Fleet) -> Vec<u32> {
    let names = known.iter().map(|group| group.name.clone());
    let mut numbers: HashMap<_, _> = names.zip(0..).collect();
    let is_back: HashSet<_> = groups.iter().map(|group| group.name.clone()).collect();
    let gone = (0..).zip(&old.groups).filter(|(_, group)| group.gone);
    let mut free = gone.filter(|(_, group)| !is_back.contains(&group.name));
    let place = |group: Group| {
        let number = *numbers.entry(group.name.clone()).or_insert_with(|| {
            let free = free.next().map(|(number, _)| number);
            free.unwrap_or(known.len() as u32)
        });
        match known.get_mut(number as usize) {
            Some(place) => *place = group,
            None => known.push(group),
        }
        number
    };
    groups.into_iter().map(place).collect()
}

/// Numbers the classes. Each takes the number of an equal class, or else one that no target of `old` uses, or else a new one. A
/// target's old class must stay until the prober has updated the target.
fn place_classes(
    known: &mut Vec<Class>,
    classes: impl Iterator<Item = Class>,
    old: &Fleet,
) -> Vec<ClassIndex> {
    let mut is_free = vec![true; known.len()];
    for (_, target) in old.iter() {
        is_free[target.class.get()] = false;
    }
    let mut numbers: HashMap<Class, usize> = known.iter().cloned().zip(0..).collect();
    let classes: Vec<Class> = classes.collect();
    for class in &classes {
        if let Some(&number) = numbers.get(class) {
            is_free[number] = false;
        }
    }
    let mut free = (0..known.len()).filter(|&number| is_free[number]);
    let place = |class: Class| {
        let number = *numbers.entry(class).or_insert_with_key(|class| {
            if let Some(number) = free.next() {
                known[number] = class.clone();
                return number;
            }
            known.push(class.clone());
            known.len() - 1
        });
        ClassIndex(number as u16)
    };
    classes.into_iter().map(place).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;

    /// Creates a fleet from groups, each with an interval in seconds and the last bytes of its targets' addresses.
    fn fleet(groups: &[(&str, u64, &[u8])]) -> Fleet {
        let mut fleet = Fleet::default();
        for (number, &(name, interval, hosts)) in groups.iter().enumerate() {
            fleet.groups.push(Group::named(name));
            fleet.classes.push(Class {
                group: number as u32,
                interval: Duration::from_secs(interval),
                ..Class::default()
            });
            fleet.targets.extend(hosts.iter().map(|&host| {
                let address = Some(([192, 0, 2, host], 4862).into());
                Some(Target { address, class: ClassIndex(number as u16), ..Target::default() })
            }));
        }
        fleet
    }

    /// Returns number and interval by group and target.
    fn numbers(fleet: &Fleet) -> HashMap<(String, String), (u32, u64)> {
        fleet
            .iter()
            .map(|(index, target)| {
                let group = fleet.group_of(target).name.to_string();
                (
                    (group, target.label().to_string()),
                    (index.0, fleet.class_of(target).interval.as_secs()),
                )
            })
            .collect()
    }

    #[test]
    fn remaining_target_keeps_its_number() {
        let old = fleet(&[("a", 5, &[1, 2, 3]), ("b", 1, &[1, 9])]);
        let new = renumber(fleet(&[("c", 5, &[1]), ("b", 2, &[9]), ("a", 5, &[4, 3, 1])]), &old);
        let before = numbers(&old);
        let after = numbers(&new);
        for who in [("a", "192.0.2.1"), ("a", "192.0.2.3"), ("b", "192.0.2.9")] {
            let who = (who.0.to_string(), who.1.to_string());
            assert_eq!(before[&who].0, after[&who].0, "{who:?}");
        }
        assert_eq!(after[&("b".into(), "192.0.2.9".into())].1, 2, "with its new interval");
        assert_eq!(new.len(), 5);
        assert!(!new.groups[0].gone && !new.groups[1].gone && !new.groups[2].gone);
    }

    #[test]
    fn free_number_rests_once_before_reuse() {
        let first = fleet(&[("a", 5, &[1, 2])]);
        let second = renumber(fleet(&[("a", 5, &[2, 3])]), &first);
        assert_eq!(numbers(&second)[&("a".into(), "192.0.2.3".into())].0, 2);
        let third = renumber(fleet(&[("a", 5, &[2, 3, 4])]), &second);
        assert_eq!(numbers(&third)[&("a".into(), "192.0.2.4".into())].0, 0);
    }

    #[test]
    fn removed_group_may_return() {
        let first = fleet(&[("a", 5, &[1]), ("b", 5, &[2])]);
        let second = renumber(fleet(&[("b", 5, &[2])]), &first);
        assert!(second.groups[0].gone);
        let third = renumber(fleet(&[("b", 5, &[2]), ("a", 5, &[1])]), &second);
        assert!(!third.groups[0].gone);
        assert_eq!(third.classes.len(), 2, "classes do not pile up");
    }

    #[test]
    fn unused_class_makes_room_for_another() {
        let mut known = fleet(&[("a", 1, &[1])]);
        for interval in 2..100 {
            let next = renumber(fleet(&[("a", interval, &[1])]), &known);
            let [before, after] = [&known, &next].map(|fleet| fleet.targets[0].clone().unwrap());
            assert_eq!(
                next.classes[before.class.get()],
                *known.class_of(&before),
                "needed until the target has changed"
            );
            assert_eq!(next.class_of(&after).interval.as_secs(), interval);
            known = next;
        }
        assert_eq!(known.classes.len(), 2);
    }

    proptest! {
        /// After any reload the fleet has exactly the new targets, each with its policy.
        #[test]
        fn no_target_is_lost(
            old in proptest::collection::btree_set(any::<u8>(), 0..40),
            new in proptest::collection::btree_set(any::<u8>(), 0..40),
        ) {
            let old: Vec<u8> = old.into_iter().collect();
            let new: Vec<u8> = new.into_iter().collect();
            let before = fleet(&[("a", 5, &old), ("b", 1, &[7])]);
            let wanted = fleet(&[("b", 3, &[7]), ("a", 9, &new)]);
            let expected: HashMap<_, u64> =
                numbers(&wanted).into_iter().map(|(who, (_, interval))| (who, interval)).collect();
            let after = numbers(&renumber(wanted, &before));
            let got: HashMap<_, u64> =
                after.iter().map(|(who, &(_, interval))| (who.clone(), interval)).collect();
            prop_assert_eq!(got, expected);
            for (who, (number, _)) in numbers(&before) {
                if let Some(&(kept, _)) = after.get(&who) {
                    prop_assert_eq!(kept, number);
                }
            }
        }
    }
}
