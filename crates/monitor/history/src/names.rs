//! Finds targets by the names that the history has.

use std::{fmt::Write as _, sync::Arc};

use foldhash::HashMap;
use heartprobe_fleet::{Fleet, TargetId};
use probe_common::index::TargetIndex;

use super::interner::Interner;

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
        Self { fleet, next: 0, text: String::new() }
    }

    pub fn find(&mut self, group: &str, name: &str) -> Option<TargetIndex> {
        let index = if self.is_next(group, name) {
            TargetIndex(self.next)
        } else {
            self.fleet.find(&TargetId { group: group.into(), target: name.into() })?
        };
        self.next = index.0 + 1;
        Some(index)
    }

    fn is_next(&mut self, group: &str, name: &str) -> bool {
        self.fleet.target(TargetIndex(self.next)).is_some_and(|target| {
            self.text.clear();
            // Writing to a string cannot fail.
            let _ = write!(self.text, "{}", target.label());
            self.text == name && *self.fleet.group_of(target).name == *group
        })
    }
}

/// The numbers of a target's group and of its name.
type NameKey = (u32, u32);

/// Numbers the targets of a report: a configured one has its number in the fleet, and removed ones follow.
#[derive(Debug)]
pub struct TargetNumbers {
    finder: TargetFinder,
    groups: Interner<String>,
    names: Interner<String>,
    removed: Vec<NameKey>,
    /// The removed targets, and those with events.
    known: HashMap<NameKey, u32>,
}

impl TargetNumbers {
    pub(super) fn new(fleet: Arc<Fleet>) -> Self {
        Self {
            finder: TargetFinder::new(fleet),
            groups: Interner::default(),
            names: Interner::default(),
            removed: Vec::new(),
            known: HashMap::default(),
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
        if let Some(target) = fleet.target(TargetIndex(number)) {
            return fleet.id_of(target);
        }
        let (group, name) = self.removed[number as usize - fleet.targets.len()];
        TargetId {
            group: self.groups.get(group).as_str().into(),
            target: self.names.get(name).as_str().into(),
        }
    }

    /// Returns the number of a target that is removed or has events.
    pub fn get(&self, group: &str, name: &str) -> Option<u32> {
        let key = (self.groups.find(group)?, self.names.find(name)?);
        self.known.get(&key).copied()
    }

    /// Returns the name and the number of each target that is removed or has events.
    pub(super) fn known(&self) -> impl Iterator<Item = (&str, u32)> {
        self.known.iter().map(|(&(_, name), &number)| (self.names.get(name).as_str(), number))
    }

    /// Returns the number of a target with an event. More events may follow, so the number is remembered.
    pub(super) fn of_event(&mut self, group: &str, name: &str) -> u32 {
        let key = (self.groups.number(group), self.names.number(name));
        let next = self.len() as u32;
        *self.known.entry(key).or_insert_with(|| {
            let configured = self.finder.find(group, name);
            self.removed.extend(configured.is_none().then_some(key));
            configured.map_or(next, |index| index.0)
        })
    }

    /// Returns the number of a target that the roster lists.
    pub(super) fn of_listed(&mut self, group: &str, name: &str) -> u32 {
        self.get(group, name)
            .or_else(|| Some(self.finder.find(group, name)?.0))
            .unwrap_or_else(|| self.of_event(group, name))
    }
}
