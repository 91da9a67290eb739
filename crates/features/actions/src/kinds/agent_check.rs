//! Answers HAProxy's agent checks: it asks for a server, and gets a word that says how much to send there.
//!
//! Only `up`, `down` and weights are used. `ready`, `drain` and `maint` would change the administrative state, which belongs to
//! the operators of HAProxy: a server that they have taken out stays out.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_live::events::Subject;
use heartprobe_net::clients::Clients;
use heartprobe_verdicts::verdict::State;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    time::sleep,
};

use crate::{
    ActionError, ActionEvent, ActionPhase, ActionRule,
    kinds::{
        kind::{ActionKind, OrderPolicy, ServerContext, Task},
        listen::listen,
        rule_targets::RuleTargets,
    },
};

/// The time limit for receiving a query and sending its answer.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of concurrent queries.
const MAX_QUERIES: usize = 512;

/// Longer names are cut.
const MAX_NAME: u64 = 512;

/// The pause after a failed `accept`.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Where agent checks are answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentCheck {
    /// The address that HAProxy connects to.
    pub listen: SocketAddr,
    /// The percentage of its weight that an overloaded server keeps.
    pub overloaded_weight: u8,
}

impl ActionKind for AgentCheck {
    fn policy(&self) -> OrderPolicy {
        OrderPolicy::server("agent_check")
    }

    fn describe(&self, event: &ActionEvent) -> Result<String, ActionError> {
        let word = self.word(
            event.to.state().unwrap_or_default(),
            event.action == ActionPhase::Start,
        );
        Ok(format!(
            "HAProxy gets the answer {word:?} at {}",
            self.listen
        ))
    }

    fn server(&self, context: ServerContext) -> Option<Task<'static, ()>> {
        Some(Box::pin(self.clone().serve(context)))
    }
}

impl AgentCheck {
    /// Answers agent checks until it is dropped.
    async fn serve(self, context: ServerContext) {
        let context = Arc::new(context);
        let listener = listen(&context.rule.name, self.listen, TcpListener::bind).await;
        // The limit is shared fairly between client addresses.
        let mut clients = Clients::new(MAX_QUERIES, QUERY_TIMEOUT);
        loop {
            let Ok((stream, from)) = listener.accept().await else {
                sleep(RETRY_INTERVAL).await;
                continue;
            };
            let (check, context) = (self.clone(), context.clone());
            // HAProxy asks again if it gets no answer.
            clients.serve(from.ip(), async move {
                converse(stream, |name| check.answer(name, &context)).await
            });
        }
    }

    /// Returns the answer for a server that is named `TARGET` or `GROUP/TARGET`; nothing where its state is not known, or where
    /// the limits hold: HAProxy then leaves it as it is.
    fn answer(&self, name: &str, context: &ServerContext) -> String {
        let Some(rule_targets) = context.targets.load_full() else {
            return String::new();
        };
        let overview = context.live.overview();
        let fleet = &overview.fleet;
        let Some(id) = find(name, &context.rule, fleet) else {
            return String::new();
        };
        let state = fleet.find(&id).map(|index| overview.verdict(index).state());
        self.word_for(
            &Subject::Target(id),
            state.unwrap_or_default(),
            &rule_targets,
        )
    }

    pub(crate) fn word_for(&self, server: &Subject, state: State, targets: &RuleTargets) -> String {
        // An empty line would leave it drained, and HAProxy could lose more servers than `at_most`.
        if targets.displaced.contains(server) && matches!(state, State::Zombie | State::Critical) {
            return self.word(State::Up, false);
        }
        self.word(state, targets.active.contains(server))
    }

    /// Returns the word for a server in this state, which the rule acts on or not.
    pub fn word(&self, state: State, is_active: bool) -> String {
        match (is_active, state) {
            (true, State::Dead | State::Critical) => format!("down #{}", state.name()),
            (true, State::Zombie | State::Overloaded | State::Up) => "up 0%".to_owned(),
            (false, State::Up) => "up 100%".to_owned(),
            (false, State::Overloaded) => format!("up {}%", self.overloaded_weight),
            _ => String::new(),
        }
    }
}

/// Finds the target that HAProxy means among those that the rule covers.
fn find(name: &str, rule: &ActionRule, fleet: &Fleet) -> Option<TargetId> {
    let named = fleet.named(name).into_iter();
    let mut named = named.filter_map(|index| fleet.target(index));
    let found = named.find(|target| rule.scope.contains(fleet, target))?;
    Some(fleet.id_of(found))
}

/// Reads a line and sends the answer.
async fn converse(stream: TcpStream, answer: impl Fn(&str) -> String) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut name = String::new();
    (&mut stream).take(MAX_NAME).read_line(&mut name).await?;
    let line = answer(name.trim()) + "\n";
    stream.write_all(line.as_bytes()).await?;
    stream.shutdown().await
}
