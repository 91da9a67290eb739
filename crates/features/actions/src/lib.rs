//! Actions: what happens outside of heartprobe when a verdict changes. `docs/actions.md` describes them.
//!
//! [`Selection`] decides which targets a rule acts on, and [`Orders`] what is due to be carried out. Both are pure: they do no
//! I/O and have no clock. The director compares rules and verdicts on a thread of its own, and has orders carried out by tasks,
//! so that nothing here can hold up a ping or a verdict.

#![forbid(unsafe_code)]

mod agent_check;
mod check;
mod command;
mod config;
mod consul;
mod control;
mod coverage;
mod delivery;
mod director;
mod dns;
mod error;
mod event;
mod feature;
mod file;
mod format;
mod haproxy;
mod health;
mod health_status;
mod kind;
mod listen;
pub mod metrics;
mod notices;
mod observation;
mod orders;
mod pace;
#[cfg(test)]
mod pager_tests;
mod permission;
mod reasons;
mod rule_targets;
mod runner;
mod selection;
mod shared_orders;
mod storage;
mod template;
mod topic;
mod webhook;

use std::{sync::Arc, time::Duration};

use heartprobe_incidents::Severity;

pub use self::{
    agent_check::AgentCheck,
    command::ActionCommand,
    config::ActionSettings,
    coverage::{Coverage, Scope},
    delivery::{DeliveryContext, DeliveryError},
    dns::DnsZone,
    error::ActionError,
    feature::Actions,
    file::RenderedFile,
    format::{MessageFormat, RoutingKey},
    haproxy::Haproxy,
    kind::Action,
    notices::incident_event,
    orders::Orders,
    selection::{ActionLimits, Selection},
    shared_orders::AdminState,
    storage::{ActionStorage, hold},
    template::Template,
    webhook::{Webhook, WebhookSecret},
};
pub use crate::event::{ActionEvent, ActionPhase, ReportedState};

/// The rules of a configuration, in its order.
pub type ActionRules = Arc<[Arc<ActionRule>]>;

/// When to act, on whom, and how.
#[derive(Clone, Debug, PartialEq)]
pub struct ActionRule {
    /// What it is called: the value of the `rule` label.
    pub name: Arc<str>,
    /// What it reacts to.
    pub trigger: Trigger,
    /// Whom it covers.
    pub scope: Scope,
    /// The states and conditions that it acts on.
    pub states: Vec<ReportedState>,
    /// How long a target must have been in one of them.
    pub wait: Duration,
    /// What keeps it from acting on too many.
    pub limits: ActionLimits,
    /// Whether it only logs what it would do.
    pub dry_run: bool,
    /// After which an order that still holds is carried out again; `None`: never.
    pub repeat: Option<Duration>,
    /// What it does.
    pub action: Action,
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
    fn sample(name: &str, trigger: Trigger, action: Action) -> Self {
        Self {
            name: name.into(),
            trigger,
            scope: Scope::default(),
            states: Vec::new(),
            wait: Duration::ZERO,
            limits: ActionLimits::default(),
            dry_run: false,
            repeat: None,
            action,
        }
    }

    /// Returns a rule for critical incidents whose action does nothing.
    fn pager(name: &str) -> Self {
        let nothing = ActionCommand {
            start: Vec::new(),
            end: Vec::new(),
            timeout: Duration::ZERO,
        };
        Self::sample(
            name,
            Trigger::Incidents(vec![Severity::Critical]),
            Action::Command(nothing),
        )
    }
}

#[cfg(test)]
mod tests;
