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
mod haproxy;
mod health;
mod listen;
mod observation;
mod orders;
mod pace;
mod permission;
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

use heartprobe_core::verdict::State;
use heartprobe_state::{
    leadership::Leadership, metrics::MonitorMetrics, orders::AdminState, snapshot::Live,
};
use heartprobe_sys::threads;
use minijinja::value::Serde;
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
    haproxy::Haproxy,
    health::router as health,
    orders::Orders,
    selection::{ActionLimits, Selection},
    storage::{ActionStorage, DEFAULT_FOLDER, hold},
    template::Template,
    webhook::{Webhook, WebhookSecret},
};
pub use heartprobe_state::action_event::{ActionEvent, ActionPhase};

/// How long the end of the monitor waits for their thread: a disk that hangs does not keep it from its end.
const END_TIMEOUT: Duration = Duration::from_millis(1500);

/// The rules of a configuration, in its order.
pub type ActionRules = Arc<[Arc<ActionRule>]>;

/// When to act, on whom, and how.
#[derive(Clone, Debug, PartialEq)]
pub struct ActionRule {
    /// What it is called: the value of the `rule` label.
    pub name: Arc<str>,
    /// Whom it covers.
    pub scope: Scope,
    /// The states that it acts on.
    pub states: Vec<State>,
    /// Whether it acts on all targets in maintenance.
    pub in_maintenance: bool,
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

/// What a rule does.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Answers HAProxy's agent checks.
    AgentCheck(AgentCheck),
    /// Answers DNS questions for targets in service.
    Dns(DnsZone),
    /// Sets the state of a server in HAProxy.
    Haproxy(Haproxy),
    /// Writes a file that lists the targets in service.
    File(RenderedFile),
    /// Runs a program.
    Command(ActionCommand),
    /// Tells a web server.
    Webhook(Webhook),
}

/// How orders for an action are treated.
struct ActionTraits {
    /// The key that configures it.
    name: &'static str,
    /// How many changes of a target wait to be told one by one; of more, the newest. 0: nobody is told.
    depth: usize,
    /// Whether it tells of every change, also late. Otherwise nothing begins any more once something newer is to be done.
    tells_all: bool,
    /// Whether a target is told again that goes from one of the rule's states to another.
    follows_states: bool,
    /// Whether it only tells where requests go. Dead hosts get none, also while people work on them; other actions wait.
    steers: bool,
    /// After which time an order is repeated unless the configuration tells: only where a repetition changes nothing.
    repeat: Option<Duration>,
}

impl Action {
    const fn traits(&self) -> ActionTraits {
        let (name, depth, tells_all, follows_states, steers, repeat) = match self {
            Self::AgentCheck(_) => ("agent_check", 0, false, false, true, None),
            Self::Dns(_) => ("dns", 0, false, false, true, None),
            // Two, since another label can stand for another server: one gets requests again, the other none any more.
            Self::Haproxy(_) => (
                "haproxy",
                2,
                false,
                true,
                true,
                Some(Duration::from_secs(10)),
            ),
            Self::File(_) => ("file", 0, false, false, true, None),
            Self::Command(_) => ("command", 1, false, false, false, None),
            Self::Webhook(_) => ("webhook", 8, true, true, false, None),
        };
        ActionTraits {
            name,
            depth,
            tells_all,
            follows_states,
            steers,
            repeat,
        }
    }

    /// Returns the key that configures it.
    pub const fn name(&self) -> &'static str {
        self.traits().name
    }

    /// Returns after which time an order is repeated unless the configuration tells.
    pub const fn default_repeat(&self) -> Option<Duration> {
        self.traits().repeat
    }

    /// Returns whether it is carried out for one target at a time. The others answer questions or write a file about all of them,
    /// which only a running monitor can.
    pub const fn takes_orders(&self) -> bool {
        self.traits().depth > 0
    }

    /// Returns whether another one begins in the same way with the same receiver, however that is delivered and ended.
    fn begins_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Command(own), Self::Command(other)) => own.start == other.start,
            (Self::Webhook(own), Self::Webhook(other)) => {
                own.url == other.url && own.body == other.body
            }
            _ => self == other,
        }
    }

    /// Returns whether its template makes different texts of two orders: their receiver takes them for two servers or alerts.
    fn tells_apart(&self, one: &ActionEvent, other: &ActionEvent) -> bool {
        let template = match self {
            Self::Haproxy(haproxy) => &haproxy.server,
            Self::Webhook(Webhook {
                body: Some(body), ..
            }) => body,
            _ => return false,
        };
        template.render(Serde(one), 1) != template.render(Serde(other), 1)
    }

    /// Returns what carrying out an order means, for people.
    ///
    /// # Errors
    /// If a template cannot be filled in.
    pub fn describe(&self, event: &ActionEvent) -> Result<String, String> {
        let without = match event.action {
            ActionPhase::Start => "without",
            ActionPhase::End => "with",
        };
        let text = match self {
            Self::AgentCheck(check) => {
                let word = check.word(
                    State::from_name(&event.to).unwrap_or_default(),
                    event.action == ActionPhase::Start,
                );
                format!("HAProxy gets the answer {word:?} at {}", check.listen)
            }
            Self::Dns(dns) => format!("{}.{} is answered {without} it", event.group, dns.zone),
            Self::Haproxy(haproxy) => {
                format!(
                    "HAProxy at {} gets: {}",
                    haproxy.socket,
                    haproxy.command(event)?
                )
            }
            Self::File(file) => format!("{} is written {without} it", file.path.display()),
            Self::Command(command) => format!("runs: {}", command.argv(event).join(" ")),
            Self::Webhook(webhook) => {
                let server = webhook.url.host().unwrap_or_default();
                format!("{server} gets: {}", webhook.message(event)?)
            }
        };
        Ok(text)
    }

    /// Carries out an order. Trying again after an error is for the caller. Returns the state that an operator has set in HAProxy;
    /// `Ready` for other actions.
    ///
    /// # Errors
    /// With what went wrong.
    pub async fn carry_out(
        &self,
        event: &ActionEvent,
        context: &DeliveryContext,
    ) -> Result<AdminState, DeliveryError> {
        match self {
            // Others ask, or follow the rule.
            Self::AgentCheck(_) | Self::Dns(_) | Self::File(_) => {}
            Self::Haproxy(haproxy) => return haproxy.carry_out(event, context).await,
            Self::Command(command) => command
                .carry_out(event)
                .await
                .map_err(DeliveryError::transient)?,
            Self::Webhook(webhook) => webhook.carry_out(event).await?,
        }
        Ok(AdminState::Ready)
    }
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
