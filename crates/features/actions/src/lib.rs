//! Actions: what happens outside of heartprobe when a verdict changes. See `docs/actions.md`.
//!
//! An *order* is one start or end of an action, queued until it is delivered. [`Selection`] decides which targets a rule acts on,
//! and [`Orders`] which orders are due. Both are pure: they do no I/O and have no clock. The director evaluates the rules on its
//! own thread and delivers orders in tasks, so that nothing here can delay a ping or a verdict.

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
mod peer_releases;
mod permission;
mod reasons;
mod receipts;
mod rule_targets;
mod runner;
mod selection;
mod shared_orders;
mod storage;
mod template;
mod topic;
mod watchdog;
mod webhook;

use std::{sync::Arc, time::Duration};

use heartprobe_incidents::Severity;

pub use self::{
    agent_check::AgentCheck,
    command::{ActionCommand, SimulatedCommands},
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
            sends_output: false,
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
