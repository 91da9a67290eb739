//! Sets the state of servers in HAProxy, through its runtime API.

use std::{collections::HashMap, io, time::Duration};

use heartprobe_verdicts::verdict::State;
use minijinja::value::Serde;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpStream, UnixStream},
    sync::Mutex,
    time::timeout,
};

use crate::{
    ActionError, ActionEvent, ActionPhase, DeliveryContext, DeliveryError, Template,
    kinds::kind::{ActionKind, OrderPolicy, Task},
    orders::shared_orders::AdminState,
};

/// HAProxy answers at once, or not at all.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer answers are cut. The listing of a backend takes about 100 bytes for each server.
const MAX_ANSWER: u64 = 16 << 20;

/// The bits of `srv_admin_state` that `set server` changes.
const FORCED_MAINT: u32 = 0x01;
const FORCED_DRAIN: u32 = 0x08;

/// An HAProxy instance, and the template for the names of its servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Haproxy {
    /// Its socket: a path, or `HOST:PORT`.
    pub socket: Box<str>,
    /// `BACKEND/SERVER`.
    pub server: Template,
}

/// The servers of one HAProxy that are being acted on, by `BACKEND/SERVER`. Several rules and services can act on one server.
pub type ServerStates = Mutex<HashMap<String, ServerState>>;

/// Tells the operator's state of a server from the monitor's: HAProxy does not record who set it.
#[derive(Clone, Copy, Debug)]
pub struct ServerState {
    operator: AdminState,
    /// The states that the monitor may have left. They differ while a command is unconfirmed.
    own: [AdminState; 2],
}

impl ServerState {
    /// Returns the operator's state of a server that is `current` now.
    fn operator(known: Option<&Self>, current: AdminState) -> AdminState {
        let unchanged = known.filter(|known| known.own.contains(&current));
        unchanged.map_or(current, |known| known.operator)
    }
}

impl ActionKind for Haproxy {
    fn policy(&self) -> OrderPolicy {
        OrderPolicy {
            name: "haproxy",
            // A changed label can name another server: one order enables the old server, one disables the new.
            queue_depth: 2,
            delivers_all: false,
            follows_states: true,
            steers: true,
            repeat: Some(Duration::from_secs(10)),
        }
    }

    fn describe(&self, event: &ActionEvent) -> Result<String, ActionError> {
        let command = self.command(event)?;
        Ok(format!("HAProxy at {} gets: {command}", self.socket))
    }

    fn deliver<'a>(
        &'a self,
        event: &'a ActionEvent,
        context: &'a DeliveryContext,
    ) -> Task<'a, Result<AdminState, DeliveryError>> {
        Box::pin(self.carry_out(event, context))
    }

    fn identity(&self) -> Option<&Template> {
        Some(&self.server)
    }
}

impl Haproxy {
    /// Returns the command of the runtime API for an order, if no operator has set a state.
    ///
    /// # Errors
    /// If the template cannot be filled in.
    pub fn command(&self, event: &ActionEvent) -> Result<String, ActionError> {
        Ok(set_state(&self.server_of(event)?, state_for(event)))
    }

    fn server_of(&self, event: &ActionEvent) -> Result<String, ActionError> {
        let server = self.server.render(Serde(event), 1)?;
        let is_name = |c: char| !c.is_whitespace() && !c.is_control() && c != ';';
        if !server.contains('/') || !server.chars().all(is_name) {
            return Err(ActionError::InvalidServer(server));
        }
        Ok(server)
    }

    /// Carries out an order, but never lifts a state that an operator has set. Returns the operator's state.
    ///
    /// # Errors
    /// With what went wrong.
    async fn carry_out(
        &self,
        event: &ActionEvent,
        context: &DeliveryContext,
    ) -> Result<AdminState, DeliveryError> {
        let server = self.server_of(event).map_err(DeliveryError::refused)?;
        let updated = timeout(ANSWER_TIMEOUT, self.update(&server, event, context)).await;
        let updated =
            updated.unwrap_or_else(|_| Err(self.unreachable(io::ErrorKind::TimedOut.into())));
        updated.map_err(DeliveryError::transient)
    }

    async fn update(
        &self,
        server: &str,
        event: &ActionEvent,
        context: &DeliveryContext,
    ) -> Result<AdminState, ActionError> {
        let mut servers = context.servers.lock().await;
        let (backend, name) = server.split_once('/').unwrap_or_default();
        let listing = self.ask(&format!("show servers state {backend}")).await?;
        // If the server is not listed, HAProxy's answer to the command says why.
        let current = listed_state(&listing, name).unwrap_or_default();
        let operator = context
            .inherited
            .unwrap_or_else(|| ServerState::operator(servers.get(server), current));
        let wanted = state_for(event).max(operator);
        let own = [current, wanted];
        servers.insert(server.to_owned(), ServerState { operator, own });
        if operator.is_ready() || wanted != current {
            let command = set_state(server, wanted);
            match self.ask(&command).await?.trim() {
                "" => {}
                // It was removed there, too.
                "No such server." | "No such backend." if event.action == ActionPhase::End => {}
                refused => return Err(ActionError::HaproxyRefused(command, refused.to_owned())),
            }
        }
        if event.action == ActionPhase::Start {
            let own = [wanted; 2];
            servers.insert(server.to_owned(), ServerState { operator, own });
            return Ok(operator);
        }
        servers.remove(server);
        if !operator.is_ready() {
            tracing::info!(
                rule = event.rule,
                server,
                "action {}: {server} stays in {}, which this monitor did not set",
                event.rule,
                operator.name()
            );
        }
        Ok(AdminState::Ready)
    }

    async fn ask(&self, command: &str) -> Result<String, ActionError> {
        self.send(command).await.map_err(|error| self.unreachable(error))
    }

    fn unreachable(&self, error: io::Error) -> ActionError {
        ActionError::HaproxyUnreachable(self.socket.clone(), error)
    }

    async fn send(&self, command: &str) -> io::Result<String> {
        if self.socket.starts_with('/') {
            exchange(UnixStream::connect(&*self.socket).await?, command).await
        } else {
            exchange(TcpStream::connect(&*self.socket).await?, command).await
        }
    }
}

/// Sends a command and returns the answer.
async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    command: &str,
) -> io::Result<String> {
    stream.write_all(format!("{command}\n").as_bytes()).await?;
    let mut answer = Vec::new();
    stream.take(MAX_ANSWER).read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// A dead server gets nothing any more; a drained one finishes its sessions.
fn state_for(event: &ActionEvent) -> AdminState {
    match (event.action, event.to.state()) {
        (ActionPhase::End, _) => AdminState::Ready,
        (ActionPhase::Start, Some(State::Dead | State::Critical)) => AdminState::Maint,
        (ActionPhase::Start, _) => AdminState::Drain,
    }
}

fn set_state(server: &str, state: AdminState) -> String {
    format!("set server {server} state {}", state.name())
}

/// Finds a server in the answer to `show servers state`, whose columns 4 and 7 are `srv_name` and `srv_admin_state`.
fn listed_state(listing: &str, name: &str) -> Option<AdminState> {
    let mut rows = listing.lines().filter(|line| !line.starts_with('#'));
    let row = rows.find(|row| row.split(' ').nth(3) == Some(name))?;
    let flags: u32 = row.split(' ').nth(6)?.parse().ok()?;
    Some(if flags & FORCED_MAINT != 0 {
        AdminState::Maint
    } else if flags & FORCED_DRAIN != 0 {
        AdminState::Drain
    } else {
        AdminState::Ready
    })
}
