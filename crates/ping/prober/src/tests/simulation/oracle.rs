//! The oracle: holds each opinion of the prober against what was really done to the hosts.
//!
//! It does not know how the prober decides. It asks two things, by `docs/reference/verdicts.md`:
//!
//! * **In time** ([`right`]). Whenever something changes for a host, it notes which states are right from then on, and by when one of
//!   them has to be told: the time to detect or to recover, counted from the change or from the end of an outage of the monitor's own.
//!   Until that moment any state will do, after it no other. Where messages get lost at random nothing is asked.
//! * **With a reason** ([`reasons`]). At any time the messages must justify a state that is told: nobody is dead of whom one of the
//!   last `dead_after` pings could have been heard answered, nobody a zombie without a silent service on a host that answers, nobody
//!   unknown without an outage of the monitor's own.

mod reasons;
mod right;

use std::{net::IpAddr, sync::Arc};

use heartprobe_fleet::{Class, ExpectedService, Fleet, Target};
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ServiceIndex, TargetIndex};

use self::{
    reasons::{is_service_justified, is_target_justified},
    right::Expectation,
};
use super::{
    SERVICES,
    network::SimulatedNetwork,
    scenario::{MILLISECOND, SECOND, Scenario, Trouble, host_at},
    senders::{BeatSenders, service_name},
};

/// What the prober may take longer than the formulas of the documentation, ns: in a small fleet
/// pings leave and are judged up to 32 ms later, and a ping is judged 5 ms after its timeout.
const SLACK: u64 = 110 * MILLISECOND;

/// The time within which the prober notices what no message tells it, ns.
const RECHECK: u64 = 200 * MILLISECOND;

/// The truth about a service: whether it beats, and when it could be heard last (ns).
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct ServiceTruth {
    runs: bool,
    /// Whether it is held to be dead.
    is_held_dead: bool,
    heard: u64,
    /// Whether its sender is about to report that it failed.
    is_reporting: bool,
    /// Whether the newest beat reported a failure, and when the last one came that did (ns).
    has_failed: bool,
    failed: u64,
    /// Whether the newest beat announced a restart, and until when that must excuse silence, and may (ns).
    announces: bool,
    quiet_until: u64,
    may_be_quiet_until: u64,
    /// For how long its next beats may announce silence, ns.
    announced: u64,
    /// How long it takes until the silence of its host's switch is noticed, ns; 0 without one.
    switch: u64,
    /// How many further beats may be missing because its host loses pings.
    excused: u64,
    /// The time between its beats, ns; `None`: as the monitor expects.
    interval: Option<u64>,
}

impl ServiceTruth {
    /// Returns whether the monitor may know at `now` (ns) that it failed. A report may have waited in a socket while the monitor
    /// stood still.
    fn may_have_failed(&self, now: u64) -> bool {
        self.has_failed || self.failed != 0 && now.saturating_sub(self.failed) < 15 * SECOND
    }
}

pub struct Oracle<'a> {
    scenario: &'a Scenario,
    /// By the number of the host.
    targets: Vec<Expectation>,
    services: Vec<[Expectation; SERVICES]>,
    /// Hosts by the numbers that the prober's reports have for them.
    hosts: Vec<Option<u32>>,
    fleet: Arc<Fleet>,
}

impl<'a> Oracle<'a> {
    pub fn new(scenario: &'a Scenario, hosts: usize) -> Self {
        Self {
            scenario,
            targets: vec![Expectation::default(); hosts],
            services: vec![[Expectation::default(); SERVICES]; hosts],
            hosts: Vec::new(),
            fleet: Arc::default(),
        }
    }

    /// Looks whether the prober was right about a host until `now` (ns).
    pub fn check(&self, host: u32, now: u64) -> Result<(), String> {
        let target = self.targets[host as usize].check(now);
        target.map_err(|error| format!("host {host} {error}"))?;
        for (service, subject) in self.services[host as usize].iter().enumerate() {
            let checked = subject.check(now);
            checked.map_err(|error| format!("service {service} of host {host} {error}"))?;
        }
        Ok(())
    }

    /// Returns by when the prober has to be right about the switch of a host, ns; 0 without one.
    pub fn knows_switch_by(&self, host: u32) -> u64 {
        let switch = self.scenario.switch_of(host);
        switch.map_or(0, |switch| self.targets[switch as usize].by())
    }

    /// Something changes for a host at `now` (ns).
    pub fn reconsider(
        &mut self,
        number: u32,
        network: &SimulatedNetwork,
        senders: &BeatSenders,
        now: u64,
    ) -> Result<(), String> {
        self.check(number, now)?;
        let at = number as usize;
        if self.scenario.is(Trouble::Absent(number), now) {
            (self.targets[at], self.services[at]) = Default::default();
            return Ok(());
        }
        let class = self.scenario.class_at(self.scenario.group_of(number), now);
        let beating = self.beating(number, class, network, senders, now);
        let host = &network.hosts[at];
        self.targets[at].expect_target(class, host, &beating, now);
        for (subject, beating) in self.services[at].iter_mut().zip(&beating) {
            subject.expect_service(class, host, *beating, now);
        }
        for gone in self.services[at].iter_mut().skip(beating.len()) {
            *gone = Expectation::default();
        }
        Ok(())
    }

