//! A rule as it is configured.

use std::{sync::Arc, time::Duration};

use heartprobe_incidents::Severity;

use crate::{Action, ActionLimits, ReportedState, Scope};

/// The rules of a configuration, in its order.
pub type ActionRules = Arc<[Arc<ActionRule>]>;

/// A rule: when to act, on which targets, and how.
#[derive(Clone, Debug, PartialEq)]
pub struct ActionRule {
    /// What it is called: the value of the `rule` label.
    pub name: Arc<str>,
    /// What it reacts to.
    pub trigger: Trigger,
    /// The targets or services that it covers.
    pub scope: Scope,
    /// The states and conditions that it acts on.
    pub states: Vec<ReportedState>,
    /// How long a target must have been in one of them.
    pub wait: Duration,
    /// The limits on how many targets it acts on.
    pub limits: ActionLimits,
    /// Whether it only logs what it would do.
    pub dry_run: bool,
    /// Whether its messages have the output of a failed run.
    pub sends_output: bool,
    /// How often an order that still applies is repeated; `None`: never.
    pub repeat: Option<Duration>,
    /// What it does.
    pub action: Action,
}

impl ActionRule {
    /// Returns whether it acts on services. With `agent_check`, `dns` and `file`, the key `services`
    /// only says which services decide about a host.
    pub fn is_about_services(&self) -> bool {
        !self.scope.services.is_empty() && self.action.takes_orders()
    }
}

/// What a rule reacts to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The verdict on each target or service.
    Verdicts,
    /// Each incident with one of these severities.
    Incidents(Vec<Severity>),
}

#[cfg(test)]
impl ActionRule {
    /// Returns a rule that covers every target, with the default limits.
    pub(crate) fn sample(name: &str, trigger: Trigger, action: Action) -> Self {
        Self {
            name: name.into(),
            trigger,
            scope: Scope::default(),
            states: Vec::new(),
            wait: Duration::ZERO,
            limits: ActionLimits::default(),
            dry_run: false,
            sends_output: false,
            repeat: None,
            action,
        }
    }

    /// Returns a rule for critical incidents whose action does nothing.
    pub(crate) fn pager(name: &str) -> Self {
        let nothing = crate::ActionCommand {
            start: Vec::new(),
            end: Vec::new(),
            timeout: Duration::ZERO,
            shows_output: false,
        };
        Self::sample(name, Trigger::Incidents(vec![Severity::Critical]), Action::Command(nothing))
    }
}
