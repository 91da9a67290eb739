//! Decides whether a service is alive: its check must pass, and acks must prove that most monitors consider it alive.
//!
//! A monitor counts the session timeout from the arrival of a beat. The agent counts from the earlier moment of sending, so it never
//! trusts a session that a monitor has ended.

use std::path::PathBuf;

use heartprobe_os::clock;
use heartprobe_time::BootTime;
use tokio::time::Instant;

use super::{Agent, monitor::MonitorLink, service::ServiceWatch, votes::majority};
use crate::liveness::{Liveness, LivenessSocket};

impl Agent {
    /// Answers local programs at this socket.
    pub(super) fn listen(&mut self, socket: Option<PathBuf>) {
        if self.liveness_socket.as_ref().map(LivenessSocket::path) == socket.as_deref() {
            return;
        }
        self.liveness_socket = socket.and_then(|path| {
            let opened = LivenessSocket::open(&path);
            let refused = |error| {
                let path = path.display();
                tracing::warn!(
                    %path,
                    "cannot open {path}: {error}; only heartprobe guard needs this socket. Create its directory, or change the key \
                     \"socket\""
                );
            };
            opened.map_err(refused).ok()
        });
    }

    /// Returns whether a service lives, or whether all of them do if the name is empty.
    pub(super) fn liveness(&self, name: &str) -> Liveness {
        let services = self.services.iter();
        let asked: Vec<_> = services
            .filter(|service| name.is_empty() || service.name == name)
            .collect();
        if asked.is_empty() {
            return Liveness::Unconfirmed(format!("the agent has no service named {name}"));
        }
        let now = clock::boot_time();
        let failure = asked
            .iter()
            .find_map(|service| service.failure(Instant::now()));
        let until = asked.iter().map(|service| self.session(service, now));
        match (failure, until.collect::<Result<Vec<BootTime>, _>>()) {
            (Some(failure), _) => failure,
            (None, Ok(until)) => {
                let until = until.into_iter().min().unwrap_or_default();
                Liveness::Lives(until.since(now))
            }
            (None, Err(why)) => Liveness::Unconfirmed(why),
        }
    }

    /// Returns until when a majority of monitors has the service's session open, or why that is not certain.
    fn session(&self, service: &ServiceWatch, now: BootTime) -> Result<BootTime, String> {
        let name = &service.name;
        let votes = self.monitors.iter().map(|monitor| monitor.vote(name));
        majority(votes, now).map_err(|(open, all)| {
            if !self.monitors.iter().any(MonitorLink::is_asked) {
                return "monitors are not asked for acks: remove ack: off from the agent's configuration".into();
            }
            format!("{open} of {all} monitors have acknowledged a beat of {name} within its session timeout")
        })
    }
}