    /// From now on the numbers of targets and services are those of this fleet.
    pub fn follow(&mut self, fleet: Arc<Fleet>) {
        let hosts = fleet.targets.iter();
        let hosts = hosts.map(|target| host_of(target.as_ref()?)).collect();
        let before = std::mem::replace(&mut self.hosts, hosts);
        for (number, &host) in self.hosts.iter().enumerate() {
            if let Some(host) = host
                && before.get(number) != Some(&Some(host))
            {
                // To the prober it is another target.
                self.targets[host as usize].state = State::Pending;
                for service in &mut self.services[host as usize] {
                    service.state = State::Pending;
                }
            }
        }
        self.fleet = fleet;
    }

    /// Holds an opinion against the truth. The prober turned at the first of these times before, and told it at the second (ns).
    pub fn judge(
        &mut self,
        target: TargetIndex,
        service: Option<ServiceIndex>,
        to: State,
        network: &SimulatedNetwork,
        senders: &BeatSenders,
        times: [u64; 2],
    ) -> Result<(), String> {
        let [before, now] = times;
        let Some(&Some(number)) = self.hosts.get(target.get()) else {
            return Err(format!("{target:?} is gone, and told to be {}", to.name()));
        };
        let at = number as usize;
        let group = self.scenario.group_of(number);
        let class = self.scenario.class_at(group, now);
        let beating = self.beating(number, class, network, senders, now);
        let host = &network.hosts[at];
        let switch = self.scenario.switch_of(number);
        let is_hidden =
            switch.is_some_and(|switch| self.targets[switch as usize].state == State::Dead);
        // What was before a reload counts as it did then, however short the time between two reloads.
        let since = before.min(now - SECOND);
        let classes = self.scenario.classes_between(group, since, now);

        let service = service.and_then(|service| self.fleet.service(service));
        let place = service
            .and_then(|service| (0..SERVICES).find(|&place| *service.name == *service_name(place)));
        let (who, subject) = match place {
            None => (format!("host {number}"), &mut self.targets[at]),
            Some(place) => {
                (format!("service {place} of host {number}"), &mut self.services[at][place])
            }
        };
        let from = subject.state;
        // Before its first beat, a service may be heard by any interface.
        let may_be_unheard = place.is_some()
            && [from, to] == [State::Pending, State::Unknown]
            && self.scenario.link_down_until(now).is_some();
        let is_justified = classes.iter().any(|class| match place {
            None => is_target_justified([from, to], class, host, &beating, times),
            Some(place) => {
                let beating = beating.get(place);
                beating.is_some_and(|&beating| is_service_justified(to, class, host, beating, now))
            }
        });
        subject.change(to, now).map_err(|error| format!("{who} {error}"))?;
        if to == State::Dead && place.is_none() && class.pinged && is_hidden {
            return Err(format!("{who} is told to be dead behind a dead switch"));
        }
        if is_justified || may_be_unheard {
            return Ok(());
        }
        let [from, to] = [from, to].map(State::name);
        let pings: Vec<_> = host.pings().collect();
        Err(format!(
            "{who} is told to be {to} after {from} without a reason: pings {pings:?}, services {beating:?}"
        ))
    }

    /// Returns the truth about a host's services at `now` (ns).
    fn beating(
        &self,
        host: u32,
        class: &Class,
        network: &SimulatedNetwork,
        senders: &BeatSenders,
        now: u64,
    ) -> Vec<ServiceTruth> {
        let simulated = &network.hosts[host as usize];
        let is_off = simulated.off > 0 || simulated.cut > 0;
        let switch = self.scenario.switch_of(host).map_or(0, |switch| {
            let group = self.scenario.group_of(switch);
            time_to_notice(self.scenario.class_at(group, now))
        });
        let senders = senders.of(host).take(class.services.len());
        let beating = senders.map(|sender| {
            let newest = network.heard(sender.identity());
            let held = self.services[host as usize][sender.service].state;
            ServiceTruth {
                runs: !is_off && sender.works(),
                is_held_dead: held == State::Dead,
                heard: newest.came,
                is_reporting: !is_off && sender.has_to_report(),
                has_failed: newest.has_failed,
                failed: newest.failed,
                announces: newest.announces,
                quiet_until: newest.quiet_until,
                may_be_quiet_until: sender.quiet_until(),
                announced: sender.announced(),
                switch,
                interval: self.scenario.beat_interval,
                excused: if class.retries && (simulated.has_missed || simulated.troubles > 0) {
                    10
                } else {
                    0
                },
            }
        });
        beating.collect()
    }
}

/// After which time at the latest a host of this class that falls silent has missed a ping, or a beat if it is not pinged, ns.
fn time_to_notice(class: &Class) -> u64 {
    let overdue = |service: &ExpectedService| service.policy.limits(0).overdue;
    let first = if class.pinged {
        (class.interval + class.timeout).as_nanos() as u64
    } else {
        class.services.first().map_or(0, overdue)
    };
    first + SLACK
}

/// Returns the host that a target means.
pub fn host_of(target: &Target) -> Option<u32> {
    match target.address?.ip() {
        IpAddr::V4(ip) => Some(host_at(ip)),
        IpAddr::V6(_) => None,
    }
}
