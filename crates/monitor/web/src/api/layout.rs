//! Arranges the targets of a fleet in parts, such as groups or racks. The page asks for their states several times a second, and
//! the arrangement changes only with the fleet.

use std::{collections::BTreeMap, ops::Range};

use heartprobe_fleet::{Fleet, Target};
use probe_common::index::TargetIndex;

/// The targets of one part, as runs of consecutive indexes.
#[derive(Debug, Default)]
pub(super) struct Part(Vec<Range<u32>>);

impl Part {
    fn push(&mut self, TargetIndex(index): TargetIndex) {
        match self.0.last_mut() {
            Some(run) if run.end == index => run.end += 1,
            _ => self.0.push(index..index + 1),
        }
    }

    /// Returns the characters of its targets, from a text with one ASCII character for each index.
    pub(super) fn pick(&self, all: &str) -> String {
        let runs = self.0.iter();
        runs.map(|run| &all[run.start as usize..run.end as usize]).collect()
    }

    /// Returns the values that its first target has for these labels.
    pub(super) fn values<'a>(&self, fleet: &'a Fleet, levels: &[String]) -> Vec<&'a str> {
        let first = self.0.first().and_then(|run| fleet.target(TargetIndex(run.start)));
        first.map_or_else(Vec::new, |target| values(fleet, target, levels))
    }
}

fn values<'a>(fleet: &'a Fleet, target: &'a Target, levels: &[String]) -> Vec<&'a str> {
    let values = levels.iter().map(|level| fleet.label_of(target, level));
    values.map(Option::unwrap_or_default).collect()
}

/// Returns the part of each group.
pub(super) fn by_group(fleet: &Fleet) -> Vec<Part> {
    let mut parts: Vec<_> = fleet.groups.iter().map(|_| Part::default()).collect();
    for (index, target) in fleet.iter() {
        parts[fleet.class_of(target).group as usize].push(index);
    }
    parts
}

/// Returns a part for each combination of the values that `targets` have for these labels, sorted by the values.
pub(super) fn by_labels<'a>(
    fleet: &'a Fleet,
    targets: &mut dyn Iterator<Item = (TargetIndex, &'a Target)>,
    levels: &[String],
) -> Vec<Part> {
    let mut numbers = BTreeMap::new();
    let mut parts = Vec::new();
    let mut previous: Option<&Target> = None;
    let mut number = 0;
    for (index, target) in targets {
        // Neighbours usually share their labels.
        let has_same_labels =
            |other: &Target| (other.class, other.labels) == (target.class, target.labels);
        if !previous.replace(target).is_some_and(has_same_labels) {
            number = *numbers.entry(values(fleet, target, levels)).or_insert_with(|| {
                parts.push(Part::default());
                parts.len() - 1
            });
        }
        parts[number].push(index);
    }
    let sorted = numbers.into_values();
    sorted.map(|number| std::mem::take(&mut parts[number])).collect()
}
