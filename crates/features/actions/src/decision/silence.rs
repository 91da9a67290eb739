//! Finds the groups that are silent as a whole. Their silence is no evidence against one host,
//! because the fault may be in the monitor, a firewall or the network.
//!
//! A group is silent while none of its hosts answers, or while all its agents are silent, if two of
//! them fell silent together outside windows. A host that is `pending` proves nothing. Only the
//! hosts with the group's best kind of [`Answer`] count. In a group without pings, any heartbeat is
//! an answer: a monitor that has lost all heartbeats is just as blind, with or without agents.
//!
//! The verdicts on a group change one after another. So a host that is still up at the first death
//! proves nothing until it has had the time to miss its own pings, and a host that is still dead at
//! the first recovery proves nothing either.

mod paths;

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, Service, Target};
use heartprobe_live::{
    maintenance::window_of_host,
    mass_failures::{PathBoard, ReturningGroups},
    overview::Overview,
    parent_windows::GRACE,
    verdicts::Verdict,
};
use heartprobe_net::network::Network;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{cause::Cause, host::AGENT, verdict::State};
use probe_common::index::TargetIndex;

use self::paths::FailedPaths;
use super::{MARGIN, MAX_BEAT};
use crate::board::effects::RuleLimit;

/// What the answer of a host is, from the one that says least about the monitor's pings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Answer {
    /// It comes from the monitor's own machine.
    #[default]
    Loopback,
    /// It passes a firewall that drops pings.
    Heartbeat,
    Pong,
}

/// The best kind of answer in each group of a fleet.
#[derive(Clone, Debug, Default)]
struct BestAnswers {
    by_group: Arc<[Answer]>,
    /// It has the monitor's own addresses.
    network: Arc<Network>,
}

impl BestAnswers {
    fn of(fleet: &Fleet, network: Arc<Network>) -> Self {
        let answers = Self { by_group: Arc::default(), network };
        let mut best = vec![Answer::default(); fleet.groups.len()];
        for (_, host) in fleet.iter() {
            let group = fleet.class_of(host).group as usize;
            best[group] = best[group].max(answers.of_host(fleet, host));
        }
        Self { by_group: best.into(), ..answers }
    }

    fn of_host(&self, fleet: &Fleet, host: &Target) -> Answer {
        let is_own = |address: IpAddr| {
            address.is_loopback()
                || self.network.routes.local().any(|local| local.contains(&address))
        };
        if host.address.is_some_and(|address| is_own(address.ip())) {
            Answer::Loopback
        } else if fleet.class_of(host).pinged {
            Answer::Pong
        } else {
            Answer::Heartbeat
        }
    }

    fn counts_host(&self, fleet: &Fleet, host: &Target) -> bool {
        self.of_host(fleet, host) == self.by_group[fleet.class_of(host).group as usize]
    }

    /// Returns the host of a service, if the service is an agent that counts.
    fn host_of_agent<'a>(&self, fleet: &'a Fleet, service: &Service) -> Option<&'a Target> {
        if &*service.name != AGENT {
            return None;
        }
        let host = fleet.host_of(service)?;
        (self.of_host(fleet, host) != Answer::Loopback || self.counts_host(fleet, host))
            .then_some(host)
    }
}

/// The hosts of one class, or their agents.
#[derive(Clone, Copy, Debug, Default)]
struct Senders {
    total: usize,
    /// How many of them are not heard, for any reason.
    unheard: usize,
    /// How many of these have not been judged yet.
    pending: usize,
    /// For how long one can be silent before its verdict shows that, and before it is `dead`.
    lag: Duration,
    detection: Duration,
}

impl Senders {
    fn add(&mut self, lag: Duration, detection: Duration) {
        self.total += 1;
        self.lag = self.lag.max(lag);
        self.detection = self.detection.max(detection);
    }

    fn note(&mut self, state: State) {
        let is_heard = state.is_up() || state == State::Zombie;
        self.unheard += usize::from(!is_heard);
        self.pending += usize::from(state == State::Pending);
    }
}

/// The hosts of one group, or their agents.
#[derive(Clone, Copy, Debug, Default)]
struct Signs {
    total: usize,
    pending: usize,
    /// The shortest lag among those that are heard; `None` if none is.
    lag: Option<Duration>,
    detection: Duration,
}

impl Signs {
    fn add(&mut self, senders: Senders) {
        self.total += senders.total;
        self.pending += senders.pending;
        self.detection = self.detection.max(senders.detection);
        if senders.unheard < senders.total {
            self.lag = Some(self.lag.map_or(senders.lag, |lag| lag.min(senders.lag)));
        }
    }

