//! Looks up many names without asking each group for each name.

use probe_common::index::TargetIndex;

use super::{
    Fleet,
    numbers::{Numbers, hash},
};

/// Answers like [`Fleet::named`]. It indexes the names once the lookups have cost as much as that.
#[derive(Debug)]
#[doc(hidden)]
pub struct NameSearch<'a> {
    fleet: &'a Fleet,
    asked_groups: usize,
    /// The group of each target, by the [`key`] of the target's name.
    groups: Option<Numbers>,
}

impl<'a> NameSearch<'a> {
    pub const fn new(fleet: &'a Fleet) -> Self {
        Self {
            fleet,
            asked_groups: 0,
            groups: None,
        }
    }

    pub fn named(&mut self, name: &str) -> Vec<TargetIndex> {
        let fleet = self.fleet;
        if self.asked_groups <= fleet.targets.len() {
            self.asked_groups += fleet.groups.len();
            return fleet.named(name);
        }
        let index = self.groups.get_or_insert_with(|| {
            let targets = fleet.targets.iter().flatten();
            Numbers::new(targets.map(|own| (own.label().with_text(key), fleet.class_of(own).group)))
        });
        let mut groups: Vec<_> = index.get(key(name)).collect();
        groups.dedup();
        self.asked_groups += groups.len();
        fleet.named_among(
            name,
            groups.iter().map(|&group| &fleet.groups[group as usize]),
        )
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
    use crate::{Class, Group, Name, Origin, Target};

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
        let mut search = NameSearch::new(&fleet);
        let names = [
            ("tor-1", 2),
            ("gw-1", 2),
            ("gw-1@10.0.2.3", 1),
            ("tor-1@10.0.2.1", 1),
            ("g3/tor-1", 1),
            ("tor", 0),
        ];
        for (name, count) in names.repeat(20) {
            let found = search.named(name);
            assert_eq!((found.len(), found), (count, fleet.named(name)), "{name}");
        }
        assert!(search.asked_groups < 1_000);
    }
}
