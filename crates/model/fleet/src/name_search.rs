//! Looks up many names without asking each group for each name.

use std::sync::{
    OnceLock,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use heartprobe_values::host_name;
use probe_common::index::TargetIndex;

use super::{
    Fleet, Group, ShownTarget, Target, TargetId,
    numbers::{Numbers, hash},
};

/// Asking so few groups is not worth the memory of an index.
const FEW_GROUPS: usize = 16;

/// Indexes the names of a fleet once the lookups have cost as much as that.
#[derive(Debug, Default)]
pub(super) struct NameIndex {
    asked_groups: AtomicUsize,
    /// The group of each target, by the [`key`] of the target's name.
    groups: OnceLock<Numbers>,
}

impl Fleet {
    /// Returns the targets that a user means by `name`: those with that name in any group, or else
    /// the one written as `GROUP/TARGET`.
    pub fn named(&self, name: &str) -> Vec<TargetIndex> {
        self.named_among(name, self.candidates(name)).collect()
    }

    /// Returns whether `name` alone could mean a target outside `group`.
    pub fn is_ambiguous(&self, group: &str, name: &str) -> bool {
        let namesakes = self.named_among(name, self.candidates(name));
        let mut namesakes = namesakes.filter_map(|index| self.target(index));
        namesakes.any(|target| *self.group_of(target).name != *group)
    }

    /// Returns a target as people are shown it.
    pub fn shown(&self, id: TargetId) -> ShownTarget {
        let ambiguous = self.is_ambiguous(&id.group, &id.target);
        ShownTarget { id, ambiguous }
    }

    /// Returns the groups that can have a target of this name. Only those that the caller takes
    /// count as asked.
    fn candidates(&self, name: &str) -> impl Iterator<Item = &Group> {
        let NameIndex { asked_groups, groups } = &self.index.names;
        let is_indexed =
            self.groups.len() > FEW_GROUPS && asked_groups.load(Relaxed) > self.targets.len();
        let indexed = is_indexed.then(|| {
            let index = groups.get_or_init(|| {
                let targets = self.targets.iter().flatten();
                Numbers::new(
                    targets
                        .map(|target| (target.label().with_text(key), self.class_of(target).group)),
                )
            });
            let mut previous = None;
            index
                .get(key(name))
                .filter(move |&group| previous.replace(group) != Some(group))
                .map(|group| &self.groups[group as usize])
        });
        let all = (!is_indexed).then(|| self.groups.iter());
        let candidates = all.into_iter().flatten().chain(indexed.into_iter().flatten());
        candidates.inspect(|_| {
            asked_groups.fetch_add(1, Relaxed);
        })
    }

    /// Works like [`Self::named`], if only the `candidates` can have a target of that name.
    fn named_among<'a>(
        &self,
        name: &str,
        candidates: impl Iterator<Item = &'a Group>,
    ) -> impl Iterator<Item = TargetIndex> {
        let exists = |group: &&Group| !group.gone;
        let find = |group: &Group, target: &str| {
            self.find_written(&TargetId { group: group.name.clone(), target: target.into() })
        };
        let mut called_so =
            candidates.filter(exists).filter_map(move |group| find(group, name)).peekable();
        if called_so.peek().is_some() || !name.contains('/') {
            return called_so.chain(None);
        }
        let in_group = |group: &Group| {
            let target = name.strip_prefix(&*group.name)?.strip_prefix('/')?;
            find(group, target)
        };
        let mut groups = self.groups.iter().filter(exists);
        called_so.chain(groups.find_map(in_group))
    }
}

/// Names of targets as a user writes them, ordered so that a target is compared with few of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TargetNames(Vec<(u32, Box<str>)>);

impl TargetNames {
    /// Returns whether the list is empty.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the names, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(_, name)| &**name)
    }

    /// Returns the names that mean this target.
    pub fn of(&self, fleet: &Fleet, target: &Target) -> impl Iterator<Item = &str> {
        let wanted = target.label().with_text(key);
        let rest = &self.0[self.0.partition_point(|&(key, _)| key < wanted)..];
        let alike = rest.iter().take_while(move |(key, _)| *key == wanted);
        alike.map(|(_, name)| &**name).filter(|name| fleet.is_called(target, name))
    }
}

impl<T: Into<Box<str>>> FromIterator<T> for TargetNames {
    fn from_iter<I: IntoIterator<Item = T>>(names: I) -> Self {
        let names = names.into_iter().map(Into::into);
        let mut names: Vec<_> = names.map(|name| (key(&name), name)).collect();
        names.sort_unstable();
        Self(names)
    }
}

/// `gw` and `gw@192.0.2.1` can mean the same target, so they have the same key.
fn key(name: &str) -> u32 {
    hash(&name.split('@').next().map(host_name::normalize))
}

#[cfg(test)]
mod tests {
    use probe_common::index::ClassIndex;

    use super::*;
    use crate::{Class, Name, Origin};

    /// Returns 100 groups, whose targets `name_of` names by a role and the group's number.
    fn fleet(name_of: impl Fn(&str, u8) -> String) -> Fleet {
        let mut fleet = Fleet::default();
        for group in 0..100_u8 {
            fleet.groups.push(Group::named(&format!("g{group}")));
            fleet.classes.push(Class { group: group.into(), ..Class::default() });
            for (last, name) in (1..).zip(["tor", "gw", "gw"]) {
                fleet.targets.push(Some(Target {
                    name: Name::Given(name_of(name, group).into()),
                    address: Some(([10, 0, group, last], 4862).into()),
                    class: ClassIndex(group.into()),
                    origin: Origin::Listed,
                    ..Target::default()
                }));
            }
        }
        fleet.rename_namesakes();
        fleet
    }

    #[test]
    fn search_for_a_namesake_stops_at_the_first() {
        let fleet = fleet(|role, _| role.to_owned());
        // The later searches use the index.
        for _ in 0..1_000 {
            assert!(fleet.is_ambiguous("g0", "tor"));
        }
        assert_eq!(fleet.index.names.asked_groups.load(Relaxed), 2_000);
        assert!(fleet.index.names.groups.get().is_some());
    }

    #[test]
    fn index_finds_the_same_targets_and_asks_few_groups() {
        let fleet = fleet(|role, group| format!("{role}-{}", group / 2));
        let names = [
            ("tor-1", 2),
            ("gw-1", 2),
            ("gw-1@10.0.2.3", 1),
            ("tor-1@10.0.2.1", 1),
            ("g3/tor-1", 1),
            ("tor", 0),
        ];
        for (name, count) in names.repeat(20) {
            let found = fleet.named(name);
            let expected: Vec<_> = fleet.named_among(name, fleet.groups.iter()).collect();
            assert_eq!((found.len(), found), (count, expected), "{name}");
        }
        assert!(fleet.is_ambiguous("g2", "tor-1") && !fleet.is_ambiguous("g2", "gw-1@10.0.2.3"));
        assert!(fleet.index.names.asked_groups.load(Relaxed) < 1_000);
    }
}