    /// Returns when their silence began at the earliest, if they are silent as a whole. `missing`
    /// has the times of the verdicts on those that miss pings or heartbeats outside windows.
    fn silent_since(self, missing: &mut [Moment], was_silent: bool) -> Option<Moment> {
        // New hosts neither begin a silence nor end one.
        if self.lag.is_some() || self.pending > 0 && !was_silent {
            return None;
        }
        let together = nanos(self.detection + GRACE);
        missing.sort_unstable();
        let last = missing.windows(2).rfind(|pair| pair[1].since(pair[0]) <= together)?;
        Some(last[1].saturating_sub(together))
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Group {
    hosts: Signs,
    agents: Signs,
    /// Set while it is silent.
    silent_since: Option<Moment>,
    /// When it was last silent. Its hosts may return one after another.
    last_outage: Option<Moment>,
}

impl Group {
    /// The agents of a few hosts say nothing about the whole group.
    fn agents(&self) -> Option<Signs> {
        (2 * self.agents.total > self.hosts.total).then_some(self.agents)
    }

    /// Returns whether only senders that have not been judged yet could show that it answers.
    fn is_pending(&self) -> bool {
        let mut signs = [Some(self.hosts), self.agents()].into_iter().flatten();
        signs.any(|signs| signs.lag.is_none() && signs.pending > 0)
    }

    /// Returns it without its counts.
    fn cleared(&self) -> Self {
        Self { silent_since: self.silent_since, last_outage: self.last_outage, ..Self::default() }
    }
}

/// A silence that a host shares with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedSilence {
    pub limit: RuleLimit,
    /// Verdicts from before this time have another cause.
    pub since: Moment,
}

/// The silence of each group. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub struct GroupSilence {
    fleet: Arc<Fleet>,
    best: BestAnswers,
    /// By class, as if all were heard.
    hosts: Arc<[Senders]>,
    agents: Arc<[Senders]>,
    groups: Arc<[Group]>,
    paths: FailedPaths,
}

impl GroupSilence {
    /// Reads the verdicts at `now`.
    pub fn follow(&mut self, overview: &Overview<'_>, now: Moment) {
        let fleet = &overview.fleet;
        let network = overview.own.live.extensions.board::<PathBoard>().network.load_full();
        self.paths.follow(overview, &network, now);
        let has_same_addresses = network.routes.local().eq(self.best.network.routes.local());
        if !Arc::ptr_eq(&self.fleet, fleet) || !has_same_addresses {
            let returning = overview.own.live.extensions.board::<ReturningGroups>();
            self.follow_fleet(fleet, network, &returning);
        }
        let is_missing = |host, verdict: Verdict| {
            matches!(verdict.state(), State::Critical | State::Dead)
                && window_of_host(&overview.maintenance, host).is_none()
        };
        let mut hosts = self.hosts.to_vec();
        let mut missing_hosts = vec![Vec::new(); self.groups.len()];
        for index in overview.other_than_up() {
            if let Some(host) = fleet.target(index)
                && self.best.counts_host(fleet, host)
            {
                let verdict = overview.verdict(index);
                hosts[host.class.get()].note(verdict.state());
                if is_missing(index, verdict) {
                    missing_hosts[fleet.class_of(host).group as usize].push(verdict.since());
                }
            }
        }
        let mut agents = self.agents.to_vec();
        let mut missing_agents = vec![Vec::new(); self.groups.len()];
        for (index, service) in overview.services_other_than_up() {
            if let Some(host) = self.best.host_of_agent(fleet, service) {
                let verdict = overview.service_verdict(index);
                agents[host.class.get()].note(verdict.state());
                if is_missing(service.target, verdict) {
                    missing_agents[fleet.class_of(host).group as usize].push(verdict.since());
                }
            }
        }
        let mut groups: Vec<_> = self.groups.iter().map(Group::cleared).collect();
        for (number, class) in fleet.classes.iter().enumerate() {
            if let Some(group) = groups.get_mut(class.group as usize) {
                group.hosts.add(hosts[number]);
                group.agents.add(agents[number]);
            }
        }
        for (number, group) in groups.iter_mut().enumerate() {
            let was_silent = group.silent_since.is_some();
            let of_hosts = group.hosts.silent_since(&mut missing_hosts[number], was_silent);
            let of_agents =
                || group.agents()?.silent_since(&mut missing_agents[number], was_silent);
            let since = of_hosts.or_else(of_agents);
            group.silent_since = since.map(|since| group.silent_since.unwrap_or(since));
            if since.is_some() {
                group.last_outage = Some(now);
            }
        }
        self.groups = groups.into();
    }

