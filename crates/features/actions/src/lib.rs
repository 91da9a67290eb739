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
mod rule;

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
        webhook::{Accepted, Webhook, WebhookSecret},
    },
    orders::{
        Orders,
        delivery::{DeliveryContext, DeliveryError},
        event::{ActionEvent, ActionPhase, ReportedState},
        sample::sample_incident,
        shared_orders::AdminState,
        storage::{ActionStorage, hold},
    },
    rule::{ActionRule, ActionRules, Trigger},
};

#[cfg(test)]
mod tests;
