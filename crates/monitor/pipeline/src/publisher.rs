//! The publisher: makes verdicts of opinions, stores them, counts them, and publishes each change as an event. A verdict is this
//! monitor's own opinion, or in a [cluster](super::cluster_verdicts) what its monitors agree on.

mod cluster;
mod deferred;
mod flapping;
mod fleet;
mod general;
mod last_run;
mod maintenance;
mod notes;
mod number;
mod restored;
mod shared;
mod shared_cause;
mod unconfirmed;

use std::{
    collections::HashMap,
    hint::black_box,
    sync::{Arc, mpsc},
    time::Duration,
};

use anyhow::Context as _;
use heartprobe_cluster::PeerMessage;
use heartprobe_fleet::{Class, Fleet, TargetId};
use heartprobe_live::{
    events::{Event, Subject},
    snapshot::Live,
    verdicts::Verdict,
};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::network::Network;
use heartprobe_os::{
    clock,
    threads::{self, Thread},
};
use heartprobe_prober::Report;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    flapping::{FlapDamping, is_outage},
    trace::PathEnd,
    verdict::State,
};
use probe_common::index::TargetIndex;
use tokio::sync::oneshot;

use self::{
    deferred::DeferredDeaths, last_run::LastRun, maintenance::MaintenanceEvents,
    notes::ServiceNotes, number::TargetOrService, shared::SharedVerdicts,
};
use super::{cluster_verdicts::ClusterVerdicts, suspects::Suspects};

/// Messages for the publisher.
pub enum PublisherMessage {
    /// The targets and services that were not up when the history of the last run ended.
    UnwellBefore(HashMap<Subject, State>),
    /// Which targets of the next fleet are not new, but continue from the last run after their list was read; by number.
    Continued(Vec<bool>),
    /// Reports from a prober.
    Reports(Vec<Report>),
    /// A message from another monitor of the cluster.
    Peer(PeerMessage),
    /// Verdicts are made together with the other monitors of a cluster from now on.
    Cluster(Box<ClusterVerdicts>),
    /// Targets are reached by these links and routes from now on.
    Network(Arc<Network>),
    /// Somebody asks for the opinion of each monitor of the cluster on a target.
    Votes(TargetId, oneshot::Sender<Vec<(usize, State)>>),
    /// The path to a dead target ends there.
    PathEnd(TargetId, PathEnd),
    /// Stops the publisher.
    End,
}

/// How often the publisher checks for targets that have stopped flapping, and for held deaths that are due.
const SETTLE_INTERVAL: Duration = Duration::from_secs(5);

/// The longest wait for a message: the loop shows that it runs.
const TURN_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of disputed or flapping targets that are logged at once. The rest are only counted.
const LINES: usize = 10;

/// How many reports are loaded into the CPU's cache together.
const PREFETCHED: usize = 32;

/// What turns reports into verdicts.
pub struct Publisher {
    live: Arc<Live>,
    metrics: Arc<MonitorMetrics>,
    fleet: Arc<Fleet>,
    cluster: Option<Box<ClusterVerdicts>>,
    shared: SharedVerdicts,
    last_run: LastRun,
    suspects: Suspects,
    deferred: DeferredDeaths,
    notes: ServiceNotes,
    damping: FlapDamping<TargetOrService>,
    /// The targets and services that began to flap in the last batch of reports.
    new_flapping: Vec<TargetOrService>,
    /// When flapping was last checked.
    settled: Moment,
    /// When disputes are looked at next.
    next_dispute_check: Moment,
    /// The offset from the monotonic clock to the wall clock, see [`clock::offset`].
    offset: u64,
}

impl Publisher {
    /// Returns a publisher that knows no fleet yet.
    pub fn new(live: Arc<Live>, metrics: Arc<MonitorMetrics>) -> Self {
        Self {
            live,
            metrics,
            fleet: Arc::default(),
            cluster: None,
            shared: SharedVerdicts::default(),
            last_run: LastRun::default(),
            suspects: Suspects::default(),
            deferred: DeferredDeaths::default(),
            notes: ServiceNotes::default(),
            damping: FlapDamping::default(),
            new_flapping: Vec::new(),
            settled: Moment(0),
            next_dispute_check: Moment(0),
            offset: 0,
        }
    }

