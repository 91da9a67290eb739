//! Answers HAProxy's agent checks: it asks for a server, and gets a word that says how much to send there.
//!
//! Only `up`, `down` and weights are used. `ready`, `drain` and `maint` would change the administrative state, which belongs to
//! the operators of HAProxy: a server that they have taken out stays out.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_live::events::Subject;
use heartprobe_net::clients::Clients;
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};

use crate::{
    ActionError, ActionEvent, ActionPhase, ActionRule,
    decision::announcements::RuleVerdicts,
    kinds::{
        kind::{ActionKind, OrderPolicy, ServerContext, Task},
        listen::listen,
        rule_targets::{LEARNING_TIME, RuleTargets},
    },
};

/// The time limit for receiving a query, and again for sending its answer.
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
        let word =
            self.word(event.to.state().unwrap_or_default(), event.action == ActionPhase::Start);
        Ok(format!("HAProxy gets the answer {word:?} at {}", self.listen))
    }

    fn server(&self, context: ServerContext) -> Option<Task<'static, ()>> {
        Some(Box::pin(self.clone().serve(context)))
    }
}

/// A running agent check.
struct Server {
    check: AgentCheck,
    context: ServerContext,
    /// HAProxy repeats a wrong query several times a second.
    log_limit: Mutex<LogLimit<Mistake>>,
}

#[derive(PartialEq)]
enum Mistake {
    UnknownName,
    NoLineEnd,
}

impl Server {
    /// Reads a line and sends the answer.
    async fn converse(&self, stream: TcpStream, client: IpAddr) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut line = Vec::new();
        let mut query = (&mut stream).take(MAX_NAME);
        let read = timeout(QUERY_TIMEOUT, query.read_until(b'\n', &mut line)).await;
        let name = String::from_utf8_lossy(&line);
        let rule = &self.context.rule.name;
        let answer = self.answer(name.trim());
        if !name.ends_with('\n') && (answer.is_none() || !matches!(read, Ok(Ok(_)))) {
            if self.may_log(Mistake::NoLineEnd) {
                tracing::warn!(%rule, %client,
                    "action {rule}: {client} sent {name:?} without a line end, so that server is never drained; in HAProxy, give each server agent-send \"NAME\\n\", in double quotes"
                );
            }
        } else if answer.is_none() && self.may_log(Mistake::UnknownName) {
            tracing::warn!(%rule, %client,
                "action {rule}: {client} asked for {:?}, which is no target of the rule, so that server is never drained; correct its agent-send in HAProxy",
                name.trim()
            );
        }
        read??;
        let line = answer.unwrap_or_default() + "\n";
        stream.write_all(line.as_bytes()).await?;
        stream.shutdown().await
    }

    fn may_log(&self, mistake: Mistake) -> bool {
        let mut limit = self.log_limit.lock().unwrap_or_else(PoisonError::into_inner);
        limit.count(mistake, clock::monotonic()).is_some()
    }

    /// Returns the answer for a server that is named `TARGET` or `GROUP/TARGET`; `None` if the rule
    /// has no such target. After an empty answer, HAProxy leaves the server as it is.
    fn answer(&self, name: &str) -> Option<String> {
        let rule = &*self.context.rule;
        let targets = self.context.targets.load_full();
        let overview = &self.context.live.overview();
        let Some(host) = find(name, rule, &overview.fleet) else {
            let may_come = overview.fleet.groups.is_empty()
                || rule.scope.unread_list(&overview.fleet).is_some();
            return may_come.then(String::new);
        };
        let now = clock::monotonic();
        let verdicts = RuleVerdicts { rule, overview, now };
        let word = targets.and_then(|targets| self.check.word_for(verdicts, host, &targets));
        Some(word.unwrap_or_default())
    }
}

impl AgentCheck {
    /// Answers agent checks until it is dropped.
    async fn serve(self, context: ServerContext) {
        let listener =
            listen(&context.rule.name, self.listen, &context.failure, TcpListener::bind).await;
        let server = Arc::new(Server { check: self, context, log_limit: Mutex::default() });
        // The limit is shared fairly between client addresses.
        let mut clients = Clients::new(MAX_QUERIES, 2 * QUERY_TIMEOUT);
        loop {
            let Ok((stream, from)) = listener.accept().await else {
                sleep(RETRY_INTERVAL).await;
                continue;
            };
            let server = server.clone();
            // HAProxy asks again if it gets no answer.
            clients.serve(from.ip(), async move { server.converse(stream, from.ip()).await });
        }
    }

    /// Puts the rule's decision into HAProxy's words. For a host that the rule neither drains nor
    /// needs, the word follows the verdict: unlike a file, an answer can leave a server as it is.
    pub(crate) fn word_for(
        &self,
        verdicts: RuleVerdicts<'_>,
        host: TargetIndex,
        targets: &RuleTargets,
    ) -> Option<String> {
        let fleet = &verdicts.overview.fleet;
        let server = Subject::Target(fleet.id_of(fleet.target(host)?));
        let state = verdicts.of_host(host)[0].state();
        // A monitor without saved state does not know which servers it has drained.
        let is_learning = || {
            verdicts.overview.own.live.observed.probers.age() < LEARNING_TIME
                && verdicts.expects_first_beat(host, LEARNING_TIME)
        };
        if targets.active.contains(&server) {
            Some(self.word(state, true))
        } else if targets.tolerated.contains(&server) {
            Some(self.word(if state.is_up() { state } else { State::Up }, false))
        } else {
            let is_unheard = targets.unheard.contains(&server) || is_learning();
            (!is_unheard).then(|| self.word(state, false))
        }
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
fn find(name: &str, rule: &ActionRule, fleet: &Fleet) -> Option<TargetIndex> {
    let is_covered = |target| rule.scope.contains(fleet, target);
    let mut named = fleet.named(name).into_iter();
    named.find(|&index| fleet.target(index).is_some_and(is_covered))
}
