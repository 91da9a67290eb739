//! Removes the numbers of a fleet, to begin the next one.

use std::collections::HashMap;

use probe_common::index::ClassIndex;

use super::{Fleet, Index, LabelSets, Origin, Target};

impl Fleet {
    /// Returns the configured targets of this fleet, without numbers.
    #[must_use]
    pub fn configured(&self) -> Self {
        let is_configured = |target: &&Target| target.origin == Origin::Configured;
        let targets = self.targets.iter().flatten().filter(is_configured);
        Self { index: Index::default(), ..self.unnumbered(targets.cloned()) }
    }

    /// Returns all targets without numbers.
    pub(super) fn into_unnumbered(mut self) -> Self {
        let targets = std::mem::take(&mut self.targets);
        let mut fleet = self.unnumbered(targets.into_items().flatten());
        fleet.patch_limits = self.patch_limits;
        fleet
    }

    /// Returns a fleet of these targets, with only the groups, classes and sets of labels that they need.
    pub(super) fn unnumbered(&self, targets: impl Iterator<Item = Target>) -> Self {
        let mut fleet = Self {
            detail: self.detail,
            index: self.index.clone(),
            part: self.part.clone(),
            unread: self.unread.clone(),
            ..Self::default()
        };
        let mut groups = vec![None; self.groups.len()];
        for (number, group) in self.groups.iter().enumerate().filter(|(_, group)| !group.gone) {
            groups[number] = Some(fleet.groups.len() as u32);
            fleet.groups.push(group.clone());
        }
        let mut labels = LabelSets::default();
        let mut classes = HashMap::new();
        for mut target in targets {
            let class = self.class_of(&target);
            let Some(group) = groups[class.group as usize] else {
                continue;
            };
            target.class = *classes.entry(target.class).or_insert_with(|| {
                fleet.classes.push(super::Class { group, ..class.clone() });
                ClassIndex(fleet.classes.len() as u16 - 1)
            });
            if let Some(index) = target.labels.checked_sub(1) {
                target.labels = labels.number(&self.labels[index as usize]);
            }
            fleet.targets.push(Some(target));
        }
        fleet.labels = labels.into_sets();
        fleet
    }

    /// Returns this fleet without the targets, services and groups that `next` lacks, so that their numbers stay unused for one stage.
    pub(super) fn without_removed(&self, next: &Self) -> Self {
        let mut kept = self.clone();
        kept.version += 1;
        for (target, next) in kept.targets.iter_mut().zip(next.targets.iter()) {
            if next.is_none() {
                *target = None;
            }
        }
        for (service, next) in kept.services.iter_mut().zip(&next.services) {
            if next.is_none() {
                *service = None;
            }
        }
        for (group, next) in kept.groups.iter_mut().zip(&next.groups) {
            group.gone |= next.gone || next.name != group.name;
        }
        kept
    }
}
