//! Actions: what happens outside of heartprobe when a verdict changes. `docs/actions.md` describes them.
//!
//! [`Selection`] decides which targets a rule acts on, and [`Orders`] what is due to be carried out. Both are pure: they do no
//! I/O and have no clock. The director compares rules and verdicts on a thread of its own, and has orders carried out by tasks,
//! so that nothing here can hold up a ping or a verdict.

#![forbid(unsafe_code)]

mod agent_check;
mod command;
mod consul;
mod control;
mod coverage;
mod delivery;
mod director;
mod dns;
mod file;
mod format;
mod haproxy;
mod health;
mod health_status;
mod kind;
mod listen;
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
mod storage;
mod template;
mod webhook;

use std::{
    convert::Infallible,
    io,
    path::PathBuf,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use heartprobe_incidents::Severity;
use heartprobe_state::{leadership::Leadership, metrics::MonitorMetrics, snapshot::Live};
use heartprobe_sys::threads;
use tokio::{runtime::Handle, sync::watch};

use self::director::{Director, DirectorMessage};
pub use self::{
    agent_check::AgentCheck,
    command::ActionCommand,
    control::router as control,
    coverage::{Coverage, Scope},
    delivery::{DeliveryContext, DeliveryError},
    dns::DnsZone,
    file::RenderedFile,
    format::{MessageFormat, RoutingKey},
    haproxy::Haproxy,
    health::router as health,
    kind::Action,
    notices::incident_event,
    orders::Orders,
    selection::{ActionLimits, Selection},
    storage::{ActionStorage, DEFAULT_FOLDER, hold},
    template::Template,
    webhook::{Webhook, WebhookSecret},
};
pub use heartprobe_state::action_event::{ActionEvent, ActionPhase, ReportedState};

/// How long the end of the monitor waits for their thread: a disk that hangs does not keep it from its end.
const END_TIMEOUT: Duration = Duration::from_millis(1500);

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

/// What actions need.
pub struct ActionOptions {
    /// The verdicts.
    pub live: Arc<Live>,
    /// Whether the monitor can judge.
    pub metrics: Arc<MonitorMetrics>,
    /// Whether this monitor is the one that acts.
    pub leadership: watch::Receiver<Leadership>,
    /// The folder where the monitor keeps its state.
    pub folder: PathBuf,
}

/// The actions of a running monitor, until this is dropped.
#[derive(Debug)]
pub struct Actions {
    notices: mpsc::Sender<DirectorMessage>,
    /// Closed when their thread has ended.
    ended: mpsc::Receiver<Infallible>,
}

impl Actions {
    /// Starts their thread, which waits for rules.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(options: ActionOptions) -> io::Result<Self> {
        let (notices, inbox) = mpsc::channel();
        let (own, runtime) = (notices.clone(), Handle::current());
        let (running, ended) = mpsc::channel();
        let thread = thread::Builder::new().name("actions".into());
        thread.spawn(move || {
            let _running = running;
            threads::lower_priority();
            let Ok(DirectorMessage::Rules(mut rules)) = inbox.recv() else {
                return;
            };
            storage::warn_of_removed(&options.folder, &rules);
            // Without rules there are neither files nor metrics of them.
            while rules.is_empty() {
                let Ok(DirectorMessage::Rules(new)) = inbox.recv() else {
                    return;
                };
                rules = new;
            }
            match Director::new(options, runtime, own) {
                Ok(director) => director.run(&rules, &inbox),
                Err(error) => tracing::error!("no action is carried out: {error}"),
            }
        })?;
        Ok(Self { notices, ended })
    }

    /// Follows these rules from now on.
    pub fn set_rules(&self, rules: ActionRules) {
        // The thread ends with this alone.
        let _ = self.notices.send(DirectorMessage::Rules(rules));
    }
}

impl Drop for Actions {
    fn drop(&mut self) {
        let _ = self.notices.send(DirectorMessage::End);
        let _ = self.ended.recv_timeout(END_TIMEOUT);
    }
}

#[cfg(test)]
mod tests;
