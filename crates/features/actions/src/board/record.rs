//! One step of an action. Records are stored and sent to other monitors: add fields with a default,
//! and rename none.

use std::sync::Arc;

use heartprobe_fleet::TargetId;
use heartprobe_live::action_reports::{ActionMethod, ActionStep};
use serde::{Deserialize, Serialize};

/// One step of an action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionRecord {
    /// The same on all monitors of a cluster, except for a drain, which each monitor records.
    pub id: u64,
    /// When it happened, ms since the Unix epoch.
    pub time: u64,
    /// The host. For a rule on incidents, the group is empty and the target is the incident's id.
    #[serde(flatten)]
    pub target: TargetId,
    /// The service, unless the action is about the whole host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// For the drain of a whole host: the services that decide about it, if the rule names any.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty", with = "shared")]
    pub deciding_services: Arc<[Box<str>]>,
    /// The name of the rule, or `on_failure` for an agent.
    #[serde(with = "shared")]
    pub rule: Arc<str>,
    /// How it acts.
    pub method: ActionMethod,
    /// What happened.
    pub step: ActionStep,
    /// Why it failed, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The last line that a command with `show_output` has printed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Box<str>>,
}

impl ActionRecord {
    /// Returns whether it is a step of a rule with `trigger: incidents`.
    pub fn is_about_incident(&self) -> bool {
        self.target.group.is_empty()
    }

    /// Returns whether both are steps of one rule, on one host or service.
    pub fn is_of_same_action(&self, other: &Self) -> bool {
        (&self.target, &self.service, &self.rule, self.method)
            == (&other.target, &other.service, &other.rule, other.method)
    }

    /// Shares the names of an earlier step of the same action, to save memory.
    pub fn share_names(&mut self, earlier: &Self) {
        self.target.clone_from(&earlier.target);
        self.rule.clone_from(&earlier.rule);
        if self.deciding_services == earlier.deciding_services {
            self.deciding_services = earlier.deciding_services.clone();
        }
    }

    /// Says what happened, without naming the host or the service.
    pub fn text(&self) -> String {
        use ActionMethod::{AgentRestart, Command, Drain, Webhook};
        use ActionStep::{Ended, Failed, Finished, Repeated, Started};

        let rule = &self.rule;
        let text = match (self.method, self.step) {
            (AgentRestart, Started) => "the agent restarts the service".to_owned(),
            (AgentRestart, Ended) => "the agent's restart has finished".to_owned(),
            (AgentRestart, Failed) => "the agent's restart failed".to_owned(),
            (Drain, Started) => format!("drained by rule {rule}"),
            (Drain, Ended) => format!("no longer drained by rule {rule}"),
            (Command, Started) => format!("rule {rule} runs its command"),
            (Command, Repeated) => format!("rule {rule} runs its command again"),
            (Command, Finished) => format!("the command of rule {rule} has finished"),
            (Webhook, Started) => format!("rule {rule} calls its webhook"),
            (Webhook, Repeated) => format!("rule {rule} calls its webhook again"),
            (_, Failed) => format!("rule {rule} failed"),
            (_, Ended) => format!("rule {rule} ends its action"),
            _ => format!("rule {rule} acts"),
        };
        let error = self.error.iter().map(|error| format!(": {error}"));
        let output = self.output.iter().map(|output| format!(" ({output})"));
        [text].into_iter().chain(error).chain(output).collect()
    }
}

/// Stores the content of an [`Arc`].
mod shared {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<T, S>(value: &Arc<T>, to: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize + ?Sized,
        S: Serializer,
    {
        T::serialize(value, to)
    }

    pub fn deserialize<'de, T, D>(from: D) -> Result<Arc<T>, D::Error>
    where
        T: ?Sized,
        Box<T>: Deserialize<'de>,
        D: Deserializer<'de>,
    {
        Box::<T>::deserialize(from).map(Arc::from)
    }
}