    fn follow_fleet(
        &mut self,
        fleet: &Arc<Fleet>,
        network: Arc<Network>,
        returning: &ReturningGroups,
    ) {
        self.best = BestAnswers::of(fleet, network);
        let mut hosts = vec![Senders::default(); fleet.classes.len()];
        let lags: Vec<_> = fleet.classes.iter().map(host_lag).collect();
        let detections: Vec<_> = fleet.classes.iter().map(detection_time).collect();
        for (_, host) in fleet.iter().filter(|(_, host)| self.best.counts_host(fleet, host)) {
            let class = host.class.get();
            hosts[class].add(lags[class], detections[class]);
        }
        let mut agents = vec![Senders::default(); fleet.classes.len()];
        for (_, service) in fleet.services() {
            if let Some(host) = self.best.host_of_agent(fleet, service) {
                let limits = service.policy.limits(0);
                let lag = Duration::from_nanos(limits.overdue).min(MAX_BEAT);
                agents[host.class.get()].add(lag, Duration::from_nanos(limits.timeout));
            }
        }
        let names = self.fleet.groups.iter().map(|group| &group.name);
        let known: HashMap<_, _> = names.zip(self.groups.iter()).collect();
        let groups = fleet.groups.iter().map(|group| {
            if let Some(old) = known.get(&group.name) {
                return old.cleared();
            }
            let returned = returning.0.get().and_then(|all| all.get(&group.name));
            Group { last_outage: returned.copied(), ..Group::default() }
        });
        self.groups = groups.collect();
        self.hosts = hosts.into();
        self.agents = agents.into();
        self.fleet = fleet.clone();
    }

    fn group_of(&self, host: TargetIndex) -> Option<&Group> {
        let class = self.fleet.class_of(self.fleet.target(host)?);
        self.groups.get(class.group as usize)
    }

    /// Returns the silence of a host's whole group, or else that of its gateway or interface.
    pub fn shared_by(&self, host: TargetIndex) -> Option<SharedSilence> {
        if let Some(since) = self.group_of(host)?.silent_since {
            return Some(SharedSilence { limit: RuleLimit::NoneUp, since });
        }
        let failure = self.paths.of(host).filter(|failure| !failure.is_over)?;
        Some(SharedSilence { limit: RuleLimit::MassFailure, since: failure.began() })
    }

    /// Returns whether the monitor has yet to find out if the group of a host answers.
    pub fn is_pending(&self, host: TargetIndex) -> bool {
        self.group_of(host).is_some_and(Group::is_pending)
    }

    /// Returns when a host last [shared a silence](Self::shared_by).
    pub fn last_outage(&self, host: TargetIndex) -> Option<Moment> {
        let of_path = self.paths.of(host).map(|failure| failure.last_seen);
        self.group_of(host)?.last_outage.max(of_path)
    }

    /// Returns whether a failure may be only the first verdict on a group that has fallen silent.
    pub fn may_be_first(
        &self,
        host: TargetIndex,
        service: Option<&Service>,
        verdict: Verdict,
        now: Moment,
    ) -> bool {
        let (Some(group), Some(target)) = (self.group_of(host), self.fleet.target(host)) else {
            return false;
        };
        let class = self.fleet.class_of(target);
        // Agents also show a loss of heartbeats alone.
        let agents = if class.services.is_empty() { None } else { group.agents() };
        let lag = agents.unwrap_or(group.hosts).lag.unwrap_or_default();
        let silence = shortest_silence(class, service, verdict.state());
        now < verdict.since() + lag.saturating_sub(silence) + MARGIN
            && !matches!(verdict.bare_cause(), Cause::FailureReported(_))
    }
}

/// Returns for how long a silent host of a class can still seem to answer.
fn host_lag(class: &Class) -> Duration {
    if class.pinged {
        return class.time_to_miss(class.policy.critical_after.into());
    }
    detection_time(class).min(MAX_BEAT)
}

/// Returns how long a silent host of a class takes to become `dead`.
fn detection_time(class: &Class) -> Duration {
    if class.pinged {
        return class.time_to_miss(class.policy.dead_after);
    }
    let timeouts = class.services.iter().map(|service| service.policy.limits(0).timeout);
    Duration::from_nanos(timeouts.max().unwrap_or_default())
}

/// Returns the shortest silence that gives a host, or one of its services, this state.
fn shortest_silence(class: &Class, service: Option<&Service>, state: State) -> Duration {
    let is_critical = state == State::Critical;
    let mut shortest = u64::MAX;
    if class.pinged && service.is_none() {
        let policy = class.policy;
        let missed = if is_critical { policy.critical_after.into() } else { policy.dead_after };
        shortest = nanos(class.time_to_miss(missed).saturating_sub(class.interval));
    }
    for expected in class.services.iter() {
        if service.is_none_or(|service| service.name == expected.name) {
            let limits = expected.policy.limits(0);
            let limit = if is_critical { limits.overdue } else { limits.timeout };
            shortest = shortest.min(limit.saturating_sub(limits.interval));
        }
    }
    Duration::from_nanos(shortest)
}
