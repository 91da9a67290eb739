//! The targets and services that a rule covers.

use std::{collections::HashMap, sync::Arc};

use heartprobe_fleet::{Fleet, LabelSet, Service, Target, TargetNames, UnreadList};
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ServiceIndex, TargetIndex};

use crate::{ActionRule, decision::observation::judging_time};

/// Which targets or services a rule is about. An empty list stands for all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Names of groups.
    pub groups: Vec<Box<str>>,
    /// The labels that a target must have.
    pub labels: LabelSet,
    /// Targets by their `target` label.
    pub targets: TargetNames,
    /// Names of services, see [`ActionRule::is_about_services`].
    pub services: Vec<Box<str>>,
}

impl Scope {
    /// Returns whether it asks for a group, even while that has no targets.
    pub fn has_group(&self, name: &str) -> bool {
        let is_all = self.groups.is_empty() && self.labels.is_empty() && self.targets.is_empty();
        is_all || self.groups.iter().any(|group| **group == *name)
    }

    /// Returns whether a service counts.
    pub fn has_service(&self, service: &Service) -> bool {
        self.services.is_empty() || self.services.iter().any(|name| **name == *service.name)
    }

    /// Returns an unread list that may have targets which it contains.
    pub fn unread_list<'a>(&self, fleet: &'a Fleet) -> Option<&'a UnreadList> {
        let mut unread = fleet.unread.iter();
        unread.find(|list| self.groups.is_empty() || self.has_group(&list.group))
    }

    /// Returns whether it contains a target.
    pub fn contains(&self, fleet: &Fleet, target: &Target) -> bool {
        let group = fleet.group_of(target);
        (self.groups.is_empty() || self.has_group(&group.name))
            && self.labels.iter().all(|(name, value)| {
                let mut labels = fleet.all_labels_of(target);
                labels.any(|label| label.0 == *name && label.1 == *value)
            })
            && (self.targets.is_empty() || self.targets.of(fleet, target).next().is_some())
    }
}

/// What a rule covers of a group.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupCoverage {
    /// How many targets or services.
    pub members: usize,
    /// The longest time until all live members are seen again after an outage, ns.
    pub recovery: u64,
    /// Whether it may have more members, because a list is unread.
    pub is_incomplete: bool,
}

/// The targets or services of one fleet that a rule covers.
#[derive(Debug, Default)]
pub struct RuleCoverage {
    /// The targets, for rules about targets.
    pub targets: Vec<TargetIndex>,
    /// The services, for rules about services.
    pub services: Vec<ServiceIndex>,
    /// The groups that they are in.
    pub groups: HashMap<Arc<str>, GroupCoverage>,
}

impl RuleCoverage {
    /// Returns what a rule covers of a fleet.
    pub fn of(rule: &ActionRule, fleet: &Fleet) -> Self {
        let mut coverage = Self::default();
        let scope = &rule.scope;
        for list in fleet.unread.iter() {
            coverage.groups.entry(list.group.clone()).or_default().is_incomplete = true;
        }
        let count = |groups: &mut HashMap<Arc<str>, GroupCoverage>, target: &Target| {
            let group = groups.entry(fleet.group_of(target).name.clone());
            let group = group.or_default();
            group.members += 1;
            // A zombie takes longest: pings and beats count.
            let time = judging_time(fleet.class_of(target), State::Zombie);
            group.recovery = group.recovery.max(time);
        };
        if !rule.is_about_services() {
            for (index, target) in fleet.iter().filter(|(_, target)| scope.contains(fleet, target))
            {
                coverage.targets.push(index);
                count(&mut coverage.groups, target);
            }
            return coverage;
        }
        for (index, service) in fleet.services() {
            let target = fleet.host_of(service);
            let target = target.filter(|target| scope.contains(fleet, target));
            if let Some(target) = target.filter(|_| scope.has_service(service)) {
                coverage.services.push(index);
                count(&mut coverage.groups, target);
            }
        }
        coverage
    }
}
