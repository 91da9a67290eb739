//! Finds the groups that are silent as a whole. Their silence is no evidence against one host,
//! because the fault may be in the monitor, a firewall or the network.
//!
//! A group is silent while none of its hosts answers, or while all its agents are silent. Only the
//! hosts with the group's best kind of [`Answer`] count. In a group without pings, any heartbeat is
//! an answer: a monitor that has lost all heartbeats is just as blind, with or without agents.
//!
//! The verdicts on a group change one after another. So a host that is still up at the first death
//! proves nothing until it has had the time to miss its own pings, and a host that is still dead at
//! the first recovery proves nothing either.

use std::{collections::HashMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, Service, Target};
use heartprobe_live::{overview::Overview, verdicts::Verdict};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{cause::Cause, host::AGENT, verdict::State};
use probe_common::index::TargetIndex;

use super::{MARGIN, MAX_BEAT};

/// What the answer of a host is, from the one that says least about the monitor's pings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Answer {
    /// It never crosses the network.
    #[default]
    Loopback,
    /// It passes a firewall that drops pings.
    Heartbeat,
    Pong,
}

impl Answer {
    fn of(fleet: &Fleet, host: &Target) -> Self {
        if host.address.is_some_and(|address| address.ip().is_loopback()) {
            Self::Loopback
        } else if fleet.class_of(host).pinged {
            Self::Pong
        } else {
            Self::Heartbeat
        }
    }
}

/// The best kind of answer in each group of a fleet.
#[derive(Clone, Debug, Default)]
struct BestAnswers(Arc<[Answer]>);

impl BestAnswers {
    fn of(fleet: &Fleet) -> Self {
        let mut best = vec![Answer::default(); fleet.groups.len()];
        for (_, host) in fleet.iter() {
            let group = fleet.class_of(host).group as usize;
            best[group] = best[group].max(Answer::of(fleet, host));
        }
        Self(best.into())
    }

    fn counts_host(&self, fleet: &Fleet, host: &Target) -> bool {
        Answer::of(fleet, host) == self.0[fleet.class_of(host).group as usize]
    }

    /// Returns the host of a service, if the service is an agent that counts.
    fn host_of_agent<'a>(&self, fleet: &'a Fleet, service: &Service) -> Option<&'a Target> {
        if &*service.name != AGENT {
            return None;
        }
        let host = fleet.host_of(service)?;
        (Answer::of(fleet, host) != Answer::Loopback || self.counts_host(fleet, host))
            .then_some(host)
    }
}

/// Returns the hosts whose death always silences their group, although it has further hosts.
pub fn lone_hosts(fleet: &Fleet) -> Vec<TargetIndex> {
    let best = BestAnswers::of(fleet);
    let mut sizes = vec![0; fleet.groups.len()];
    let mut counted = vec![Vec::new(); fleet.groups.len()];
    for (index, host) in fleet.iter() {
        let group = fleet.class_of(host).group as usize;
        sizes[group] += 1;
        if best.counts_host(fleet, host) {
            counted[group].push(index);
        }
    }
    let groups = counted.into_iter().zip(sizes);
    groups
        .filter(|(hosts, size)| hosts.len() == 1 && *size > 1)
        .map(|(hosts, _)| hosts[0])
        .collect()
}

/// The hosts of one class, or their agents.
#[derive(Clone, Copy, Debug, Default)]
struct Senders {
    total: usize,
    /// How many of them are not heard, for any reason.
    unheard: usize,
    /// How many of these have missed pings or heartbeats.
    missing: usize,
    /// For how long one can be silent before its verdict shows that.
    lag: Duration,
}

impl Senders {
    fn add(&mut self, lag: Duration) {
        self.total += 1;
        self.lag = self.lag.max(lag);
    }

    fn note(&mut self, state: State) {
        let is_heard = state.is_up() || state == State::Zombie;
        self.unheard += usize::from(!is_heard);
        self.missing += usize::from(matches!(state, State::Critical | State::Dead));
    }
}

/// The hosts of one group, or their agents.
#[derive(Clone, Copy, Debug, Default)]
struct Signs {
    total: usize,
    missing: usize,
    /// The shortest lag among those that are heard; `None` if none is.
    lag: Option<Duration>,
}

