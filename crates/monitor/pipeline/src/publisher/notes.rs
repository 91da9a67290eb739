//! Publishes what agents tell about their services: why a check fails, and their restarts.
//!
//! A changed reason does not create an event. The history stores it with the next verdict.

use std::{collections::HashMap, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_live::{
    agent_restarts::{AgentRestart, AgentRestarts},
    check_failures::KnownFailure,
    events::Subject,
    snapshot::Live,
};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    agent_note::{HeardNotes, LastHeartbeat, RestartNote},
    cause::Cause,
    session::SessionPolicy,
    verdict::State,
};
use probe_common::{index::ServiceIndex, wire::Message};

use super::{Publisher, TargetOrService};

/// For how many services notes are kept. It bounds their memory, and the time of a review.
const MAX_SERVICES: usize = 100_000;

/// The notes about the services that have had any since their last heartbeat.
#[derive(Default)]
pub(super) struct ServiceNotes(HashMap<ServiceIndex, NotedService>);

struct NotedService {
    /// Its cluster-wide key.
    key: u64,
    heard: HeardNotes,
    policy: SessionPolicy,
    published: Option<KnownFailure>,
}

impl NotedService {
    /// Publishes the failure that holds at `now`. Returns whether the notes are still needed.
    fn review(&mut self, live: &Live, service: ServiceIndex, now: Moment) -> bool {
        let beat = last_heartbeat(live, service);
        let failure = self.heard.failure(beat, now);
        let failure = failure.map(|reason| KnownFailure {
            reason: reason.clone(),
            restart_timeout: self.restart_timeout(live, service, now),
        });
        if failure != self.published {
            self.published.clone_from(&failure);
            live.check_failures.set(self.key, failure);
        }
        !self.heard.are_outdated(beat)
    }

    /// See [`KnownFailure::restart_timeout`]. A check also fails during a planned restart, but that
    /// was announced by an earlier agent or by another process.
    fn restart_timeout(&self, live: &Live, service: ServiceIndex, now: Moment) -> Option<Duration> {
        let sessions = &live.observed.sessions;
        if sessions.state(service) != State::Critical
            || sessions.epoch(service) != self.heard.epoch()
        {
            return None;
        }
        let beat = sessions.row(live.observed.table.rows(), service).newest_beat();
        let restart = sessions.details(service).restart;
        (restart.is_announced_by(beat.seq) && !restart.is_announced_by_other(now))
            .then(|| Duration::from_nanos(self.policy.limits(beat.session).timeout))
    }
}

impl ServiceNotes {
    /// Withdraws the failure of a service if it is over. Call this before a new verdict, because
    /// eBPF records the heartbeats of a recovery without telling anyone.
    pub fn review(&mut self, live: &Live, service: ServiceIndex, now: Moment) {
        let noted = self.0.get_mut(&service);
        if noted.is_some_and(|noted| !noted.review(live, service, now)) {
            self.0.remove(&service);
        }
    }

    /// Withdraws all failures that are over.
    pub fn review_all(&mut self, live: &Live, now: Moment) {
        // A service that never beats again would keep its place for ever.
        let is_full = self.0.len() >= MAX_SERVICES;
        self.0.retain(|&service, noted| {
            noted.review(live, service, now) && !(is_full && noted.heard.have_expired(now))
        });
        self.0.shrink_to(2 * self.0.len());
    }

    /// Forgets a service that was removed or renamed.
    pub fn forget(&mut self, live: &Live, number: TargetOrService) {
        if let TargetOrService::Service(service) = number
            && let Some(noted) = self.0.remove(&service)
        {
            live.check_failures.set(noted.key, None);
        }
    }
}

impl Publisher {
    /// Takes in a note that arrived `at`.
    pub(super) fn receive_note(&mut self, service: ServiceIndex, message: &Message, at: Moment) {
        let known = self.fleet.service(service);
        let has_room = self.notes.0.len() < MAX_SERVICES || self.notes.0.contains_key(&service);
        let key = known.and_then(|known| self.fleet.service_key(known));
        let Some((key, known)) = key.zip(known).filter(|_| has_room) else {
            return;
        };
        let noted = self.notes.0.entry(service).or_insert_with(|| NotedService {
            key,
            heard: HeardNotes::default(),
            policy: known.policy,
            published: None,
        });
        let beat = last_heartbeat(&self.live, service);
        let senders = &self.live.observed.sessions.details(service).senders;
        if let Some(restart) = noted.heard.receive(message, at, beat, senders) {
            self.publish_restart(service, restart);
        }
        self.notes.review(&self.live, service, at);
    }

    fn publish_restart(&self, service: ServiceIndex, note: RestartNote) {
        let Some(Subject::Service(service)) =
            TargetOrService::Service(service).subject(&self.fleet)
        else {
            return;
        };
        let restart = AgentRestart {
            service,
            step: note.phase,
            time: clock::unix_millis().saturating_sub(note.age.into()),
            number: note.number,
        };
        self.live.check_failures.pass_on(&restart);
        self.live.extensions.board::<AgentRestarts>().push(restart);
    }

    /// Adds the failed checks to the cause of a new state.
    pub(super) fn explain(
        &self,
        fleet: &Fleet,
        number: TargetOrService,
        state: Option<State>,
        cause: Cause,
    ) -> Cause {
        let failures = &self.live.check_failures;
        match (number, number.service(fleet), state) {
            (_, Some(service), _) => failures.explain_service(cause, fleet, service),
            (TargetOrService::Target(host), _, Some(state)) => {
                failures.explain_host(cause, state, fleet, host)
            }
            _ => cause,
        }
    }
}

fn last_heartbeat(live: &Live, service: ServiceIndex) -> LastHeartbeat {
    let observed = &live.observed;
    let row = observed.sessions.row(observed.table.rows(), service);
    let newest = row.newest_beat();
    LastHeartbeat { boot: row.boot(), time: newest.time, at: Moment(newest.at) }
}
