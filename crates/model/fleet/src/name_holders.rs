//! The host that has a name keeps it while it is listed. Otherwise a newcomer that is listed first
//! would take over the children, windows and actions of its namesake.

use std::collections::BTreeSet;

use probe_common::index::ClassIndex;

use super::{Fleet, Identity, Name, Origin, Target, TargetId, namesakes::full_name, numbers::hash};

/// The hosts that had their names before a new fleet.
#[derive(Clone, Copy, Debug, Default)]
pub struct NameHolders<'a> {
    /// The [`Fleet::name_holders`] of the last run. They take precedence.
    pub saved: &'a [u64],
    /// The whole current fleet.
    pub fleet: Option<&'a Fleet>,
}

/// The claim of a target to its name, the strongest first. Among equals, the first listed wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NameClaim {
    Configured,
    Saved,
    Current,
    New,
}

impl NameHolders<'_> {
    /// Returns the claim of a target of the `new` fleet, before it is renamed.
    pub(super) fn claim(self, new: &Fleet, target: &Target) -> NameClaim {
        let current = || {
            let fleet = self.fleet?;
            Some(fleet.target(fleet.find_written(&new.id_of(target))?)?.endpoint())
        };
        if target.origin != Origin::Listed {
            NameClaim::Configured
        } else if !has_given_name(target) {
            NameClaim::New
        } else if self.saved.binary_search(&new.full_key(target)).is_ok() {
            NameClaim::Saved
        } else if current() == Some(target.endpoint()) {
            NameClaim::Current
        } else {
            NameClaim::New
        }
    }
}

pub(super) const fn has_given_name(target: &Target) -> bool {
    matches!(target.name, Name::Given(_) | Name::Alias(_))
}

impl Fleet {
    /// Returns the sorted keys of `NAME@ADDRESS` for the discovered hosts that have a name. A large
    /// fleet lists only its parents, and the names that are repeated. URLs with a query have their
    /// own keys, in a fleet of any size.
    pub fn name_holders(&self) -> Vec<u64> {
        self.holders_among(|_| true)
    }

    /// Works like [`Self::name_holders`], but keeps the `earlier` holders. A missing one may be in
    /// an unread list, so the hosts that could stand in for it get no equal claim.
    pub fn name_holders_with(&self, earlier: &[u64]) -> Vec<u64> {
        let mut keys = self.name_holders();
        if earlier.iter().any(|key| keys.binary_search(key).is_err()) {
            keys = self.holders_among(|target| !self.is_incomplete(&self.group_of(target).name));
            keys.extend(earlier);
            keys.sort_unstable();
            keys.dedup();
        }
        keys
    }

    fn holders_among(&self, is_wanted: impl Fn(&Target) -> bool) -> Vec<u64> {
        let classes = (0..self.classes.len()).map(|class| ClassIndex(class as u16));
        let parents: BTreeSet<_> =
            classes.flat_map(|class| self.parents(class)).flatten().collect();
        let repeated = &self.patch_limits.repeated;
        let is_repeated = |target: &Target| {
            !repeated.is_empty() && repeated.binary_search(&hash(&Identity::of(target))).is_ok()
        };
        let named = self.iter().filter(|(_, target)| {
            target.origin == Origin::Listed && has_given_name(target) && is_wanted(target)
        });
        let keys = named.filter_map(|(index, target)| {
            if let Some(key) = self.url_key(target) {
                return Some(key);
            }
            if self.plain_name(target).is_some() {
                return Some(self.key_of(target));
            }
            (!self.is_large() || parents.contains(&index) || is_repeated(target))
                .then(|| self.full_key(target))
        });
        let mut keys: Vec<_> = keys.collect();
        keys.sort_unstable();
        keys
    }

    fn full_key(&self, target: &Target) -> u64 {
        let id = TargetId {
            group: self.group_of(target).name.clone(),
            target: full_name(target).into(),
        };
        id.key()
    }
}
