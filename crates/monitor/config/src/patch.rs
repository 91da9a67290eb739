//! Applies changed lists to a fleet, at the cost of the entries that have changed.

use std::sync::Arc;

use heartprobe_fleet::{Detail, Fleet, FleetPatch, Origin, shares::TargetShare};
use heartprobe_values::egress::HostAddresses;

use super::{
    TargetSource,
    budget::Budget,
    listed::{into_listed, settle_detail},
    listing::{Entry, Listing},
    table::TargetTable,
};

type List = (Arc<TargetSource>, Arc<Listing>);

/// A larger patch would need more memory than a rebuild.
const MAX_ENTRIES: usize = 250_000;

/// Returns the successor of a `fleet` that has the lists `before`, with the lists as they are
/// `now`. Returns `None` if [`add_listed`](super::add_listed) must build it, and report any problem.
pub fn patch_listed(
    fleet: &Fleet,
    [before, now]: [&[List]; 2],
    detail: Option<Detail>,
    share: Option<&TargetShare>,
    resolve: impl Fn(&str) -> Option<HostAddresses>,
) -> Option<Fleet> {
    if !fits(fleet, now, share) {
        return None;
    }
    let mut table = TargetTable::new();
    table.classes.clone_from(&fleet.classes);
    let mut expand = |source: &TargetSource, entries: Vec<Entry<'_>>, all: &mut Vec<_>| {
        let mut groups = fleet.groups.iter();
        let group = groups.position(|group| !group.gone && *group.name == *source.group())?;
        let mut targets = table.targets_of(group as u32, &source.rules);
        for (target, labels) in entries {
            targets.add_listed(&target, labels.clone()).ok()?;
            if all.len() + targets.all.len() > MAX_ENTRIES {
                return None;
            }
            let new = targets.all.drain(..);
            all.extend(
                new.map(|new| (into_listed(new, targets.classes, &resolve), labels.clone())),
            );
        }
        Some(())
    };
    let mut removed = Vec::new();
    let mut added = Vec::new();
    let empty = Listing::default();
    for (source, [old, new]) in pairs(before, now, &empty) {
        let [gone, new] = new.difference(old);
        expand(source, gone, &mut removed)?;
        expand(source, new, &mut added)?;
    }
    let mut fleet = fleet.patched(&FleetPatch {
        classes: table.classes,
        removed: removed.into_iter().map(|(target, _)| target).collect(),
        added,
    })?;
    settle_detail(&mut fleet, detail);
    Some(fleet)
}

/// Returns whether a rebuild would accept these lists too, as the next start must.
fn fits(fleet: &Fleet, lists: &[List], share: Option<&TargetShare>) -> bool {
    let configured = fleet.iter().filter(|(_, target)| target.origin == Origin::Configured);
    let configured = configured.map(|(_, target)| (1, fleet.class_of(target).services.len()));
    let sizes = configured.chain(lists.iter().map(|(_, listing)| listing.size));
    let (targets, services) = sizes.fold((0, 0), |sum, size| (sum.0 + size.0, sum.1 + size.1));
    let mut budget = Budget::of_shard(share);
    budget.start_with(targets, services);
    budget.add_targets("", 0).is_ok()
}

/// Returns the old and the new version of each list that has changed. A list that has lost its
/// place in the order is removed and added.
fn pairs<'a>(
    mut before: &'a [List],
    now: &'a [List],
    empty: &'a Listing,
) -> Vec<(&'a TargetSource, [&'a Listing; 2])> {
    let removal = |(source, old): &'a List| (&**source, [&**old, empty]);
    let mut pairs = Vec::new();
    for (source, new) in now {
        let is_same = |old: &List| Arc::ptr_eq(&old.0, source) && old.1.file == new.file;
        let mut old = empty;
        if let Some(at) = before.iter().position(is_same) {
            pairs.extend(before[..at].iter().map(removal));
            old = &before[at].1;
            before = &before[at + 1..];
        }
        if !std::ptr::eq(old, Arc::as_ptr(new)) {
            pairs.push((source, [old, new]));
        }
    }
    pairs.extend(before.iter().map(removal));
    pairs
}
