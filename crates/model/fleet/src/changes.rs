//! Tells the readers of a fleet which targets have changed, so that they can patch their indexes.
//!
//! The answer comes from comparing the two fleets, so a reader may skip any number of versions.

use probe_common::index::{ClassIndex, TargetIndex};

use super::Fleet;

/// Up to this size, a list of all targets takes only milliseconds to write.
const MAX_SMALL: usize = 50_000;

impl Fleet {
    /// Returns whether periodic work on all targets is costly, and should be done less often.
    pub const fn is_large(&self) -> bool {
        self.targets.len() > MAX_SMALL
    }

    /// Returns the numbers whose target was added, removed, replaced or changed since an `older`
    /// fleet, in ascending order. All other targets have the same group, settings, labels and
    /// parents as before. Returns `None` if that cannot be promised, and the reader must rebuild.
    pub fn changes_since(&self, older: &Self) -> Option<Vec<TargetIndex>> {
        if !self.has_classes_of(older)
            || !self.labels.starts_with(&older.labels)
            || self.ambiguous_names_since(older).next().is_some()
        {
            return None;
        }
        let changed: Vec<_> = self.unequal_targets(older).collect();
        let keeps_parents = |class| {
            let parents = self.parents(class);
            let mut found = parents.iter().flatten();
            parents == older.parents(class) && found.all(|one| changed.binary_search(one).is_err())
        };
        let mut classes = (0..older.classes.len()).map(|class| ClassIndex(class as u16));
        classes.all(keeps_parents).then_some(changed)
    }

    /// Returns the numbers of [`Self::changes_since`], or else all numbers of both fleets.
    pub fn changed_targets(&self, older: &Self) -> impl Iterator<Item = TargetIndex> + use<> {
        let changed = self.changes_since(older);
        let all = 0..self.targets.len().max(older.targets.len()) as u32;
        let all = if changed.is_none() { all } else { 0..0 };
        let changed = changed.into_iter().flatten();
        changed.chain(all.map(TargetIndex))
    }

    /// Returns whether each group and class of `older` has the same number in this fleet.
    pub(super) fn has_classes_of(&self, older: &Self) -> bool {
        self.groups == older.groups && self.classes.starts_with(&older.classes)
    }

    /// Returns the numbers at which the two fleets have different values.
    pub(super) fn unequal_targets(&self, other: &Self) -> impl Iterator<Item = TargetIndex> {
        let unshared = self.targets.unshared(&other.targets);
        let unshared = unshared.map(|number| TargetIndex(number as u32));
        unshared.filter(move |&number| self.target(number) != other.target(number))
    }
}