impl Signs {
    fn add(&mut self, senders: Senders) {
        self.total += senders.total;
        self.missing += senders.missing;
        if senders.unheard < senders.total {
            self.lag = Some(self.lag.map_or(senders.lag, |lag| lag.min(senders.lag)));
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Group {
    hosts: Signs,
    agents: Signs,
    /// When it was last silent with several senders missing, which may return one after another.
    last_outage: Option<Moment>,
}

impl Group {
    /// The agents of a few hosts say nothing about the whole group.
    fn agents(&self) -> Option<Signs> {
        (2 * self.agents.total > self.hosts.total).then_some(self.agents)
    }

    /// Returns the signs of life that have ceased.
    fn ceased(&self) -> impl Iterator<Item = Signs> {
        [Some(self.hosts), self.agents()].into_iter().flatten().filter(|signs| signs.lag.is_none())
    }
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
}

impl GroupSilence {
    /// Reads the verdicts at `now`.
    pub fn follow(&mut self, overview: &Overview<'_>, now: Moment) {
        let fleet = &overview.fleet;
        if !Arc::ptr_eq(&self.fleet, fleet) {
            self.follow_fleet(fleet);
        }
        let mut hosts = self.hosts.to_vec();
        for index in overview.other_than_up() {
            if let Some(host) = fleet.target(index)
                && self.best.counts_host(fleet, host)
            {
                hosts[host.class.get()].note(overview.verdict(index).state());
            }
        }
        let mut agents = self.agents.to_vec();
        for (index, service) in overview.services_other_than_up() {
            if let Some(host) = self.best.host_of_agent(fleet, service) {
                agents[host.class.get()].note(overview.service_verdict(index).state());
            }
        }
        let cleared = |group: &Group| Group { last_outage: group.last_outage, ..Group::default() };
        let mut groups: Vec<_> = self.groups.iter().map(cleared).collect();
        for (number, class) in fleet.classes.iter().enumerate() {
            if let Some(group) = groups.get_mut(class.group as usize) {
                group.hosts.add(hosts[number]);
                group.agents.add(agents[number]);
            }
        }
        for group in &mut groups {
            if group.ceased().any(|signs| signs.missing > 1) {
                group.last_outage = Some(now);
            }
        }
        self.groups = groups.into();
    }

    fn follow_fleet(&mut self, fleet: &Arc<Fleet>) {
        self.best = BestAnswers::of(fleet);
        let mut hosts = vec![Senders::default(); fleet.classes.len()];
        let lags: Vec<_> = fleet.classes.iter().map(host_lag).collect();
        for (_, host) in fleet.iter().filter(|(_, host)| self.best.counts_host(fleet, host)) {
            hosts[host.class.get()].add(lags[host.class.get()]);
        }
        let mut agents = vec![Senders::default(); fleet.classes.len()];
        for (_, service) in fleet.services() {
            if let Some(host) = self.best.host_of_agent(fleet, service) {
                let overdue = Duration::from_nanos(service.policy.limits(0).overdue);
                agents[host.class.get()].add(overdue.min(MAX_BEAT));
            }
        }
        let known = self.fleet.groups.iter().zip(self.groups.iter());
        let outages: HashMap<_, _> =
            known.filter_map(|(old, group)| Some((&old.name, group.last_outage?))).collect();
        let groups = fleet.groups.iter().map(|group| Group {
            last_outage: outages.get(&group.name).copied(),
            ..Group::default()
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

    /// Returns whether the group of a host is silent.
    pub fn is_silent(&self, host: TargetIndex) -> bool {
        self.group_of(host).is_some_and(|group| group.ceased().next().is_some())
    }

    /// Returns when several hosts of that group were last silent with all the others.
    pub fn last_outage(&self, host: TargetIndex) -> Option<Moment> {
        self.group_of(host)?.last_outage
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
    let timeouts = class.services.iter().map(|service| service.policy.limits(0).timeout);
    Duration::from_nanos(timeouts.max().unwrap_or_default()).min(MAX_BEAT)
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
