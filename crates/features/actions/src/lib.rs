//! Actions: what happens outside of heartprobe when a verdict changes. See `docs/reference/actions.md`.
//!
//! An *order* is one start or end of an action, queued until it is delivered. `Director::poll` in
//! `director.rs` is one pass from verdicts and incidents to deliveries. Each part is a folder:
//!
//! | Folder | Question |
//! | --- | --- |
//! | `config` | Which rules are there, and what does `check-config` say about them? |
//! | `decision` | May a rule act now, and on which hosts or incidents? |
//! | `orders` | Which order is due, and how does it survive a restart or a change of leader? |
//! | `kinds` | How is an order carried out: by a command, a webhook, DNS, a file or HAProxy? |
//! | `director` | Which thread drives the rules, and hands values between these parts? |
//! | `history` | What has been done, and how do a later run and other monitors learn of it? |
//! | `board` | What do incidents, hosts and the list of events say of it? |
//! | `api` | What can other programs ask, or hold, by HTTP? |
//!
//! The modules of `decision` and [`Orders`] are pure: they do no I/O and have no clock. The director has its
//! own thread and delivers orders in tasks, so that nothing here can delay a ping or a verdict.

#![forbid(unsafe_code)]

mod api;
mod board;
mod config;
mod decision;
mod director;
mod error;
mod feature;
mod history;
mod kinds;
pub mod metrics;
mod orders;
#[cfg(test)]
mod pager_tests;

use std::{sync::Arc, time::Duration};

use heartprobe_incidents::Severity;

pub use self::{
    config::ActionSettings,
    decision::{
        coverage::{RuleCoverage, Scope},
        limits::ActionLimits,
        notices::incident_event,
    },
    error::ActionError,
    feature::Actions,
    history::ActionHistory,
    kinds::{
        agent_check::AgentCheck,
        command::{ActionCommand, SimulatedCommands},
        dns::DnsZone,
        file::RenderedFile,
        format::{MessageFormat, RoutingKey},
        haproxy::Haproxy,
        kind::Action,
        template::Template,
        webhook::{Webhook, WebhookSecret},
    },
    orders::{
        Orders,
        delivery::{DeliveryContext, DeliveryError},
        event::{ActionEvent, ActionPhase, ReportedState},
        shared_orders::AdminState,
        storage::{ActionStorage, hold},
    },
};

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
            shows_output: false,
        };
        Self::sample(name, Trigger::Incidents(vec![Severity::Critical]), Action::Command(nothing))
    }
}

#[cfg(test)]
mod tests;
