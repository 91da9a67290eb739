//! The difference between two fleets.

use std::sync::Arc;

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

use crate::tracker::values::has;

pub struct FleetChange {
    pub old: Arc<Fleet>,
    pub new: Arc<Fleet>,
    /// The only numbers that differ; `None` if anything may, also the settings.
    pub changed: Option<Vec<TargetIndex>>,
}

impl FleetChange {
    /// Returns the removed hosts, by their old numbers.
    pub fn removed(&self) -> Vec<TargetIndex> {
        missing(&self.old, &self.new, self.new.changed_targets(&self.old)).collect()
    }

    pub fn added(&self) -> Vec<TargetIndex> {
        missing(&self.new, &self.old, self.new.changed_targets(&self.old)).collect()
    }

    /// Returns the new number of a host that has kept its name.
    pub fn follow(&self, host: TargetIndex) -> Option<TargetIndex> {
        match &self.changed {
            Some(changed) if !has(changed, host) => Some(host),
            _ => follow(&self.old, &self.new, host),
        }
    }
}

/// Returns the hosts of one fleet that another lacks, among the numbers that have `changed`.
fn missing(
    of: &Fleet,
    from: &Fleet,
    changed: impl Iterator<Item = TargetIndex>,
) -> impl Iterator<Item = TargetIndex> {
    let hosts = changed.filter(|&host| of.target(host).is_some());
    hosts.filter(|&host| from.targets.is_empty() || follow(of, from, host).is_none())
}

/// Returns the number in the `to` fleet of a host of the `from` fleet. Most hosts keep theirs,
/// which is cheap to check.
fn follow(from: &Fleet, to: &Fleet, host: TargetIndex) -> Option<TargetIndex> {
    let target = from.target(host)?;
    let is_same = to.target(host).is_some_and(|other| {
        other.label() == target.label() && to.group_of(other).name == from.group_of(target).name
    });
    if is_same {
        return Some(host);
    }
    to.find_key(from.key_of(target))
}
