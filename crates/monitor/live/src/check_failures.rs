//! Why the checks of services have not passed, as their agents have told this monitor or its peers.
//!
//! Services are known by their cluster-wide keys. Only a monitor that observes a service can tell
//! whether a reason still holds, so each monitor passes on its own reasons and their withdrawals.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_fleet::{Fleet, Service};
use heartprobe_verdicts::{
    cause::Cause,
    check_failure::{CheckFailure, FailedCheck},
    verdict::State,
};
use probe_common::index::TargetIndex;

use crate::agent_restarts::AgentRestart;

/// How many restarts may wait for one peer. Further ones are dropped, as a packet might have been.
const MAX_WAITING_RESTARTS: usize = 10_000;

type FailuresByKey = HashMap<u64, KnownFailure>;

/// The failed check of one service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownFailure {
    /// Why it fails.
    pub reason: Arc<CheckFailure>,
    /// If the agent has announced a restart because of it: the session timeout, after which the
    /// service counts as failed. Only its observers know a timeout that the agent has chosen.
    pub restart_timeout: Option<Duration>,
}

impl From<CheckFailure> for KnownFailure {
    fn from(reason: CheckFailure) -> Self {
        Self { reason: reason.into(), restart_timeout: None }
    }
}

/// The failures that hold now.
#[derive(Debug, Default)]
pub struct CheckFailures(Mutex<AllFailures>);

#[derive(Debug, Default)]
struct AllFailures {
    observed: FailuresByKey,
    /// By the number of the peer.
    of_peers: BTreeMap<usize, FailuresByKey>,
    /// What each [`NoteFeed`] has yet to read, by its number.
    unread: BTreeMap<u64, (BTreeSet<u64>, Vec<AgentRestart>)>,
    feeds: u64,
}

/// Reads what agents tell this monitor, for one stream to a peer.
#[derive(Debug)]
pub struct NoteFeed<'a> {
    board: &'a CheckFailures,
    number: u64,
}

impl CheckFailures {
    /// Sets or withdraws the failure of a service that this monitor observes.
    pub fn set(&self, key: u64, failure: Option<KnownFailure>) {
        let mut known = self.lock();
        put(&mut known.observed, key, failure);
        for (keys, _) in known.unread.values_mut() {
            keys.insert(key);
        }
    }

    /// Sets or withdraws the failure that a peer knows.
    pub fn set_of_peer(&self, peer: usize, key: u64, failure: Option<KnownFailure>) {
        put(self.lock().of_peers.entry(peer).or_default(), key, failure);
    }

    /// Withdraws all failures of a peer.
    pub fn forget_peer(&self, peer: usize) {
        self.lock().of_peers.remove(&peer);
    }

    /// Passes a restart on to the peers.
    pub fn pass_on(&self, restart: &AgentRestart) {
        for (_, restarts) in self.lock().unread.values_mut() {
            if restarts.len() < MAX_WAITING_RESTARTS {
                restarts.push(restart.clone());
            }
        }
    }

