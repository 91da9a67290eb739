//! The kinds of actions, and what each must provide.

use std::{future::ready, pin::Pin, sync::Arc, time::Duration};

use arc_swap::ArcSwapOption;
use heartprobe_live::{action_reports::ActionMethod, snapshot::Live};
use minijinja::value::Serde;

use crate::{
    ActionCommand, ActionError, ActionEvent, ActionRule, AgentCheck, DeliveryContext,
    DeliveryError, DnsZone, Haproxy, MessageFormat, RenderedFile, Template, Webhook,
    kinds::rule_targets::{LatestRuleTargets, RuleTargets},
    metrics::ActionMetrics,
    orders::shared_orders::AdminState,
};

/// A future that borrows from an action.
pub(crate) type Task<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A kind of action. It either delivers an order for each target, or serves the state of all targets.
pub(crate) trait ActionKind: Sync {
    /// Returns how its orders are treated.
    fn policy(&self) -> OrderPolicy;

    /// Returns what an order does, for people. Fails if a template cannot be rendered.
    fn describe(&self, event: &ActionEvent) -> Result<String, ActionError>;

    /// Delivers an order once. Returns the state that an operator has set at the receiver.
    fn deliver<'a>(
        &'a self,
        _event: &'a ActionEvent,
        _context: &'a DeliveryContext,
    ) -> Task<'a, Result<AdminState, DeliveryError>> {
        Box::pin(ready(Ok(AdminState::Ready)))
    }

    /// Returns the task that runs for as long as the rule exists.
    fn server(&self, _context: ServerContext) -> Option<Task<'static, ()>> {
        None
    }

    /// Returns the template by whose text the receiver identifies a server or an alert.
    fn identity(&self) -> Option<&Template> {
        None
    }
}

/// What the server of a rule reads.
pub(crate) struct ServerContext {
    pub rule: Arc<ActionRule>,
    pub live: Arc<Live>,
    /// What holds until the rule's first decision, which a hold can delay for long.
    pub restored: Arc<RuleTargets>,
    pub targets: Arc<LatestRuleTargets>,
    pub metrics: Arc<ActionMetrics>,
    /// Why the server cannot do its work at the moment.
    pub failure: Arc<ArcSwapOption<String>>,
}

/// How the orders of an action are treated.
pub(crate) struct OrderPolicy {
    /// The key that configures the action.
    pub name: &'static str,
    /// How many orders of one target are queued; older ones are dropped. 0: it takes no orders.
    pub queue_depth: usize,
    /// Whether every change is delivered, even late. Otherwise a newer order supersedes a waiting start.
    pub delivers_all: bool,
    /// Whether a change between two of the rule's states is an order, too.
    pub follows_states: bool,
    /// Whether it only steers traffic. Dead hosts get none even in maintenance; other actions wait for its end.
    pub steers: bool,
    /// The default of `repeat`: only for orders that are idempotent.
    pub repeat: Option<Duration>,
}

impl OrderPolicy {
    /// Returns the policy of an action that steers traffic by serving the state of all targets.
    pub const fn server(name: &'static str) -> Self {
        Self {
            name,
            queue_depth: 0,
            delivers_all: false,
            follows_states: false,
            steers: true,
            repeat: None,
        }
    }
}

/// What a rule does.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Answers HAProxy's agent checks.
    AgentCheck(AgentCheck),
    /// Answers DNS queries with the targets in service.
    Dns(DnsZone),
    /// Sets the state of a server in HAProxy.
    Haproxy(Haproxy),
    /// Writes a file that lists the targets in service.
    File(RenderedFile),
    /// Runs a program.
    Command(ActionCommand),
    /// Sends an HTTP request.
    Webhook(Webhook),
}

impl Action {
    pub(crate) fn kind(&self) -> &dyn ActionKind {
        match self {
            Self::AgentCheck(kind) => kind,
            Self::Dns(kind) => kind,
            Self::Haproxy(kind) => kind,
            Self::File(kind) => kind,
            Self::Command(kind) => kind,
            Self::Webhook(kind) => kind,
        }
    }

    pub(crate) fn policy(&self) -> OrderPolicy {
        self.kind().policy()
    }

    /// Returns how the history describes it.
    pub(crate) const fn method(&self) -> ActionMethod {
        match self {
            Self::Command(_) => ActionMethod::Command,
            Self::Webhook(_) => ActionMethod::Webhook,
            Self::AgentCheck(_) | Self::Dns(_) | Self::Haproxy(_) | Self::File(_) => {
                ActionMethod::Drain
            }
        }
    }

    /// Returns the webhook, if it is one.
    pub(crate) const fn webhook(&self) -> Option<&Webhook> {
        match self {
            Self::Webhook(webhook) => Some(webhook),
            _ => None,
        }
    }

    /// Returns the built-in format of its messages.
    pub(crate) fn format(&self) -> Option<&MessageFormat> {
        self.webhook()?.format.as_ref()
    }

    /// Returns the key that configures it.
    pub fn name(&self) -> &'static str {
        self.policy().name
    }

    /// Returns the default of `repeat`.
    pub fn default_repeat(&self) -> Option<Duration> {
        self.policy().repeat
    }

    /// Returns whether it acts on one target at a time. The others serve the state of all targets, which only a running monitor can.
    pub fn takes_orders(&self) -> bool {
        self.policy().queue_depth > 0
    }

    /// Returns whether another one starts in the same way at the same receiver, however that is delivered and ended.
    pub(crate) fn begins_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Command(own), Self::Command(other)) => own.start == other.start,
            (Self::Webhook(own), Self::Webhook(other)) => {
                // Instances of Alertmanager can come and go while their cluster remains.
                own.urls.iter().any(|url| other.urls.contains(url))
                    && own.body == other.body
                    && own.format == other.format
            }
            _ => self == other,
        }
    }

    /// Returns whether the receiver takes two orders for two different servers or alerts.
    pub(crate) fn distinguishes(&self, one: &ActionEvent, other: &ActionEvent) -> bool {
        let render = |template: &Template, event| {
            let rendered = template.render(Serde(event), 1);
            rendered.map_err(|error| error.to_string())
        };
        let differs = |template| render(template, one) != render(template, other);
        self.kind().identity().is_some_and(differs)
    }

    /// Returns what an order does, for people.
    ///
    /// # Errors
    /// If a template cannot be rendered.
    pub fn describe(&self, event: &ActionEvent) -> Result<String, ActionError> {
        self.kind().describe(event)
    }

    /// Delivers an order once; the caller retries. Returns the state that an operator has set in HAProxy, and `Ready` for other
    /// actions.
    ///
    /// # Errors
    /// With what went wrong.
    pub async fn carry_out(
        &self,
        event: &ActionEvent,
        context: &DeliveryContext,
    ) -> Result<AdminState, DeliveryError> {
        self.kind().deliver(event, context).await
    }
}
