//! An incident as readers see it. These types are saved on disk: add fields with a default, and rename none. Times are in ms since
//! the Unix epoch.

use std::collections::{BTreeMap, BTreeSet};

use heartprobe_core::fleet::TargetId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{IncidentKind, IncidentScope, Measurement, Severity};

/// The part of an incident that is fixed when it opens. The monitors of a cluster share it, so that their series are equal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Headline {
    /// Unique, and safe in a URL.
    pub id: String,
    /// The symptom.
    pub kind: IncidentKind,
    /// The dead service, for the kind `service`.
    pub service: Option<String>,
    /// What its hosts have in common.
    pub scope: IncidentScope,
    /// That of its most important host.
    pub severity: Severity,
    /// When its first symptom began.
    pub since: u64,
    /// The same as a time of day, with the zone.
    pub since_text: String,
    /// When it was opened.
    pub opened: u64,
    /// The number of hosts in its scope; 0 for `other`.
    pub total: u32,
    /// The dead parent, the first measurement, or the cause of a single host's verdict; may be empty.
    pub cause: String,
    /// The labels that all hosts of its scope share.
    pub labels: BTreeMap<String, String>,
    /// The address of its page.
    pub url: String,
    /// When it was closed.
    pub ended: Option<u64>,
}

impl Headline {
    /// Returns one that [`Locale::complete`](crate::text::Locale::complete) has yet to give an id.
    pub(crate) const fn draft(
        kind: IncidentKind,
        scope: IncidentScope,
        severity: Severity,
        since: u64,
        opened: u64,
    ) -> Self {
        Self {
            id: String::new(),
            kind,
            service: None,
            scope,
            severity,
            since,
            since_text: String::new(),
            opened,
            total: 0,
            cause: String::new(),
            labels: BTreeMap::new(),
            url: String::new(),
            ended: None,
        }
    }

    /// Returns the value of the `scope` label.
    pub fn scope_text(&self) -> String {
        match (&self.scope, &self.service) {
            (IncidentScope::Target(id), Some(service)) => {
                format!("service={}/{}/{service}", id.group, id.target)
            }
            (scope, _) => scope.to_string(),
        }
    }

    /// Returns whether both describe the same outage.
    pub(crate) fn is_alike(&self, other: &Self) -> bool {
        (self.kind, &self.service, &self.scope, self.severity)
            == (other.kind, &other.service, &other.scope, other.severity)
    }

    pub(crate) fn reference(&self) -> Reference {
        Reference {
            id: self.id.clone(),
            scope: self.scope_text(),
            kind: Some(self.kind),
        }
    }
}

/// An open or ended incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// What does not change.
    pub headline: Headline,
    /// The incident in one sentence.
    pub summary: String,
    /// How many hosts are affected now.
    pub affected: u32,
    /// The most that were affected at once.
    pub peak: u32,
    /// When its last host recovered, or got an incident of its own.
    pub recovered: Option<u64>,
    /// How many affected hosts went into maintenance or were removed.
    pub withdrawn: u32,
    /// The groups of all its members.
    pub groups: BTreeSet<String>,
    /// Their labels.
    pub values: LabelValues,
    /// Its first members.
    pub members: Vec<TargetId>,
    /// How `affected` changed, the oldest first.
    pub timeline: Vec<Milestone>,
    /// How bad it is or last was, for kinds that have a measure.
    #[serde(default)]
    pub measurement: Option<Measurement>,
    /// Why this is its scope.
    pub evidence: Evidence,
    /// The smaller incidents that were open in its scope when it began.
    pub follows: Vec<Reference>,
    /// The incidents of members that did not recover with the others.
    pub successors: Vec<Reference>,
}

impl Incident {
    /// Creates one that affects nobody yet.
    pub(crate) fn new(headline: Headline) -> Self {
        Self {
            headline,
            summary: String::new(),
            affected: 0,
            peak: 0,
            recovered: None,
            withdrawn: 0,
            groups: BTreeSet::new(),
            values: LabelValues::default(),
            members: Vec::new(),
            timeline: Vec::new(),
            measurement: None,
            evidence: Evidence::default(),
            follows: Vec::new(),
            successors: Vec::new(),
        }
    }
}

/// The number of affected hosts from a time on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Milestone {
    /// The time.
    pub time: u64,
    /// The number.
    pub affected: u32,
}

/// What points to the cause of an incident.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Evidence {
    /// How many hosts outside the scope had the same symptom and no incident when it opened, and of how many.
    pub elsewhere: Option<[u32; 2]>,
    /// The dead switch or router.
    pub parent: Option<TargetId>,
    /// How many members are behind it.
    pub behind: u32,
    /// Where the path to a member ends.
    pub path: Option<String>,
}

/// Another incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reference {
    /// Its id.
    pub id: String,
    /// Its scope.
    pub scope: String,
    /// Its kind.
    #[serde(default)]
    pub kind: Option<IncidentKind>,
}

/// The values that each label has among some hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelValues(BTreeMap<String, BTreeSet<String>>);

impl LabelValues {
    /// A label with more values counts as having all: a needless message is better than a missing one.
    const MOST: usize = 64;

    /// Adds a label of a host.
    pub fn insert(&mut self, name: &str, value: &str) {
        match self.0.get_mut(name) {
            Some(values) if values.len() > Self::MOST || values.contains(value) => {}
            Some(values) => drop(values.insert(value.to_owned())),
            None => drop(self.0.insert(name.to_owned(), [value.to_owned()].into())),
        }
    }

    /// Returns whether some host may have this label.
    pub fn contains(&self, name: &str, value: &str) -> bool {
        self.0
            .get(name)
            .is_some_and(|values| values.len() > Self::MOST || values.contains(value))
    }
}
