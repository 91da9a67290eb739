//! What the hosts of one incident have in common.

use std::sync::Arc;

use crate::{Headline, HostCondition, IncidentKind};

/// A symptom, without its host and its time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic {
    pub kind: IncidentKind,
    pub service: Option<Arc<str>>,
}

fn detail(headline: &Headline) -> Option<&str> {
    headline.service.as_deref().or_else(|| headline.scope.unwatched_cause())
}

impl Topic {
    pub const DOWN: Self = Self { kind: IncidentKind::Down, service: None };
    pub const ZOMBIE: Self = Self { kind: IncidentKind::Zombie, service: None };

    pub fn of(headline: &Headline) -> Self {
        Self { kind: headline.kind, service: detail(headline).map(Into::into) }
    }

    /// Returns the symptom that a host has, or is about to have.
    pub fn of_condition(condition: &HostCondition) -> Option<Self> {
        let (kind, service) = match condition {
            HostCondition::Symptom(symptom) => (symptom.kind, symptom.service.clone()),
            HostCondition::Silent => (IncidentKind::Down, None),
            HostCondition::Suspect(kind) => (*kind, None),
            _ => return None,
        };
        Some(Self { kind, service })
    }

    /// Returns the symptom of a host on which these services are dead.
    pub fn of_services<'a>(mut dead: impl Iterator<Item = &'a Arc<str>>) -> Option<Self> {
        let (kind, service) = match (dead.next()?, dead.next()) {
            (only, None) => (IncidentKind::Service, Some(only.clone())),
            _ => (IncidentKind::Zombie, None),
        };
        Some(Self { kind, service })
    }

    /// Returns whether an incident is about hosts with this symptom.
    pub fn matches(&self, headline: &Headline) -> bool {
        headline.kind == self.kind
            && headline.is_of_hosts()
            && detail(headline) == self.service.as_deref()
    }
}
