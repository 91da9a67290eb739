//! Sets the state of servers in HAProxy, through its runtime API.

use std::time::Duration;

use minijinja::value::Serde;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpStream, UnixStream},
    time::timeout,
};

use super::{ActionEvent, ActionPhase, DeliveryError, Template};

/// HAProxy answers at once, or not at all.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer answers are cut.
const LONGEST_ANSWER: u64 = 1024;

/// A HAProxy and how it calls the servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Haproxy {
    /// Its socket: a path, or `HOST:PORT`.
    pub socket: Box<str>,
    /// `BACKEND/SERVER`.
    pub server: Template,
}

impl Haproxy {
    /// Returns the command of the runtime API for an order: a dead server gets nothing any more, a server that is drained
    /// finishes its sessions.
    ///
    /// # Errors
    /// If the template cannot be filled in.
    pub fn command(&self, event: &ActionEvent) -> Result<String, String> {
        let server = self.server.render(Serde(event), 1)?;
        let is_name = |c: char| !c.is_whitespace() && !c.is_control() && c != ';';
        if !server.contains('/') || !server.chars().all(is_name) {
            return Err(format!(
                "invalid server {server:?}: expected BACKEND/SERVER"
            ));
        }
        let state = match (event.action, &*event.to) {
            (ActionPhase::End, _) => "ready",
            (ActionPhase::Start, "dead" | "critical") => "maint",
            (ActionPhase::Start, _) => "drain",
        };
        Ok(format!("set server {server} state {state}"))
    }

    /// Carries out an order.
    ///
    /// # Errors
    /// With what went wrong.
    pub(super) async fn carry_out(&self, event: &ActionEvent) -> Result<(), DeliveryError> {
        let command = self.command(event).map_err(DeliveryError::refused)?;
        let answer = timeout(ANSWER_TIMEOUT, self.send(&command)).await;
        let answer = answer.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
        let answer = answer.map_err(|error| {
            DeliveryError::transient(format!("cannot reach HAProxy at {}: {error}", self.socket))
        })?;
        match answer.trim() {
            "" => Ok(()),
            // It was removed there, too.
            "No such server." | "No such backend." if event.action == ActionPhase::End => Ok(()),
            refused => Err(DeliveryError::transient(format!(
                "HAProxy refused {command:?}: {refused}"
            ))),
        }
    }

    async fn send(&self, command: &str) -> std::io::Result<String> {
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
) -> std::io::Result<String> {
    stream.write_all(format!("{command}\n").as_bytes()).await?;
    let mut answer = Vec::new();
    stream.take(LONGEST_ANSWER).read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}