    /// Starts a thread that handles these messages until [`PublisherMessage::End`].
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(self, messages: mpsc::Receiver<PublisherMessage>) -> anyhow::Result<Thread> {
        let started = threads::spawn("publisher", move || self.run(&messages));
        started.context("starting the publisher's thread")
    }

    fn run(mut self, messages: &mpsc::Receiver<PublisherMessage>) {
        let mut maintenance = MaintenanceEvents::new();
        let fleet_changes = self.live.extensions.board();
        loop {
            self.live.observed.probers.turn_publisher();
            maintenance.publish(&self.live);
            general::publish_fleet_changes(&self.live, &fleet_changes);
            let patience = if self.shared.is_due() { Duration::ZERO } else { TURN_INTERVAL };
            match threads::receive(messages, patience) {
                Ok(PublisherMessage::UnwellBefore(unwell)) => self.last_run.set_unwell(unwell),
                Ok(PublisherMessage::Continued(targets)) => self.last_run.continued = targets,
                Ok(PublisherMessage::Reports(reports)) => self.publish(reports),
                Ok(PublisherMessage::Peer(message)) => self.receive(message),
                Ok(PublisherMessage::Cluster(cluster)) => self.cluster = Some(cluster),
                Ok(PublisherMessage::Network(network)) => {
                    self.suspects.set_network(&self.live, network);
                }
                Ok(PublisherMessage::Votes(target, answer)) => {
                    // The caller may be gone.
                    let _ = answer.send(self.votes(&target));
                }
                Ok(PublisherMessage::PathEnd(target, end)) => self.add_path_end(&target, end),
                Err(mpsc::RecvTimeoutError::Timeout) => self.update_shared(clock::monotonic()),
                Ok(PublisherMessage::End) | Err(mpsc::RecvTimeoutError::Disconnected) => {
                    return self.suspects.flush(&self.live, &self.fleet);
                }
            }
            let now = clock::monotonic();
            self.suspects.publish(&self.live, &self.fleet, now);
            if u128::from(now.since(self.settled)) >= SETTLE_INTERVAL.as_nanos() {
                self.settled = now;
                self.settle(now);
                self.expire_votes(now);
                self.settle_shared(now);
                self.end_restored(now);
                self.judge_deferred(now);
                self.notes.review_all(&self.live, now);
            }
        }
    }

    /// Finishes a batch of verdicts.
    fn finish(&mut self) {
        self.suspects.update(&self.live, &self.fleet);
        self.log_flapping();
        if let Some(cluster) = &mut self.cluster {
            cluster.announce();
        }
    }