    /// Returns a feed that begins with all failures that this monitor observes.
    pub fn feed(&self) -> NoteFeed<'_> {
        let mut known = self.lock();
        known.feeds += 1;
        let number = known.feeds;
        let keys = known.observed.keys().copied().collect();
        known.unread.insert(number, (keys, Vec::new()));
        NoteFeed { board: self, number }
    }

    /// Returns whether no failure is known.
    pub fn is_empty(&self) -> bool {
        let known = self.lock();
        known.observed.is_empty() && known.of_peers.values().all(HashMap::is_empty)
    }

    /// Returns the failure of a service, if the cause of its verdict is one that a failure explains.
    pub fn behind(
        &self,
        cause: &Cause,
        fleet: &Fleet,
        service: &Service,
    ) -> Option<Arc<CheckFailure>> {
        let lacks_beats = matches!(
            cause,
            Cause::BeatsOverdue
                | Cause::RestartAnnounced
                | Cause::SessionEnded
                | Cause::FailureReported(_)
        );
        lacks_beats.then(|| self.get(fleet, service))?
    }

    /// Adds its failed check to the cause of a service's verdict.
    pub fn explain_service(&self, cause: Cause, fleet: &Fleet, service: &Service) -> Cause {
        let failure = self.behind(&cause, fleet, service);
        cause.with_checks(Vec::from_iter(failure.map(|found| named(service, &found))))
    }

    /// Adds the failed checks of the services that the cause of a host's verdict names.
    pub fn explain_host(
        &self,
        cause: Cause,
        state: State,
        fleet: &Fleet,
        host: TargetIndex,
    ) -> Cause {
        let is_named = |service: &Service| match &cause {
            Cause::ServicesDead(dead) => dead.iter().any(|dead| dead.name == service.name),
            Cause::ServiceSilent(name) | Cause::HostSilent(name) | Cause::FailureReported(name) => {
                *name == service.name
            }
            _ => false,
        };
        // No check explains a silent host, unless its only sign of life is that one service.
        let is_only_service = || {
            let is_pinged = fleet.target(host).map(|host| fleet.class_of(host).pinged);
            is_pinged == Some(false) && fleet.services_of(host).count() == 1
        };
        if cause.dead_service().is_none() || state != State::Zombie && !is_only_service() {
            return cause;
        }
        let services = fleet.services_of(host).map(|(_, service)| service);
        let checks = services
            .filter(|service| is_named(service))
            .filter_map(|service| Some(named(service, &*self.get(fleet, service)?)));
        let checks = checks.collect();
        cause.with_checks(checks)
    }

    fn get(&self, fleet: &Fleet, service: &Service) -> Option<Arc<CheckFailure>> {
        let key = fleet.service_key(service)?;
        let known = self.lock();
        let mut all = [&known.observed].into_iter().chain(known.of_peers.values());
        all.find_map(|failures| Some(failures.get(&key)?.reason.clone()))
    }

    /// Returns the failed check of a service if a restart of this `age` has outlasted its
    /// [`KnownFailure::restart_timeout`].
    pub fn of_restart(
        &self,
        fleet: &Fleet,
        service: &Service,
        age: Duration,
    ) -> Option<FailedCheck> {
        let key = fleet.service_key(service)?;
        let known = self.lock();
        let all = [&known.observed].into_iter().chain(known.of_peers.values());
        let mut failures = all.filter_map(|failures| failures.get(&key));
        let failure = failures
            .find(|failure| failure.restart_timeout.is_some_and(|timeout| timeout <= age))?;
        Some(named(service, &failure.reason))
    }

    fn lock(&self) -> MutexGuard<'_, AllFailures> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NoteFeed<'_> {
    /// Returns whether any failure or restart is still to be taken.
    pub fn has_backlog(&self) -> bool {
        let known = self.board.lock();
        let unread = known.unread.get(&self.number);
        unread.is_some_and(|(keys, restarts)| !keys.is_empty() || !restarts.is_empty())
    }

    /// Takes up to `limit` changed failures by their keys. `None` withdraws a failure.
    pub fn take_failures(&self, limit: usize) -> Vec<(u64, Option<KnownFailure>)> {
        let known = &mut *self.board.lock();
        let (keys, _) = known.unread.entry(self.number).or_default();
        let current = |key| (key, known.observed.get(&key).cloned());
        let keys = std::iter::from_fn(|| keys.pop_first());
        keys.take(limit).map(current).collect()
    }

    /// Takes up to `limit` restarts, the oldest first.
    pub fn take_restarts(&self, limit: usize) -> Vec<AgentRestart> {
        let mut known = self.board.lock();
        let (_, restarts) = known.unread.entry(self.number).or_default();
        restarts.drain(..limit.min(restarts.len())).collect()
    }
}

impl Drop for NoteFeed<'_> {
    fn drop(&mut self) {
        self.board.lock().unread.remove(&self.number);
    }
}

fn put(failures: &mut FailuresByKey, key: u64, failure: Option<KnownFailure>) {
    match failure {
        Some(failure) => drop(failures.insert(key, failure)),
        None => drop(failures.remove(&key)),
    }
    if failures.is_empty() {
        failures.shrink_to_fit();
    }
}

fn named(service: &Service, failure: &CheckFailure) -> FailedCheck {
    FailedCheck { service: (*service.name).into(), failure: failure.clone() }
}
