//! Whole clusters in virtual time, each drawn from a seed: monitors crash, restart and hang, networks part in one or both
//! directions, hosts die and come back, configurations differ for a while. What the monitors tell each other and how they decide
//! is real; probers, planners and streams are models.

#[cfg_attr(not(test), allow(dead_code, reason = "other crates use a part of the checks"))]
mod checks;
mod streams;

use std::{fmt::Write as _, sync::Arc, time::Duration};

use heartprobe_fleet::{shares, shares::TargetShare};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::{Outcome, PingState, Policy, State};
use probe_common::siphash::{Key, siphash24};

use self::{checks::SituationHistory, streams::Stream};
use crate::{
    SILENCE,
    agreement::{Agreement, NOBODY},
    broadcast::Broadcast,
    quorum::{HeldState, Quorum, VotingRules},
};

/// A millisecond, ns.
pub const MS: u64 = 1_000_000;
/// One step, ms.
pub const STEP: u64 = 100;
/// Between two pings, ms.
const INTERVAL: u64 = 1_000;
/// Until a ping is missed, ms.
const TIMEOUT: u64 = 500;
/// How long after its last votes a monitor counts, ms.
pub const SILENT: u64 = SILENCE.as_millis() as u64;
/// Between two attempts to connect, ms.
const AGAIN: u64 = 1_000;
/// How long a message may take, ms.
const LATENCY: u64 = 300;
/// How long it may take to plan a fleet, ms.
const PLAN: u64 = 1_500;
pub const HOSTS: usize = 4;
pub const STEPS: u64 = 1_200;

pub struct SimulatedMonitor {
    /// When it was started, ms.
    pub started: u64,
    agreement: Agreement,
    broadcast: Broadcast,
    pings: [PingState; HOSTS],
    /// Hosts that it misses and others reach.
    alive: [bool; HOSTS],
    /// `None`: another monitor observes the host.
    verdicts: [Option<State>; HOSTS],
    /// The next fleet, and when it is ready, ms.
    planned: Option<(u64, Option<Arc<TargetShare>>)>,
    /// Runs only from then on, ms.
    paused_until: u64,
}

fn key(host: usize) -> u64 {
    siphash24(&Key::default(), [host as u64 + 1, 0, 0, 0, 0, 0, 0])
}

impl SimulatedMonitor {
    fn new(own: usize, rules: VotingRules, configured: [bool; HOSTS]) -> Self {
        let monitors = (1..=rules.monitors).map(|number| {
            let weight = 1 + number % 2;
            shares::member(u64::from(number) << 8, weight)
        });
        let monitors: Vec<u64> = monitors.collect();
        let mut monitor = Self {
            started: 0,
            agreement: Agreement::new(&monitors, own, rules),
            broadcast: Broadcast::new(monitors.len()),
            pings: Default::default(),
            alive: [false; HOSTS],
            verdicts: [None; HOSTS],
            planned: None,
            paused_until: 0,
        };
        let share = monitor.agreement.wanted_share().cloned();
        monitor.set_fleet(share.as_ref(), configured, 0);
        monitor
    }

    /// Observes its share of what is configured from `now` on (ms).
    fn set_fleet(&mut self, share: Option<&Arc<TargetShare>>, configured: [bool; HOSTS], now: u64) {
        let observes = |host| configured[host] && share.is_none_or(|share| share.has(key(host)));
        let keys = (0..HOSTS).map(|host| if observes(host) { key(host) } else { NOBODY });
        let patience = Moment((now + 2 * INTERVAL + TIMEOUT) * MS);
        for new in self.agreement.set_fleet(keys.collect::<Vec<_>>(), share.cloned(), patience) {
            self.pings[new as usize] = PingState::default();
            self.alive[new as usize] = false;
        }
        for (host, verdict) in self.verdicts.iter_mut().enumerate() {
            *verdict = observes(host).then(|| verdict.unwrap_or_default());
        }
    }

    fn observes(&self, host: usize) -> bool {
        self.verdicts[host].is_some()
    }

    fn tell(&mut self) {
        if let Some(news) = self.agreement.take_news() {
            self.broadcast.announce(news);
        }
    }
}

