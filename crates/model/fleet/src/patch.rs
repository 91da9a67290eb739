//! Derives the next fleet from a few changed entries of discovered lists. The result equals a fleet
//! that is built from all lists, and whatever would make that hard to ensure is left to a rebuild.
//!
//! The planner rebuilds for a reload, with adopted services, if a changed target is listed twice,
//! for a new class while many are unused, and occasionally to free unused labels. A shard is always
//! recomputed from the whole fleet.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::{Class, Fleet, Identity, LabelSet, Target, numbers::hash};

/// Patches never free a set of labels or a class. A rebuild does, when they have added one for
/// this many targets.
const TARGETS_PER_APPENDED: usize = 8;
const MIN_APPENDED: usize = 64;

/// What a patch must know about the last rebuild of a fleet.
#[derive(Clone, Debug, Default)]
pub struct PatchLimits {
    /// The sorted hashes of the identities that are listed more than once in a group.
    pub(super) repeated: Arc<[u32]>,
    /// How many sets of labels and classes were added since.
    pub(super) appended: usize,
}

/// The difference between two versions of the discovered lists. A changed target is both removed
/// and added.
#[derive(Debug)]
pub struct FleetPatch {
    /// The classes of the fleet, followed by new ones.
    pub classes: Vec<Class>,
    /// The targets that are no longer listed.
    pub removed: Vec<Target>,
    /// The newly listed targets, in the order of the lists, each with its own labels.
    pub added: Vec<(Target, LabelSet)>,
}

/// What a patch does with one identity.
#[derive(Default)]
struct Touched {
    is_removed: bool,
    is_added: bool,
    /// Its number in the old fleet.
    number: Option<usize>,
}

impl Fleet {
    /// Returns the next fleet, or `None` if it must be rebuilt. This one must have no adopted
    /// services.
    pub fn patched(&self, patch: &FleetPatch) -> Option<Self> {
        // Only a rebuild reuses the numbers of classes, and each reload resets `appended`.
        if patch.classes.len() > self.classes.len() && self.count_unused_classes() > MIN_APPENDED {
            return None;
        }
        let touched = self.find_touched(patch)?;
        let mut next = self.clone();
        next.version += 1;
        next.classes.clone_from(&patch.classes);
        for removed in touched.values().filter(|one| !one.is_added) {
            next.targets[removed.number?] = None;
        }
        // A replacement usually has the labels of the host that it replaces.
        let old = touched.values().filter_map(|one| self.targets[one.number?].as_ref());
        let old = old.filter_map(|target| Some((self.label_set(target)?, target.labels)));
        let no_labels = LabelSet::default();
        let mut sets: HashMap<_, _> = old.chain([(&no_labels, 0)]).collect();
        let mut free = self.free_numbers();
        for (target, set) in &patch.added {
            let number = touched[&patch.identity(target)].number;
            let number = number.or_else(|| free.next())?;
            let labels = *sets.entry(set).or_insert_with(|| {
                next.labels.push(set.clone());
                next.labels.len() as u32
            });
            let target = Some(Target { labels, ..target.clone() });
            if self.targets.get(number) != Some(&target) {
                next.targets.set(number, target);
            }
        }
        let size = |fleet: &Self| fleet.labels.len() + fleet.classes.len();
        next.patch_limits.appended += size(&next) - size(self);
        if next.patch_limits.appended > MIN_APPENDED + next.targets.len() / TARGETS_PER_APPENDED {
            return None;
        }
        next.place_services(self, &[]);
        next.inherit_index(self);
        Some(next)
    }

    fn count_unused_classes(&self) -> usize {
        let used: HashSet<_> = self.iter().map(|(_, target)| target.class).collect();
        self.classes.len() - used.len()
    }

    /// Finds the targets of a patch in this fleet. Returns `None` if one of them is listed twice,
    /// before or after the patch, because only the order of all lists says which entry counts.
    fn find_touched<'a>(
        &'a self,
        patch: &'a FleetPatch,
    ) -> Option<HashMap<(u32, Identity<'a>), Touched>> {
        let mut touched: HashMap<_, Touched> = HashMap::default();
        for target in &patch.removed {
            touched.entry(patch.identity(target)).or_default().is_removed = true;
        }
        for (target, _) in &patch.added {
            let one = touched.entry(patch.identity(target)).or_default();
            if std::mem::replace(&mut one.is_added, true) {
                return None;
            }
        }
        // The index cannot help: it has names as they are written, and one identity has several.
        for (number, target) in self.iter() {
            if let Some(one) = touched.get_mut(&patch.identity(target)) {
                one.number = Some(number.get());
            }
        }
        let repeated = &self.patch_limits.repeated;
        let are_unique = touched.iter().all(|((_, identity), one)| {
            one.is_removed == one.number.is_some()
                && repeated.binary_search(&hash(identity)).is_err()
        });
        are_unique.then_some(touched)
    }
}

impl FleetPatch {
    fn identity<'a>(&self, target: &'a Target) -> (u32, Identity<'a>) {
        (self.classes[target.class.get()].group, Identity::of(target))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use probe_common::index::ClassIndex;

    use super::*;

    #[test]
    fn classes_of_discovered_hosts_do_not_pile_up_over_reloads() {
        let mut fleet = Fleet::default();
        for round in 1..=3 * MIN_APPENDED as u64 {
            // A reload replaces the list, and its host arrives afterwards.
            let mut configured = Fleet::of_group("g", Vec::new());
            fleet = configured.clone().succeed(&fleet, &[]);
            let class = Class { interval: Duration::from_millis(round), ..Class::default() };
            let host = |class: usize| Target {
                address: Some(([192, 0, 2, 1], 4862).into()),
                class: ClassIndex(class as u16),
                ..Target::default()
            };
            let patched = fleet.patched(&FleetPatch {
                classes: [&fleet.classes[..], std::slice::from_ref(&class)].concat(),
                removed: Vec::new(),
                added: vec![(host(fleet.classes.len()), LabelSet::default())],
            });
            configured.classes.push(class.clone());
            configured.targets.push(Some(host(1)));
            fleet = patched.unwrap_or_else(|| configured.succeed(&fleet, &[]));
            assert!(fleet.iter().map(|(_, at)| fleet.class_of(at)).eq([&class]));
        }
        assert_eq!(fleet.classes.len(), MIN_APPENDED + 1);
    }
}
