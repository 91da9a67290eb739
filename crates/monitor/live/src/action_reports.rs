//! The fields of the API that say what has been done about hosts and incidents. An
//! [extension](crate::extension::Extension) supplies them.

use heartprobe_fleet::TargetId;
use serde::{Deserialize, Serialize};

/// How an action reaches its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ActionMethod {
    /// A rule takes the host out of a load balancer, DNS or a file.
    Drain,
    /// A rule runs a program.
    Command,
    /// A rule sends a request.
    Webhook,
    /// The host's agent restarts a service.
    AgentRestart,
    /// A method of a later release.
    #[serde(other)]
    Unknown,
}

/// What has happened to an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ActionStep {
    /// Its first attempt began.
    Started,
    /// A further attempt began, after a failure or because of `repeat`.
    Repeated,
    /// An attempt to start or to end it failed.
    Failed,
    /// A command with `show_output` has exited with 0.
    Finished,
    /// The rule no longer acts, or the agent's restart has finished.
    Ended,
    /// A step of a later release.
    #[serde(other)]
    Unknown,
}

/// A step's position in the order of time: its time, and its number in the order of arrival.
pub type LogPosition = (u64, u64);

/// A step of an action on a host, as the list of events shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostAction {
    /// Where a page of events continues.
    pub position: LogPosition,
    /// Distinguishes the step from all others.
    pub id: u64,
    /// The host.
    pub target: TargetId,
    /// The service, unless the action is about the whole host.
    pub service: Option<String>,
    /// The name of the rule, or `on_failure` for an agent.
    pub rule: String,
    /// How it acts.
    pub method: ActionMethod,
    /// What happened.
    pub step: ActionStep,
    /// The same for people.
    pub text: String,
}

/// A step of an action on an incident, or on some of its hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentAction {
    /// When it happened to the first host.
    pub time: String,
    /// The name of the rule, or `on_failure` for an agent.
    pub rule: String,
    /// How it acts.
    pub method: ActionMethod,
    /// What happened.
    pub step: ActionStep,
    /// To how many hosts; 0 for a rule on incidents.
    pub hosts: u32,
    /// The same for people.
    pub text: String,
}

/// What has been tried for the hosts of an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriedActions {
    /// The actions for people, the latest one last, without a time.
    pub text: String,
    /// When the latest action was last attempted.
    pub last: String,
    /// Whether the latest action was attempted more than once.
    pub repeated: bool,
}

impl TriedActions {
    /// Returns the text with its time, which `write` puts into words.
    pub fn sentence(&self, write: impl FnOnce(&str) -> String) -> String {
        with_last_time(&self.text, self.repeated, &write(&self.last))
    }
}

/// What a rule does to a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EffectKind {
    /// The host is out of a load balancer, DNS or a file.
    Drained,
    /// A command, a webhook or the agent acts on it.
    Active,
    /// At least one attempt has failed.
    Failed,
    /// A limit holds the action back.
    HeldBack,
    /// An effect of a later release.
    #[serde(other)]
    Unknown,
}

/// A rule in effect for a host or one of its services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionEffect {
    /// The name of the rule, or `on_failure` for the host's agent.
    pub rule: String,
    /// The service, unless the rule acts on the whole host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The effect, for programs.
    pub effect: EffectKind,
    /// The effect for people, without a time.
    pub text: String,
    /// Since when the host is drained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// When the last attempt began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<String>,
    /// Whether there was more than one attempt.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
}

impl ActionEffect {
    /// Returns the text with its time, which `write` puts into words.
    pub fn sentence(&self, write: impl FnOnce(&str) -> String) -> String {
        match (&self.since, &self.last) {
            (Some(since), _) => format!("{} since {}", self.text, write(since)),
            (_, Some(last)) => with_last_time(&self.text, self.repeated, &write(last)),
            _ => self.text.clone(),
        }
    }
}

/// Appends the time of the last attempt to a text.
fn with_last_time(text: &str, is_repeated: bool, time: &str) -> String {
    let last = if is_repeated { ", last" } else { "" };
    format!("{text}{last} at {time}")
}

/// A rule that acts on hosts because they are in maintenance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceRule {
    /// Its name.
    pub rule: String,
    /// How it acts.
    pub method: ActionMethod,
}