pub struct ClusterWorld {
    seed: u64,
    drawn: u64,
    /// The time, ms.
    pub now: u64,
    rules: VotingRules,
    pub monitors: Vec<SimulatedMonitor>,
    /// `[from][to]`.
    streams: Vec<Vec<Option<Stream>>>,
    /// Whether packets get from one monitor to another: `[from][to]`.
    pub wires: Vec<Vec<bool>>,
    /// Whether each monitor reaches each host, by the network.
    paths: Vec<[bool; HOSTS]>,
    /// Whether each monitor's witnesses reach each host.
    witnesses: Vec<[bool; HOSTS]>,
    /// Whether each host is in the configuration of each monitor.
    pub configured: Vec<[bool; HOSTS]>,
    pub lives: [bool; HOSTS],
    pub history: SituationHistory,
}

impl ClusterWorld {
    pub fn new(seed: u64, monitors: u8, observers: u8) -> Self {
        let rules = VotingRules { monitors, observers, quorum: Quorum::Majority };
        let count = usize::from(monitors);
        let new = |own| SimulatedMonitor::new(own, rules, [true; HOSTS]);
        Self {
            seed,
            drawn: 0,
            now: 0,
            rules,
            monitors: (0..count).map(new).collect(),
            streams: (0..count).map(|_| (0..count).map(|_| None).collect()).collect(),
            wires: vec![vec![true; count]; count],
            paths: vec![[true; HOSTS]; count],
            witnesses: vec![[false; HOSTS]; count],
            configured: vec![[true; HOSTS]; count],
            lives: [true; HOSTS],
            history: SituationHistory::new(count),
        }
    }

    pub fn draw(&mut self, below: u64) -> u64 {
        self.drawn += 1;
        siphash24(&Key::default(), [self.seed, self.drawn, 0, 0, 0, 0, 0]) % below
    }

    /// Returns what a monitor holds of each host: where only others observe it, by their votes. `None`: it is not configured.
    pub fn verdicts(&self, monitor: usize) -> [Option<State>; HOSTS] {
        let simulated = &self.monitors[monitor];
        std::array::from_fn(|host| {
            let told = || {
                let now = Moment(self.now * MS);
                simulated.agreement.opinions_elsewhere(key(host), now).verdict(self.rules)
            };
            let is_configured = self.configured[monitor][host];
            simulated.verdicts[host].or_else(|| is_configured.then(told))
        })
    }

    pub fn runs(&self, monitor: usize) -> bool {
        self.monitors[monitor].paused_until <= self.now
    }

    /// Lets something happen, every few seconds.
    pub fn disturb(&mut self) {
        if self.draw(25) != 0 {
            return;
        }
        let count = self.monitors.len();
        let a = self.draw(count as u64) as usize;
        let b = self.draw(count as u64) as usize;
        let host = self.draw(HOSTS as u64) as usize;
        let what = match self.draw(15) {
            0 => {
                let pause = self.draw(10_000);
                self.restart(a, pause);
                format!("monitor {a} restarts")
            }
            1 => {
                self.monitors[a].paused_until = self.now + self.draw(10_000);
                format!("monitor {a} hangs")
            }
            2 => {
                self.wires[a][b] = a == b;
                format!("{a} no longer reaches {b}")
            }
            3 => {
                for other in (0..count).filter(|&other| other != a) {
                    self.wires[a][other] = false;
                    self.wires[other][a] = false;
                }
                format!("{a} is cut off")
            }
            4 => {
                self.paths[a] = [false; HOSTS];
                format!("{a} reaches no host")
            }
            5 => {
                self.paths[a][host] = !self.paths[a][host];
                format!("{a} reaches host {host}: {}", self.paths[a][host])
            }
            6..=8 => {
                self.lives[host] = !self.lives[host];
                format!("host {host} lives: {}", self.lives[host])
            }
            9 => {
                let is_configured = !self.configured[a][host];
                self.configured[a][host] = is_configured;
                self.plan(a);
                format!("{a} has host {host} in its configuration: {is_configured}")
            }
            10 | 11 => {
                self.witnesses[a][host] = !self.witnesses[a][host];
                let reach = self.witnesses[a][host];
                format!("witnesses of {a} reach host {host}: {reach}")
            }
            _ => {
                self.mend();
                "the network is whole, and all monitors have the same configuration".into()
            }
        };
        let _ = writeln!(self.history.text, "{:>6} ms  {what}", self.now);
    }

    /// Everyone reaches everyone, and all monitors have the same configuration.
    pub fn mend(&mut self) {
        let count = self.monitors.len();
        self.wires = vec![vec![true; count]; count];
        self.paths = vec![[true; HOSTS]; count];
        self.configured = vec![[true; HOSTS]; count];
        (0..count).for_each(|monitor| self.plan(monitor));
    }

