//! What the configuration says about incidents.

use std::time::Duration;

use heartprobe_fleet::{Fleet, Group, LabelSet, Target};
use heartprobe_verdicts::baseline::SlowPolicy;
use probe_common::index::TargetIndex;

use crate::{IncidentKind, Severity};

/// The keys `topology` and `incidents`.
#[derive(Clone, Debug, PartialEq)]
pub struct IncidentSettings {
    /// The labels that describe failure domains, from coarse to fine.
    pub topology: Vec<String>,
    /// How long the members of an incident must be well before it ends.
    pub resolve_after: Duration,
    /// How many incidents can open within five minutes, without those of the scope `other`.
    pub max_open: usize,
    /// The first rule that matches a host sets its severity.
    pub severities: Vec<SeverityRule>,
    /// The label that names who is paged for a host. Each owner gets incidents of its own.
    pub owner_label: Option<String>,
    /// The loss above which a scope has an incident, in percent.
    pub loss_threshold: f64,
    /// When a host is slower than usual.
    pub slow: SlowPolicy,
}

/// The severity of some hosts. An empty list matches everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeverityRule {
    /// Names of groups.
    pub groups: Vec<Box<str>>,
    /// A host must have all of these labels.
    pub labels: LabelSet,
    /// Kinds of symptoms.
    pub kinds: Vec<IncidentKind>,
    /// The severity.
    pub severity: Severity,
}

impl SeverityRule {
    /// Returns whether a target is in one of its groups and has its labels.
    pub fn covers(&self, fleet: &Fleet, target: &Target) -> bool {
        let group = &*fleet.group_of(target).name;
        let has = |label| fleet.all_labels_of(target).any(|candidate| candidate == label);
        (self.groups.is_empty() || self.groups.iter().any(|name| **name == *group))
            && self.labels.iter().all(has)
    }
}

impl Default for IncidentSettings {
    fn default() -> Self {
        Self {
            topology: Vec::new(),
            resolve_after: Duration::from_mins(5),
            max_open: 100,
            severities: Vec::new(),
            owner_label: None,
            loss_threshold: 2.0,
            slow: SlowPolicy::default(),
        }
    }
}

impl IncidentSettings {
    /// Returns the severity of a dead host that has only the labels of its group.
    #[doc(hidden)]
    pub fn severity_of_group(&self, group: &Group) -> Severity {
        let rule = self.severities.iter().find(|rule| {
            (rule.kinds.is_empty() || rule.kinds.contains(&IncidentKind::Down))
                && (rule.groups.is_empty() || rule.groups.iter().any(|name| **name == *group.name))
                && rule.labels.iter().all(|label| group.labels.contains(label))
        });
        rule.map_or(Severity::Critical, |rule| rule.severity)
    }

    /// Returns the severity of a symptom on a host, which is `usual` unless a rule matches.
    pub fn severity(
        &self,
        fleet: &Fleet,
        host: TargetIndex,
        kind: IncidentKind,
        usual: Severity,
    ) -> Severity {
        // Not watching a host is as urgent as its death.
        let kind = if kind.is_silence() { IncidentKind::Down } else { kind };
        let matches = |rule: &&SeverityRule| {
            (rule.kinds.is_empty() || rule.kinds.contains(&kind))
                && fleet.target(host).is_some_and(|target| rule.covers(fleet, target))
        };
        let rule = self.severities.iter().find(matches);
        rule.map_or(usual, |rule| rule.severity)
    }
}
