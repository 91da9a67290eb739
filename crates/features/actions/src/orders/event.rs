//! The event that an action delivers: a rule starts or stops acting on a target or service.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::SystemTime};

use heartprobe_fleet::{Fleet, ServiceId, Target, TargetId, label_texts};
use heartprobe_live::{
    events::Subject,
    incidents::report::{IncidentReport, SilenceReport},
};
use heartprobe_verdicts::{
    cause::{Cause, CauseFacts, CauseKind},
    verdict::State,
};
use probe_common::siphash::identity;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

mod compat;

/// Whether a rule begins to act, or ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ActionPhase {
    /// The target is in a state that the rule acts on.
    Start,
    /// It is up again, or no longer covered.
    End,
}

impl ActionPhase {
    /// The word that receivers get.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::End => "end",
        }
    }
}

/// What receivers are told of a target. In JSON it is one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReportedState {
    /// The rule acts only because the target is in maintenance.
    Maintenance,
    /// The rule acts only because the target loses pings.
    Lossy,
    /// The target is no longer configured.
    Removed,
    /// Its verdict.
    #[serde(untagged)]
    Verdict(State),
}

impl ReportedState {
    /// Returns the word that receivers get.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Maintenance => "maintenance",
            Self::Lossy => "lossy",
            Self::Removed => "removed",
            Self::Verdict(state) => state.name(),
        }
    }

    /// Returns the verdict, if it is one.
    pub const fn state(self) -> Option<State> {
        match self {
            Self::Verdict(state) => Some(state),
            Self::Maintenance | Self::Lossy | Self::Removed => None,
        }
    }
}

impl From<State> for ReportedState {
    fn from(state: State) -> Self {
        Self::Verdict(state)
    }
}

/// The keys that an [`ActionEvent`] can have.
pub const KEYS: [&str; 17] = [
    "id",
    "rule",
    "action",
    "group",
    "target",
    "service",
    "address",
    "labels",
    "from",
    "to",
    "cause",
    "explanation",
    "facts",
    "since",
    "time",
    "token",
    "incident",
];

/// An order, with all that receivers may need. Its JSON is documented in `docs/reference/actions.md`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ActionEvent {
    /// The same in every attempt, so that receivers can detect duplicates.
    pub id: String,
    /// The name of the rule.
    pub rule: String,
    /// Whether it begins or ends.
    pub action: ActionPhase,
    /// The target's group.
    pub group: String,
    /// The target.
    pub target: String,
    /// The service, for rules about services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Where the target is; `None` as long as its name is not resolved.
    pub address: Option<IpAddr>,
    /// The labels of its group and its own.
    pub labels: BTreeMap<String, String>,
    /// The state before; `None` if that is not known.
    pub from: Option<ReportedState>,
    /// The state now.
    pub to: ReportedState,
    /// Why, in every wording that scripts may match. For an incident, its summary.
    pub cause: String,
    /// Why, for people. An incident has its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<String>,
    /// Why, for scripts. An incident has its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub facts: Option<Box<CauseFacts>>,
    /// Since when it has been in this state, RFC 3339.
    pub since: String,
    /// When the rule decided, RFC 3339.
    pub time: String,
    /// Rises with every new leader of a cluster, so that receivers can refuse orders of an old one; `None` without a cluster.
    pub token: Option<u64>,
    /// For rules with `trigger: incidents`. Then `group` is empty, and `target` is the incident's id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<Box<IncidentNotice>>,
}

impl Serialize for ActionEvent {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, to)
    }
}

impl<'de> Deserialize<'de> for ActionEvent {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut event = Self::deserialize(from)?;
        if event.facts.is_none() && event.incident.is_none() {
            let facts = compat::read_cause(&event.cause);
            event.explanation = Some(facts.to_string());
            event.facts = Some(Box::new(facts));
        }
        Ok(event)
    }
}

/// An incident at the time of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentNotice {
    /// The incident.
    #[serde(flatten)]
    pub report: IncidentReport,
    /// Whether this `start` follows an earlier one, because the incident has changed much.
    pub update: bool,
    /// The output of the failed run, if the rule asks for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
}

impl IncidentNotice {
    /// Returns the silence, if the message is an update that reports it.
    pub fn silence(&self) -> Option<&SilenceReport> {
        if self.update { self.report.silenced.as_ref() } else { None }
    }
}

impl ActionEvent {
    /// Returns an order of a rule at `time`, for a target of which nothing more is known.
    pub fn new(rule: &str, action: ActionPhase, subject: &Subject, time: SystemTime) -> Self {
        let target = subject.target();
        let time = humantime::format_rfc3339_millis(time).to_string();
        let id = identity(&format!("{rule} {} {subject} {time}", action.name()));
        let mut event = Self {
            id: format!("{id:016x}"),
            rule: rule.to_owned(),
            action,
            group: target.group.to_string(),
            target: target.target.to_string(),
            service: match subject {
                Subject::Target(_) => None,
                Subject::Service(id) => Some(id.service.to_string()),
            },
            address: None,
            labels: BTreeMap::new(),
            from: None,
            to: ReportedState::Removed,
            cause: String::new(),
            explanation: None,
            facts: None,
            since: time.clone(),
            time,
            token: None,
            incident: None,
        };
        event.set_cause(Cause::Removed.facts());
        event
    }

    /// Sets the cause of an order about a target or service, in all its forms.
    pub fn set_cause(&mut self, facts: CauseFacts) {
        self.cause = facts.words();
        self.explanation = Some(facts.to_string());
        self.facts = Some(Box::new(facts));
    }

    /// Returns the kind of its cause, or of its incident's cause if that has one.
    pub fn cause_kind(&self) -> Option<CauseKind> {
        match &self.incident {
            Some(notice) => notice.report.facts.kind,
            None => self.facts.as_ref().map(|facts| facts.kind),
        }
    }

    /// Returns its cause or that of its incident, for people.
    pub fn explanation(&self) -> String {
        match &self.incident {
            Some(notice) => notice.report.explanation(),
            None => self.explanation.clone().unwrap_or_default(),
        }
    }

    /// Returns it with the address and the labels of its target.
    #[must_use]
    pub fn about(mut self, fleet: &Fleet, target: &Target) -> Self {
        self.labels = label_texts(fleet.all_labels_of(target));
        self.address = target.address.map(|at| at.ip());
        self
    }

    /// Returns whether it is about an incident that has ended.
    pub fn is_final(&self) -> bool {
        self.incident.as_ref().is_some_and(|notice| notice.report.ended.is_some())
    }

    /// Returns the target, service or incident that the order is about.
    pub fn subject(&self) -> Subject {
        let target = TargetId { group: Arc::from(&*self.group), target: Arc::from(&*self.target) };
        match &self.service {
            None => Subject::Target(target),
            Some(service) => Subject::Service(ServiceId { target, service: Arc::from(&**service) }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reported_states_are_stored_as_their_names() {
        let others = [ReportedState::Maintenance, ReportedState::Lossy, ReportedState::Removed];
        for state in State::ALL.into_iter().map(ReportedState::from).chain(others) {
            let stored = format!("\"{}\"", state.name());
            assert_eq!(serde_json::to_string(&state).unwrap(), stored);
            assert_eq!(serde_json::from_str::<ReportedState>(&stored).unwrap(), state);
        }
    }
}