    /// Restarts a monitor, which is back after so many ms.
    pub fn restart(&mut self, monitor: usize, pause: u64) {
        self.monitors[monitor] =
            SimulatedMonitor::new(monitor, self.rules, self.configured[monitor]);
        self.monitors[monitor].started = self.now;
        // At least one step, or nobody would notice.
        self.monitors[monitor].paused_until = self.now + 1 + pause;
        for other in 0..self.monitors.len() {
            if let Some(stream) = &mut self.streams[monitor][other] {
                stream.is_closed = true;
            }
            self.streams[other][monitor] = None;
            self.monitors[other].broadcast.disconnect(monitor);
        }
    }

    /// Begins to plan the next fleet of a monitor.
    fn plan(&mut self, monitor: usize) {
        let ready = self.now + self.draw(PLAN);
        let monitor = &mut self.monitors[monitor];
        let share = monitor.agreement.wanted_share().cloned();
        monitor.planned = Some((ready, share));
    }

    /// Follows which targets are this monitor's.
    fn share(&mut self, monitor: usize) {
        let all = (0..self.monitors.len()).collect();
        let configured = self.configured[monitor];
        let now = self.now;
        let simulated = &mut self.monitors[monitor];
        let has_changed = simulated.agreement.share_among(all, Moment(now * MS));
        if let Some((_, share)) = simulated.planned.take_if(|(ready, _)| *ready <= now) {
            simulated.set_fleet(share.as_ref(), configured, now);
            if share.as_ref() != simulated.agreement.wanted_share() {
                self.plan(monitor);
            }
            (0..HOSTS).for_each(|host| self.judge(monitor, host));
        } else if has_changed && simulated.planned.is_none() {
            self.plan(monitor);
        }
    }

    /// Has a monitor ping each host once an interval, and judge the ping in the same step.
    fn ping(&mut self, monitor: usize) {
        for host in 0..HOSTS {
            let phase = (monitor * HOSTS + host) as u64 * 3 * STEP;
            if !self.monitors[monitor].observes(host)
                || !(self.now + phase).is_multiple_of(INTERVAL)
            {
                continue;
            }
            // A missed ping was sent a timeout ago.
            let answers = self.lives[host] && self.paths[monitor][host];
            let outcome = if answers { Outcome::Good } else { Outcome::Missed };
            let simulated = &mut self.monitors[monitor];
            let before = (simulated.pings[host].state, simulated.alive[host]);
            let mut pings = simulated.pings[host].after(outcome, Policy::default());
            let is_witnessed = !answers && self.lives[host] && self.witnesses[monitor][host];
            if is_witnessed && pings.state == State::Dead {
                pings.state = State::Critical;
            }
            let state = pings.state;
            let is_alive = is_witnessed && state == State::Critical;
            simulated.pings[host] = pings;
            simulated.alive[host] = is_alive;
            if (state, is_alive) != before {
                let held = HeldState { state, is_alive };
                let recovery_time = Duration::from_millis(INTERVAL + TIMEOUT);
                simulated.agreement.hold_pinged(
                    host as u32,
                    held,
                    recovery_time,
                    Moment(self.now * MS),
                );
            }
            self.judge(monitor, host);
        }
    }

    fn judge(&mut self, monitor: usize, host: usize) {
        let simulated = &mut self.monitors[monitor];
        let Some(opinions) = simulated.agreement.opinions(host as u32, Moment(self.now * MS))
        else {
            return;
        };
        let verdict = Some(opinions.verdict(self.rules));
        let before = std::mem::replace(&mut simulated.verdicts[host], verdict);
        if verdict == Some(State::Dead) && before != verdict {
            self.check_death(monitor, host);
        }
    }

    pub fn step(&mut self) {
        self.look();
        for monitor in 0..self.monitors.len() {
            if self.runs(monitor) {
                self.share(monitor);
                self.ping(monitor);
                self.monitors[monitor].tell();
            }
            for other in (0..self.monitors.len()).filter(|&other| other != monitor) {
                self.carry(monitor, other);
            }
        }
        self.now += STEP;
    }

    /// Returns how many steps hosts were dead to monitors.
    #[cfg(test)]
    fn run(mut self) -> u64 {
        let mut deaths = 0;
        for _ in 0..STEPS {
            self.disturb();
            self.step();
            self.check();
            let verdicts = self.monitors.iter().flat_map(|monitor| monitor.verdicts);
            deaths += verdicts.filter(|&state| state == Some(State::Dead)).count() as u64;
        }
        deaths
    }
}

#[cfg(test)]
mod tests;
