//! Finds the parents of targets: once for each fleet, because in an outage the prober looks at them after every missed ping.

use std::{
    collections::{BTreeMap, HashSet},
    hash::Hash,
    sync::OnceLock,
};

use probe_common::index::{ClassIndex, TargetIndex};

use super::{Class, Fleet, Target, TargetId};

/// The numbers of the parents of a class; `None` for those that are not in the fleet.
type Parents = Box<[Option<TargetIndex>]>;

/// The parents of each class, computed on first use.
pub(super) type ParentsOfClasses = OnceLock<Vec<Parents>>;

/// How deep parents may nest.
const MAX_DEPTH: u32 = 16;

/// How many levels of ancestors can cut a host off.
const MAX_LEVELS: u32 = MAX_DEPTH + 1;

/// What is known of a parent itself, whatever its own parents do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParentState {
    /// The parent counts as alive.
    Alive,
    /// The parent is down only if it is cut off itself.
    Unknown,
    /// The parent is dead, or silent in an announced restart.
    Down,
}

impl Fleet {
    /// Returns the ancestor that cuts off the hosts of a class: each of their parents is down, or
    /// is cut off itself. The prober, incidents, windows and the history all use this definition.
    pub fn cut_off_by(
        &self,
        class: ClassIndex,
        state: &dyn Fn(TargetIndex) -> ParentState,
    ) -> Option<TargetIndex> {
        self.cut_off_within(MAX_LEVELS, class, state)
    }

    fn cut_off_within(
        &self,
        levels: u32,
        class: ClassIndex,
        state: &dyn Fn(TargetIndex) -> ParentState,
    ) -> Option<TargetIndex> {
        let levels = levels.checked_sub(1)?;
        let mut first = None;
        for &parent in self.parents(class) {
            let parent = parent?;
            first.get_or_insert(match state(parent) {
                ParentState::Alive => return None,
                ParentState::Unknown => {
                    self.cut_off_within(levels, self.target(parent)?.class, state)?
                }
                ParentState::Down => parent,
            });
        }
        first
    }

    /// Returns the parents of a class's targets, with `None` for each parent that is not in the fleet.
    pub fn parents(&self, class: ClassIndex) -> &[Option<TargetIndex>] {
        let parents = self.index.parents.get_or_init(|| {
            let find =
                |class: &Class| class.parents.iter().map(|id| self.find_parent(id)).collect();
            let found: Vec<Parents> = self.classes.iter().map(find).collect();
            let classes = (0..found.len()).map(|class| ClassIndex(class as u16));
            let parents = classes.map(|class| {
                if is_own_parent(class, |class| self.classes_above(&found[class.get()])) {
                    Parents::default()
                } else {
                    found[class.get()].clone()
                }
            });
            parents.collect()
        });
        let parents = parents.get(class.get());
        parents.map_or_default(|parents| &**parents)
    }

    /// Finds a parent. One without a group is the only target of that name.
    fn find_parent(&self, id: &TargetId) -> Option<TargetIndex> {
        if !id.group.is_empty() {
            return self.find_written(id);
        }
        let mut named = self.named(&id.target);
        if named.len() > 1 {
            // Namesakes in another group must not take a parent away from its children.
            let is_exact = |target: &Target| target.label().with_text(|text| *text == *id.target);
            named.retain(|&index| self.target(index).is_some_and(is_exact));
        }
        match *named {
            [only] => Some(only),
            _ => None,
        }
    }

    /// Returns a message for each parent that is missing from the fleet, forms a cycle or nests too
    /// deep. A shard reports nothing, because other monitors may have the parent.
    pub fn parent_problems(&self) -> BTreeMap<TargetId, String> {
        let mut problems = BTreeMap::new();
        if self.part.is_some() || self.classes.iter().all(|class| class.parents.is_empty()) {
            return problems;
        }
        let depths = self.depths();
        let is_deepest_allowed = |parent| {
            self.target(parent).is_some_and(|parent| depths[parent.class.get()] == MAX_DEPTH)
        };
        let too_deep = format!(
            "has {MAX_DEPTH} levels of parents itself, which is the limit, so the hosts below it can \
             count as dead when a parent at the top dies; shorten the chain"
        );
        for target in self.targets.iter().flatten() {
            let found = self.parents(target.class);
            for (at, parent) in self.class_of(target).parents.iter().enumerate() {
                let what = match found.get(at) {
                    Some(&Some(parent)) if is_deepest_allowed(parent) => &too_deep,
                    Some(Some(_)) => continue,
                    Some(None) if parent.group.is_empty() => {
                        "is not the name of exactly one target, and counts as alive"
                    }
                    Some(None) => "is not a target, and counts as alive",
                    None => "is ignored: no target can be its own parent, be it through others",
                };
                problems.entry(parent.clone()).or_insert_with(|| {
                    let of = self.id_of(target);
                    let TargetId { group, target } = parent;
                    format!(
                        "{}/{}: its parent {group}{}{target} {what}",
                        of.group,
                        of.target,
                        if group.is_empty() { "" } else { "/" }
                    )
                });
            }
        }
        problems
    }

