//! Finds the dead parent that cuts hosts off.

use std::collections::BTreeMap;

use probe_common::index::TargetIndex;

use crate::{
    IncidentKind,
    tracker::{due::facts::Facts, values::Topic},
};

/// Returns the outermost dead parent that cuts off most of these hosts, and how many.
pub fn dead_parent(
    facts: &Facts<'_>,
    topic: &Topic,
    hosts: &[TargetIndex],
) -> Option<(TargetIndex, u32)> {
    if topic.kind != IncidentKind::Down {
        return None;
    }
    let fleet = facts.fleet;

    let mut classes: BTreeMap<_, u32> = BTreeMap::new();
    for target in hosts.iter().filter_map(|&host| fleet.target(host)) {
        *classes.entry(target.class).or_default() += 1;
    }
    let mut behind: BTreeMap<TargetIndex, u32> = BTreeMap::new();
    for (class, count) in classes {
        if let Some(parent) = outermost_dead(facts, facts.fleet.parents(class)) {
            *behind.entry(parent).or_default() += count;
        }
    }
    behind
        .into_iter()
        .max_by_key(|(_, count)| *count)
        .filter(|(_, count)| 2 * *count as usize >= hosts.len())
}

/// Returns the last of a chain of dead parents, which begins with those of a host.
pub fn outermost_dead<'a>(
    facts: &Facts<'a>,
    mut parents: &'a [Option<TargetIndex>],
) -> Option<TargetIndex> {
    let is_down =
        |parent: &Option<TargetIndex>| parent.is_some_and(|parent| facts.clocks.is_down(parent));
    let mut outermost = None;
    while let [Some(first), ..] = parents
        && parents.iter().all(is_down)
        && let Some(target) = facts.fleet.target(*first)
    {
        outermost = Some(*first);
        parents = facts.fleet.parents(target.class);
    }
    outermost
}