    fn publish(&mut self, reports: Vec<Report>) {
        self.offset = clock::offset();
        let mut reports = reports.into_iter();
        while let Some(report) = reports.next() {
            if reports.len().is_multiple_of(PREFETCHED) {
                self.prefetch(&reports.as_slice()[..reports.len().min(PREFETCHED)]);
            }
            match report {
                // Each prober reports it.
                Report::Fleet(fleet)
                    if Arc::ptr_eq(&fleet, &self.fleet) || fleet.version < self.fleet.version => {}
                Report::Fleet(fleet) => self.set_fleet(fleet, clock::monotonic()),
                Report::Opinion { target, service, state, cause, at } => {
                    let number =
                        service.map_or(TargetOrService::Target(target), TargetOrService::Service);
                    if let Some(service) = service {
                        self.notes.review(&self.live, service, at);
                    }
                    if self.cluster.is_some() {
                        self.set_opinion(number, state, cause);
                        self.update_from_cluster(number, at);
                        if service.is_some() && self.is_no_longer_zombie(target) {
                            let state = self.live.observed.target_states.opinion(target).state;
                            self.set_opinion(
                                TargetOrService::Target(target),
                                state,
                                Cause::Answers,
                            );
                            self.update_from_cluster(TargetOrService::Target(target), at);
                        }
                    } else if !self.keeps_restored(number, state, &cause) {
                        let (state, cause) =
                            self.resume_zombie(number, state).unwrap_or((state, cause));
                        self.judge(number, state, cause, at);
                        if service.is_some() {
                            self.judge_restored_host(target, at);
                        }
                    }
                }
                Report::Alive { target, cause, at } => {
                    self.set_opinion(
                        TargetOrService::Target(target),
                        State::Critical,
                        cause.clone(),
                    );
                    self.update_from_cluster(TargetOrService::Target(target), at);
                    // The mesh reaches a host only after it has become critical.
                    let verdict = self.live.published.verdicts.get(target);
                    if verdict.state() == State::Critical
                        && matches!(
                            verdict.bare_cause(),
                            Cause::Missed(_) | Cause::RepliesOverdue(_)
                        )
                    {
                        self.set(
                            TargetOrService::Target(target),
                            State::Critical,
                            &cause,
                            verdict.since(),
                        );
                    }
                }
                Report::Note { service, message, at } => self.receive_note(service, &message, at),
                Report::Beat { to, beat } => {
                    if let Some(cluster) = &self.cluster {
                        cluster.tell_beat(to, beat);
                    }
                }
            }
        }
        self.finish();
    }

    /// Loads what these reports will need into the CPU's cache, so that the misses overlap.
    fn prefetch(&self, reports: &[Report]) {
        let published = &self.live.published;
        for report in reports {
            if let &Report::Opinion { target, service, .. } = report {
                let class = self.fleet.target(target).map(|target| target.class);
                black_box((class, published.verdicts.get(target)));
                if let Some(service) = service {
                    let host = self.fleet.service(service).map(|service| service.target);
                    black_box((host, published.service_verdicts.get(service)));
                }
            }
        }
    }

    /// Records this monitor's new opinion. A host that answers remains a zombie while one of its services has an inherited `dead`
    /// verdict, from the monitor that observed it before or from the last run.
    fn set_opinion(&mut self, number: TargetOrService, state: State, cause: Cause) {
        let lost = match number {
            TargetOrService::Target(target) if state.is_up() => self.lost_service(target),
            _ => None,
        };
        let (state, cause) = match lost {
            Some(service) => (State::Zombie, Cause::ServiceSilent(service)),
            None => (state, cause),
        };
        let recovery_time = self
            .class_of(number)
            .filter(|_| matches!(number, TargetOrService::Target(_)))
            .map(Class::time_to_recover);
        if let Some(cluster) = &mut self.cluster {
            cluster.set_opinion(number.row(&self.live), state, cause, recovery_time);
        }
    }

    /// Returns a service of a target that was dead when this monitor began to observe it, and has not been heard since.
    fn lost_service(&self, target: TargetIndex) -> Option<Arc<str>> {
        let cluster = self.cluster.as_ref()?;
        let mut services = self.fleet.services_of(target);
        let (_, service) = services.find(|&(service, _)| {
            cluster.is_inherited(TargetOrService::Service(service).row(&self.live))
        })?;
        Some(service.name.clone())
    }

    /// Returns whether a target is a zombie only because of an inherited verdict that no longer applies.
    fn is_no_longer_zombie(&self, target: TargetIndex) -> bool {
        let own = |cluster: &ClusterVerdicts| cluster.own_opinion(target.0);
        self.cluster.as_deref().map(own) == Some(State::Zombie)
            && self.live.observed.target_states.opinion(target).state.is_up()
            && self.lost_service(target).is_none()
    }

    fn class_of(&self, number: TargetOrService) -> Option<&Class> {
        let target = number.target(&self.fleet)?;
        Some(self.fleet.class_of(target))
    }