    /// Returns how many levels of parents each class has, up to [`MAX_LEVELS`].
    fn depths(&self) -> Vec<u32> {
        let mut depths = vec![0; self.classes.len()];
        for _ in 0..MAX_LEVELS {
            let depth = |class| {
                let above = self.classes_above(self.parents(ClassIndex(class as u16)));
                above.map(|above| depths[above.get()] + 1).max().unwrap_or(0)
            };
            let deeper: Vec<_> = (0..depths.len()).map(depth).collect();
            if deeper == depths {
                break;
            }
            depths = deeper;
        }
        depths
    }

    /// Returns the classes of these parents.
    fn classes_above(&self, parents: &[Option<TargetIndex>]) -> impl Iterator<Item = ClassIndex> {
        let targets = parents.iter().flatten();
        targets.filter_map(|&parent| Some(self.target(parent)?.class))
    }
}

/// Returns whether `child` is its own ancestor. The configuration rejects such cycles, but discovery can still create them.
pub fn is_own_parent<T, P>(child: T, parents: impl Fn(T) -> P) -> bool
where
    T: Copy + Eq + Hash,
    P: IntoIterator<Item = T>,
{
    let mut next = vec![child];
    let mut seen = HashSet::new();
    while let Some(below) = next.pop() {
        for parent in parents(below) {
            if parent == child {
                return true;
            }
            if seen.insert(parent) {
                next.push(parent);
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Name;

    #[test]
    fn chain_above_the_limit_gets_one_warning() {
        let problems = |parents: u16| {
            let id = |host: u16| TargetId { group: "g".into(), target: host.to_string().into() };
            let class = |host: u16| Class {
                parents: host.checked_sub(1).map(id).into_iter().collect(),
                ..Class::default()
            };
            let target = |host: u16| Target {
                name: Name::Given(host.to_string().into()),
                class: ClassIndex(host),
                ..Target::default()
            };
            let fleet = Fleet {
                classes: (0..=parents).map(class).collect(),
                ..Fleet::of_group("g", (0..=parents).map(target).map(Some).collect())
            };
            fleet.parent_problems().into_values().collect::<Vec<_>>()
        };
        assert_eq!(problems(16), [""; 0]);
        for parents in [17, 24] {
            let [warning] = &problems(parents)[..] else { panic!("{:?}", problems(parents)) };
            assert!(warning.starts_with("g/17: its parent g/16 has 16 levels"), "{warning}");
        }
    }

    #[test]
    fn target_is_never_its_own_parent() {
        let id = |target: &str| TargetId { group: "g".into(), target: target.into() };
        // The parent of each class, which has one target each: two in a ring, one behind it, one without.
        let parents = [Some("1"), Some("0"), Some("1"), None, Some("gone")];
        let class = |parent: Option<&str>| Class {
            parents: parent.map(id).into_iter().collect(),
            ..Class::default()
        };
        let target = |class: usize| Target {
            name: Name::Given(class.to_string().into()),
            class: ClassIndex(class as u16),
            ..Target::default()
        };
        let fleet = Fleet {
            classes: parents.map(class).to_vec(),
            ..Fleet::of_group("g", (0..parents.len()).map(target).map(Some).collect())
        };
        let found = [0, 1, 2, 3, 4].map(|class| fleet.parents(ClassIndex(class)));
        let second = [Some(TargetIndex(1))];
        assert_eq!(found, [&[][..], &[], &second, &[], &[None]]);
        let problems: Vec<_> = fleet.parent_problems().into_values().collect();
        assert_eq!(
            problems,
            [
                "g/1: its parent g/0 is ignored: no target can be its own parent, be it through others",
                "g/0: its parent g/1 is ignored: no target can be its own parent, be it through others",
                "g/4: its parent g/gone is not a target, and counts as alive",
            ]
        );
    }
}
