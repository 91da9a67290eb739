//! Decides whether a service is alive: its check must pass, and acks must prove that most monitors consider it alive.
//!
//! A monitor counts the session timeout from the arrival of a beat. The agent counts from the earlier moment of sending, so it never
//! trusts a session that a monitor has ended.

use std::path::PathBuf;

use heartprobe_os::clock;
use heartprobe_time::BootTime;
use tokio::time::Instant;

use super::{
    Agent,
    inquiry::Inquiry,
    monitor::MonitorLink,
    service::ServiceWatch,
    votes::{NoMajority, majority},
};
use crate::liveness::{Liveness, LivenessQuestion, LivenessSocket};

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

    /// Answers a local program. A service that the agent lacks may send its own heartbeats.
    pub(super) fn answer(&mut self, question: LivenessQuestion) {
        let name = &question.service;
        let is_asked = |service: &ServiceWatch| name.is_empty() || service.name == *name;
        let services = self.services.iter();
        let asked: Vec<_> = services.filter(|service| is_asked(service)).collect();
        if !asked.is_empty() {
            let liveness = self.liveness(&asked);
            if !matches!(liveness, Liveness::Fails(_)) {
                for service in self.services.iter_mut().filter(|service| is_asked(service)) {
                    service.note_guard(Instant::now());
                }
            }
            return question.answer(liveness);
        }
        let monitors = self.monitors.iter();
        let inquiry = Inquiry {
            host: self.host.clone(),
            service: name.clone(),
            keys: self.socket.keys,
            monitors: monitors
                .map(|monitor| (monitor.name().to_owned(), monitor.address()))
                .collect(),
        };
        tokio::spawn(question.answer_with(inquiry.run()));
    }

    /// Returns whether all of these services live.
    fn liveness(&self, asked: &[&ServiceWatch]) -> Liveness {
        let now = clock::boot_time();
        // A failure ends a job at once, so no other service's doubt may hide it.
        let failure = asked
            .iter()
            .filter_map(|service| service.failure(Instant::now()))
            .min_by_key(|failure| !matches!(failure, Liveness::Fails(_)));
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
        let votes = self.monitors.iter().filter_map(|link| link.vote(name));
        let votes = votes.filter(|vote| vote.sent > service.reported_dead);
        let all = self.monitors.len();
        majority(&votes.collect::<Vec<_>>(), all, now).map_err(|missing| {
            if !self.monitors.iter().any(MonitorLink::is_asked) {
                return "monitors are not asked for acks: remove ack: off from the agent's configuration".into();
            }
            let who = match missing {
                NoMajority::TooFew(open) => format!("{open} of {all} monitors have"),
                NoMajority::NoObserver => "no monitor that observes this host has".into(),
            };
            format!("{who} acknowledged a beat of {name} within its session timeout")
        })
    }
}