    /// Publishes a verdict that was made at `at`, if it is a new one.
    fn judge(&mut self, number: TargetOrService, state: State, cause: Cause, at: Moment) {
        // One that was removed may be probed for a moment yet.
        let Some(&Class { group, flapping, .. }) = self.class_of(number) else {
            return;
        };
        let before = self.state(number);
        if state == before {
            return;
        }
        let (state, cause) = self.defer_death(number, state, cause);
        if state == before {
            return;
        }
        if let TargetOrService::Target(index) = number {
            self.metrics.count_change(group, state);
            let fleet = (&*self.live, &self.fleet);
            self.suspects.note(fleet, index, (state, &cause), at);
        }
        self.note_end_of_death(number, before, at);
        self.set(number, state, &cause, at);
        self.note_change(&self.fleet.clone(), number);
        let is_outage = flapping
            && is_outage([before, state], &cause)
            && number
                .target_index(&self.fleet)
                .is_some_and(|target| !self.live.last_maintenance.load().contains_key(&target));
        let states = [
            Some(self.last_run.state_before(|| number.subject(&self.fleet), [before, state])),
            Some(state),
        ];
        self.publish_event(&self.fleet, number, states, cause, at);
        if is_outage {
            self.note_outage(number, state, at);
        }
    }

    /// Publishes where the path to a target ends, as a further cause of its death.
    fn add_path_end(&mut self, target: &TargetId, end: PathEnd) {
        let snapshot = self.live.snapshot_for_verdicts();
        let Some(reading) = snapshot.target(target) else {
            return;
        };
        // It may have come back.
        if reading.verdict.state() != State::Dead {
            return;
        }
        let cause = Cause::Traced(Arc::new((reading.cause().without_checks(), end)));
        self.live.published.causes.set(reading.index, &cause);
        self.offset = clock::offset();
        let number = TargetOrService::Target(reading.index);
        let states = [Some(State::Dead); 2];
        self.publish_shared_path_end(number, &cause);
        self.publish_event(&self.fleet, number, states, cause, clock::monotonic());
    }

    /// Publishes an event about the one that has this number in `fleet`, if there is one.
    fn publish_event(
        &self,
        fleet: &Fleet,
        number: TargetOrService,
        states: [Option<State>; 2],
        cause: Cause,
        at: Moment,
    ) {
        if let Some(event) = self.event(fleet, number, states, cause, at) {
            self.live
                .events
                .publish(Event { is_flapping: self.damping.is_flapping(number), ..event });
        }
    }

    /// Returns an event about the one that has this number in `fleet`, if there is one.
    fn event(
        &self,
        fleet: &Fleet,
        number: TargetOrService,
        [from, to]: [Option<State>; 2],
        cause: Cause,
        at: Moment,
    ) -> Option<Event> {
        let target = number.target(fleet)?;
        let own_labels = fleet.label_set(target).cloned().unwrap_or_default();
        Some(Event {
            sequence: 0,
            at,
            time: at.0.wrapping_add(self.offset),
            subject: number.subject(fleet)?,
            address: target.address.map(|at| at.ip()),
            labels: [fleet.group_of(target).labels.clone(), own_labels],
            from,
            to,
            cause: self.explain(fleet, number, to, cause),
            is_flapping: false,
            is_restated: false,
        })
    }

    fn verdict(&self, number: TargetOrService) -> Verdict {
        match number {
            TargetOrService::Target(index) => self.live.published.verdicts.get(index),
            TargetOrService::Service(index) => self.live.published.service_verdicts.get(index),
        }
    }

    fn state(&self, number: TargetOrService) -> State {
        self.verdict(number).state()
    }

    fn set(&self, number: TargetOrService, state: State, cause: &Cause, since: Moment) {
        let verdict = Verdict::new(state, cause, since);
        match number {
            TargetOrService::Target(index) => {
                self.live.published.causes.set(index, cause);
                self.live.published.verdicts.set(index, verdict);
            }
            TargetOrService::Service(index) => {
                self.live.published.service_verdicts.set(index, verdict);
            }
        }
    }
}

#[cfg(test)]
mod tests;
