//! Finds targets by the names that the history has.

use std::{collections::HashMap, fmt::Write as _, sync::Arc};

use heartprobe_fleet::{Fleet, TargetId};
use probe_common::index::TargetIndex;

/// Finds configured targets. Names mostly come in the order of the fleet, so it tries the next target before it searches.
#[derive(Debug)]
pub(super) struct TargetFinder {
    pub fleet: Arc<Fleet>,
    next: u32,
    /// A reused buffer for formatting names.
    text: String,
}

impl TargetFinder {
    pub const fn new(fleet: Arc<Fleet>) -> Self {
        Self {
            fleet,
            next: 0,
            text: String::new(),
        }
    }

    pub fn find(&mut self, group: &str, name: &str) -> Option<TargetIndex> {
        let index = if self.is_next(group, name) {
            TargetIndex(self.next)
        } else {
            self.fleet.find(&TargetId {
                group: group.into(),
                target: name.into(),
            })?
        };
        self.next = index.0 + 1;
        Some(index)
    }

    fn is_next(&mut self, group: &str, name: &str) -> bool {
        self.fleet
            .target(TargetIndex(self.next))
            .is_some_and(|target| {
                self.text.clear();
                // Writing to a string cannot fail.
                let _ = write!(self.text, "{}", target.label());
                self.text == name && *self.fleet.group_of(target).name == *group
            })
    }
}

/// Numbers the targets of a report: a configured one has its number in the fleet, and removed ones follow.
#[derive(Debug)]
pub struct TargetNumbers {
    finder: TargetFinder,
    removed: Vec<TargetId>,
    /// By group and name: the removed targets, and those with events.
    known: HashMap<Box<str>, HashMap<Box<str>, u32>>,
}

impl TargetNumbers {
    pub(super) fn new(fleet: Arc<Fleet>) -> Self {
        Self {
            finder: TargetFinder::new(fleet),
            removed: Vec::new(),
            known: HashMap::new(),
        }
    }

    /// Returns the configured targets.
    pub fn fleet(&self) -> &Fleet {
        &self.finder.fleet
    }

    /// Returns how many numbers there are.
    pub fn len(&self) -> usize {
        self.fleet().targets.len() + self.removed.len()
    }

    /// Returns the group and the name of a target.
    pub fn id(&self, number: u32) -> TargetId {
        let fleet = self.fleet();
        fleet.target(TargetIndex(number)).map_or_else(
            || self.removed[number as usize - fleet.targets.len()].clone(),
            |target| fleet.id_of(target),
        )
    }

    /// Returns the number of a target that is removed or has events.
    pub fn get(&self, group: &str, name: &str) -> Option<u32> {
        self.known.get(group)?.get(name).copied()
    }

    /// Returns the numbers of the removed or eventful targets with this name, in any group.
    pub(super) fn named(&self, name: &str) -> impl Iterator<Item = u32> {
        let groups = self.known.values();
        groups.filter_map(move |group| group.get(name).copied())
    }

    /// Returns the number of a target with an event. More events may follow, so the number is remembered.
    pub(super) fn of_event(&mut self, group: &str, name: &str) -> u32 {
        self.get(group, name).unwrap_or_else(|| {
            let number = self.of_listed(group, name);
            self.remember(group, name, number);
            number
        })
    }

    /// Returns the number of a target that the roster lists.
    pub(super) fn of_listed(&mut self, group: &str, name: &str) -> u32 {
        let configured = || Some(self.finder.find(group, name)?.0);
        let known = self.known.get(group).and_then(|group| group.get(name));
        known.copied().or_else(configured).unwrap_or_else(|| {
            let number = self.len() as u32;
            self.removed.push(TargetId {
                group: group.into(),
                target: name.into(),
            });
            self.remember(group, name, number);
            number
        })
    }

    fn remember(&mut self, group: &str, name: &str, number: u32) {
        let names = self.known.entry(group.into()).or_default();
        names.insert(name.into(), number);
    }
}
