//! Finds targets by their ids, and services by their target.

use std::sync::{Arc, OnceLock};

use heartprobe_values::egress::AddressSets;
use probe_common::index::{ServiceIndex, TargetIndex};

use super::{
    Fleet, HostSpellings, Service, SharedAddresses, SharedNames, TargetId,
    host_services::ServicesByTarget, name_search::NameIndex, namesakes::AmbiguousNames,
    numbers::Numbers, parents::ParentsOfClasses, unwatched_services::UnwatchedService,
};

/// Returns the part of a key that a target has in common with its services.
const fn upper_half(key: u64) -> u32 {
    (key >> 32) as u32
}

/// The index of a fleet, created on first use. A copy of the fleet creates its own, since it may change.
#[derive(Debug, Default)]
pub struct Index {
    /// Copies keep this, because numbered targets no longer have the order of their lists.
    pub(super) ambiguous_names: Arc<AmbiguousNames>,
    /// Copies keep this too.
    pub(super) address_sets: Arc<AddressSets>,
    targets: OnceLock<Numbers>,
    /// By [`Fleet::other_key`].
    other_keys: OnceLock<Numbers>,
    services: OnceLock<Arc<ServicesByTarget>>,
    pub(super) names: NameIndex,
    pub(super) unusual_spellings: OnceLock<Numbers>,
    pub(super) host_spellings: OnceLock<Arc<HostSpellings>>,
    pub(super) parents: ParentsOfClasses,
    pub(super) shared_names: OnceLock<Arc<SharedNames>>,
    pub(super) unwatched_services: OnceLock<Vec<UnwatchedService>>,
    pub(super) shared_addresses: OnceLock<Arc<SharedAddresses>>,
}

impl Clone for Index {
    fn clone(&self) -> Self {
        Self {
            ambiguous_names: self.ambiguous_names.clone(),
            address_sets: self.address_sets.clone(),
            ..Self::default()
        }
    }
}

impl Fleet {
    /// Returns the target with this id.
    pub fn find(&self, id: &TargetId) -> Option<TargetIndex> {
        let has_id = |&index: &TargetIndex| {
            let target = self.target(index);
            target.is_some_and(|target| {
                self.group_of(target).name == id.group
                    && target.label().with_text(|text| *text == *id.target)
            })
        };
        self.alike(id.key()).find(has_id)
    }

    /// Returns the target with this [key](Self::key_of).
    pub fn find_key(&self, key: u64) -> Option<TargetIndex> {
        self.alike(key)
            .find(|&index| self.target(index).is_some_and(|target| self.key_of(target) == key))
    }

    /// Works like [`Self::find_written`], for the key of a name.
    pub fn find_written_key(&self, key: u64) -> Option<TargetIndex> {
        self.find_key(key).or_else(|| {
            let other_key = |index| self.other_key(self.target(index)?);
            let numbers = self.index.other_keys.get_or_init(|| {
                let all = self.iter();
                Numbers::new(
                    all.filter_map(|(index, _)| Some((upper_half(other_key(index)?), index.0))),
                )
            });
            let mut alike = numbers.get(upper_half(key)).map(TargetIndex);
            alike.find(|&index| other_key(index) == Some(key))
        })
    }

    /// Returns the candidates for the key of a target or service. Hash collisions rarely add a wrong one.
    pub fn alike(&self, key: u64) -> impl Iterator<Item = TargetIndex> {
        let all = || self.index_of(self.iter().map(|(number, _)| number));
        let numbers = self.index.targets.get_or_init(all);
        numbers.get(upper_half(key)).map(TargetIndex)
    }

    fn index_of(&self, targets: impl Iterator<Item = TargetIndex>) -> Numbers {
        let key = |number| Some(upper_half(self.key_of(self.target(number)?)));
        Numbers::new(targets.filter_map(|number| Some((key(number)?, number.0))))
    }

    /// Derives the index from that of an `older` fleet, if that is less work than a new one.
    pub(super) fn inherit_index(&self, older: &Self) {
        if let Some(known) = older.index.targets.get()
            && self.has_classes_of(older)
            && self.unequal_targets(older).count() <= self.targets.len() / 2
        {
            self.index.targets.get_or_init(|| {
                let changed = |fleet: &Self| fleet.index_of(self.unequal_targets(older));
                known.patched(&changed(older), &changed(self))
            });
        }
    }

    /// Builds the index now, so that no later lookup has to wait for it.
    pub(super) fn create_index(&self) {
        let _ = (self.alike(0).next(), self.services_by_target());
    }

    /// Returns whether a target is judged: it is pinged, or a service on it sends beats.
    pub fn judges(&self, target: TargetIndex) -> bool {
        let is_pinged = |target| self.class_of(target).pinged;
        self.target(target).is_some_and(is_pinged) || self.services_of(target).next().is_some()
    }

    /// Returns the services on a target, with their numbers.
    pub fn services_of(
        &self,
        target: TargetIndex,
    ) -> impl Iterator<Item = (ServiceIndex, &Service)> {
        let numbers = self.services_by_target().get(target).iter().copied();
        numbers.filter_map(|index| Some((index, self.service(index)?)))
    }

    /// Returns the numbers of the services on each target.
    #[inline]
    pub fn services_by_target(&self) -> &Arc<ServicesByTarget> {
        self.index.services.get_or_init(|| {
            let services = self.services();
            let pairs = services.map(|(index, service)| (service.target, index));
            Arc::new(ServicesByTarget::new(pairs))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_by_their_key() {
        let numbers = Numbers::new([(7, 3), (u32::MAX, 1), (7, 2), (0, 9)].into_iter());
        let get = |key| numbers.get(key).collect::<Vec<_>>();
        assert_eq!([get(0), get(7), get(8), get(u32::MAX)], [vec![9], vec![2, 3], vec![], vec![1]]);
    }
}
