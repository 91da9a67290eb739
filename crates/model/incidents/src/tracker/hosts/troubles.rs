//! The hosts that are not well, and since when.

use std::collections::BTreeSet;

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use crate::{
    HostCondition, IncidentKind, Symptom,
    tracker::{Clock, Step},
};

/// What is known of a host since it was last well.
#[derive(Clone, Debug)]
pub(super) struct Trouble {
    pub condition: HostCondition,
    /// Its last symptom, dated from its first appearance. A host behind a dead parent gets a new verdict when the parent returns.
    pub symptom: Option<Symptom>,
    /// Since when it has been out of service.
    pub out_since: Option<Clock>,
    /// For a host that has never answered: until when it may still be booting.
    pub grace: Option<Clock>,
    /// Whether its outage has a known cause, a dead parent or maintenance, and so says nothing about restarts.
    pub is_explained: bool,
    /// Whether it has been down too long for a restart.
    pub is_overdue: bool,
}

impl Trouble {
    const WELL: Self = Self {
        condition: HostCondition::Well,
        symptom: None,
        out_since: None,
        grace: None,
        is_explained: false,
        is_overdue: false,
    };

    /// Returns whether its outage can be a routine restart.
    pub const fn may_be_restart(&self) -> bool {
        !self.is_explained && !self.is_overdue
    }
}

#[derive(Debug, Default)]
pub(super) struct Troubles {
    all: HashMap<TargetIndex, Trouble>,
    /// The hosts with the symptom `disputed`.
    pub disputed: BTreeSet<TargetIndex>,
}

impl Troubles {
    pub fn iter(&self) -> impl Iterator<Item = (TargetIndex, &Trouble)> {
        self.all.iter().map(|(&host, trouble)| (host, trouble))
    }

    pub fn get(&self, host: TargetIndex) -> Option<&Trouble> {
        self.all.get(&host)
    }

    pub fn condition(&self, host: TargetIndex) -> &HostCondition {
        self.get(host)
            .map_or(&HostCondition::Well, |trouble| &trouble.condition)
    }

    /// Returns the symptom that a host has now.
    pub fn symptom(&self, host: TargetIndex) -> Option<&Symptom> {
        let trouble = self.get(host)?;
        let has_symptom = matches!(trouble.condition, HostCondition::Symptom(_));
        trouble.symptom.as_ref().filter(|_| has_symptom)
    }

    /// Returns whether a host is dead, or about to be.
    pub fn is_down(&self, host: TargetIndex) -> bool {
        match self.condition(host) {
            HostCondition::Symptom(symptom) => symptom.kind == IncidentKind::Down,
            condition => *condition == HostCondition::Silent,
        }
    }

    /// Returns whether a host is out of service, or in maintenance, which hides whether it is.
    pub fn is_out(&self, host: TargetIndex) -> bool {
        self.get(host).is_some_and(|trouble| {
            trouble.out_since.is_some() || trouble.condition == HostCondition::Maintenance
        })
    }

    pub fn has_never_answered(&self, host: TargetIndex) -> bool {
        self.get(host)
            .is_some_and(|trouble| trouble.grace.is_some())
    }

    pub fn get_mut(&mut self, host: TargetIndex) -> Option<&mut Trouble> {
        self.all.get_mut(&host)
    }

    pub fn mark_unanswered(&mut self, host: TargetIndex, grace: Clock) {
        self.all.entry(host).or_insert(Trouble::WELL).grace = Some(grace);
    }

    /// Reads the condition of a host. If it has changed, returns what was known before.
    pub fn read(&mut self, step: &Step<'_>, host: TargetIndex, clock: Clock) -> Option<Trouble> {
        let condition = step.view.condition(host);
        if condition == *self.condition(host) {
            return None;
        }
        let before = self.all.remove(&host).unwrap_or(Trouble::WELL);
        self.disputed.remove(&host);
        let mut next = before.clone();
        match &condition {
            HostCondition::Well => return Some(before),
            HostCondition::Symptom(symptom) => {
                let is_same =
                    |last: &Symptom| (last.kind, &last.service) == (symptom.kind, &symptom.service);
                next.symptom = next
                    .symptom
                    .filter(is_same)
                    .or_else(|| Some(symptom.clone()));
                if symptom.kind.is_outage() {
                    let since = clock.saturating_sub(step.age_of(symptom.since));
                    next.out_since.get_or_insert(since);
                } else {
                    next = Trouble {
                        symptom: next.symptom,
                        ..Trouble::WELL
                    };
                }
                self.disputed
                    .extend((symptom.kind == IncidentKind::Disputed).then_some(host));
            }
            HostCondition::Suspect(_) => next = Trouble::WELL,
            HostCondition::Maintenance => next.is_explained = true,
            HostCondition::Unknown | HostCondition::Silent => {}
        }
        self.all.insert(host, Trouble { condition, ..next });
        Some(before)
    }

    /// Renumbers the hosts, and returns those that were removed by their old numbers.
    pub fn follow(
        &mut self,
        follow: impl Fn(TargetIndex) -> Option<TargetIndex>,
    ) -> Vec<(TargetIndex, Trouble)> {
        let mut removed = Vec::new();
        for (host, trouble) in std::mem::take(&mut self.all) {
            match follow(host) {
                Some(host) => drop(self.all.insert(host, trouble)),
                None => removed.push((host, trouble)),
            }
        }
        self.disputed = self
            .disputed
            .iter()
            .filter_map(|&host| follow(host))
            .collect();
        removed.sort_unstable_by_key(|(host, _)| *host);
        removed
    }
}
