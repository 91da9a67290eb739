//! Looks up many names without asking each group for each name.

use std::sync::{
    OnceLock,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use probe_common::index::TargetIndex;

use super::{
    Fleet, Group, ShownTarget, TargetId,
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
        let NameIndex {
            asked_groups,
            groups,
        } = &self.index.names;
        if self.groups.len() <= FEW_GROUPS || asked_groups.load(Relaxed) <= self.targets.len() {
            asked_groups.fetch_add(self.groups.len(), Relaxed);
            return self.named_among(name, self.groups.iter());
        }
        let index = groups.get_or_init(|| {
            let targets = self.targets.iter().flatten();
            Numbers::new(
                targets.map(|target| (target.label().with_text(key), self.class_of(target).group)),
            )
        });
        let mut groups: Vec<_> = index.get(key(name)).collect();
        groups.dedup();
        asked_groups.fetch_add(groups.len(), Relaxed);
        self.named_among(
            name,
            groups.iter().map(|&group| &self.groups[group as usize]),
        )
    }

    /// Returns whether `name` alone could mean a target outside `group`.
    pub fn is_ambiguous(&self, group: &str, name: &str) -> bool {
        let namesakes = self.named(name).into_iter();
        let mut namesakes = namesakes.filter_map(|index| self.target(index));
        namesakes.any(|target| *self.group_of(target).name != *group)
    }

    /// Returns a target as people are shown it.
    pub fn shown(&self, id: TargetId) -> ShownTarget {
        let ambiguous = self.is_ambiguous(&id.group, &id.target);
        ShownTarget { id, ambiguous }
    }

    /// Works like [`Self::named`], if only the `candidates` can have a target of that name.
    fn named_among<'a>(
        &self,
        name: &str,
        candidates: impl Iterator<Item = &'a Group>,
    ) -> Vec<TargetIndex> {
        let exists = |group: &&Group| !group.gone;
        let find = |group: &Group, target: &str| {
            self.find_written(&TargetId {
                group: group.name.clone(),
                target: target.into(),
            })
        };
        let called_so: Vec<_> = candidates
            .filter(exists)
            .filter_map(|group| find(group, name))
            .collect();
        if !called_so.is_empty() || !name.contains('/') {
            return called_so;
        }
        let in_group = |group: &Group| {
            let target = name.strip_prefix(&*group.name)?.strip_prefix('/')?;
            find(group, target)
        };
        let mut groups = self.groups.iter().filter(exists);
        groups.find_map(in_group).into_iter().collect()
    }
}

/// `gw` and `gw@192.0.2.1` can mean the same target, so they have the same key.
fn key(name: &str) -> u32 {
    hash(&name.split('@').next())
}

#[cfg(test)]
mod tests {
    use probe_common::index::ClassIndex;

    use super::*;
    use crate::{Class, Name, Origin, Target};

    #[test]
    fn index_finds_the_same_targets_and_asks_few_groups() {
        let mut fleet = Fleet::default();
        for group in 0..100_u8 {
            fleet.groups.push(Group::named(&format!("g{group}")));
            fleet.classes.push(Class {
                group: group.into(),
                ..Class::default()
            });
            for (last, name) in (1..).zip(["tor", "gw", "gw"]) {
                fleet.targets.push(Some(Target {
                    name: Name::Given(format!("{name}-{}", group / 2).into()),
                    address: Some(([10, 0, group, last], 4862).into()),
                    class: ClassIndex(group.into()),
                    origin: Origin::Listed,
                    ..Target::default()
                }));
            }
        }
        fleet.rename_namesakes();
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
            let expected = fleet.named_among(name, fleet.groups.iter());
            assert_eq!((found.len(), found), (count, expected), "{name}");
        }
        assert!(fleet.is_ambiguous("g2", "tor-1") && !fleet.is_ambiguous("g2", "gw-1@10.0.2.3"));
        assert!(fleet.index.names.asked_groups.load(Relaxed) < 1_000);
    }
}
