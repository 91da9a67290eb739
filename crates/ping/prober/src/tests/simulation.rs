//! A deterministic simulation: the prober with a fleet, its network and its box in virtual time, all of it drawn from one seed.
//!
//! | part | what it is |
//! | --- | --- |
//! | `scenario` | what happens: hosts, their settings, and what is done to whom at which time |
//! | `hosts`, `senders` | the truth about each host, and who beats for its services |
//! | `clock` | virtual time |
//! | `network` | the path to the hosts and back, and the monitor's kernel: an `Engine` |
//! | `oracle` | holds opinions against the truth |
//! | `shrink` | finds a shorter scenario that fails as well |

pub mod clock;
mod hosts;
mod network;
mod oracle;
pub mod scenario;
mod senders;
mod shrink;

use std::{collections::HashMap, fmt, rc::Rc, sync::Arc, time::Duration};

use heartprobe_fleet::{Capacity, Class, Fleet, Stage, UnknownServices, plan};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::network::Link;
use heartprobe_rows::{
    Observed,
    outages::{Interface, TRIAL},
    table::Table,
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::verdict::State;
use probe_common::index::{HopIndex, InterfaceIndex, TargetIndex};

pub use self::shrink::shrink;
use self::{
    clock::VirtualClock,
    hosts::SimulatedHost,
    network::{PORTS, SimulatedNetwork, index},
    oracle::{Oracle, host_of},
    scenario::{HostPlan, LINKS, MILLISECOND, SECOND, SETTLED, Scenario, Trouble},
    senders::{BeatSender, BeatSenders},
};
use crate::{Prober, ProberShare, Report};

/// A wait shorter than this is not ended by a message, as in the driver, ns.
const NAP: u64 = 5 * MILLISECOND;

/// How long the kernel and the daemon take to tell the prober that an interface has changed, ns.
const NOTICE: u64 = 2 * MILLISECOND;

/// The services that a host has at the most.
const SERVICES: usize = 2;

/// What a simulation came to.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    pub pings: u64,
    pub turns: u64,
    pub opinions: u64,
    /// How often a host was held dead.
    pub deaths: u64,
    /// For how long hosts were held dead that came back, and how often a service was, ns.
    pub dead_time: u64,
    pub service_deaths: u64,
    /// When a service was last found dead, ns.
    pub last_service_death: u64,
    /// For each host the time that passed, ns.
    pub host_time: u128,
}

impl Figures {
    pub fn add(&mut self, other: &Self) {
        self.pings += other.pings;
        self.turns += other.turns;
        self.opinions += other.opinions;
        self.deaths += other.deaths;
        self.dead_time += other.dead_time;
        self.service_deaths += other.service_deaths;
        self.last_service_death = self.last_service_death.max(other.last_service_death);
        self.host_time += other.host_time;
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.host_time / 3_600 / u128::from(SECOND);
        let Self { pings, turns, opinions, .. } = self;
        write!(f, "{hours} host-hours, {pings} pings, {turns} turns, {opinions} opinions")
    }
}

/// An opinion that is not true.
#[derive(Clone, Debug)]
pub struct FalseOpinion {
    /// When it was noticed, ns.
    pub at: u64,
    pub message: String,
}

impl fmt::Display for FalseOpinion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {:?}: {}", Duration::from_nanos(self.at), self.message)
    }
}

/// Runs a scenario to its end.
///
/// # Errors
/// With the first opinion that is not true.
pub fn run(scenario: &Scenario) -> Result<Figures, FalseOpinion> {
    let mut world = World::new(scenario);
    let result = world.run();
    result.map_err(|message| FalseOpinion { at: world.clock.now(), message })?;
    Ok(world.figures)
}

/// What happens at a moment of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// An event ends or begins, by its number.
    End(usize),
    Begin(usize),
    /// The prober is told of the interfaces.
    Notice,
}

struct World<'a> {
    scenario: &'a Scenario,
    clock: Rc<VirtualClock>,
    prober: Prober,
    network: SimulatedNetwork,
    senders: BeatSenders,
    oracle: Oracle<'a>,
    /// With their times (ns), the next one last.
    moments: Vec<(u64, Step)>,
    fleet: Arc<Fleet>,
    room: Capacity,
    /// When the prober turned last, ns.
    turned: u64,
    /// Since when each link awaits its first reply, ns.
    trials: [Option<u64>; LINKS],
    /// Since when targets are held dead, ns.
    dead: HashMap<TargetIndex, u64>,
    figures: Figures,
}

impl<'a> World<'a> {
    fn new(scenario: &'a Scenario) -> Self {
        let clock = Rc::new(VirtualClock::default());
        clock.reach(SECOND);
        let hosts = scenario.hosts.iter().map(|host| host.number + 1);
        let hosts = hosts.max().unwrap_or(0);
        // Few to spare, so that numbers are used again.
        let targets = hosts as usize + 2;
        let room = Capacity { targets, services: targets * SERVICES };
        let table = Arc::new(Table::in_memory(room.rows()).unwrap());
        let observed = Arc::new(Observed::new(table.clone(), targets, 1));
        let hosts = (0..hosts).map(|number| SimulatedHost::new(scenario.seed, number));
        let mut hosts: Vec<_> = hosts.collect();
        let oracle = Oracle::new(scenario, hosts.len());
        let senders = BeatSenders::new(scenario, &mut hosts);
        let metrics = Arc::new(MonitorMetrics::new());
        Self {
            scenario,
            prober: Prober::new(
                observed,
                metrics,
                PORTS,
                UnknownServices::default(),
                ProberShare { prober: 0, of: 1 },
                Moment(clock.now()),
            ),
            network: SimulatedNetwork::new(clock.clone(), table, targets as u32, hosts, scenario),
            clock,
            senders,
            oracle,
            moments: moments(scenario),
            fleet: Arc::default(),
            room,
            turned: SECOND,
            trials: [Some(SECOND); LINKS],
            dead: HashMap::new(),
            figures: Figures::default(),
        }
    }

    fn run(&mut self) -> Result<(), String> {
        self.reload()?;
        self.reconsider(|_| true)?;
        while self.clock.now() < self.scenario.end {
            let turned = self.prober.turn(&mut self.network, &*self.clock);
            turned.map_err(|error| error.to_string())?;
            self.figures.turns += 1;
            let changes = self.prober.take_directory_changes();
            self.network.tell_kernel(changes);
            self.hide_behind_untried_links()?;
            self.judge()?;
            self.wait()?;
        }
        let now = self.clock.now();
        for host in &self.scenario.hosts {
            self.oracle.check(host.number, now)?;
        }
        self.figures.pings = self.network.pings;
        self.figures.host_time = u128::from(now) * self.scenario.hosts.len() as u128;
        Ok(())
    }

    /// Holds what the last turn has told against the truth.
    fn judge(&mut self) -> Result<(), String> {
        let now = self.clock.now();
        let times = [std::mem::replace(&mut self.turned, now), now];
        for report in self.prober.take_reports() {
            match report {
                Report::Fleet(fleet) => self.oracle.follow(fleet),
                Report::Alive { .. } | Report::Beat { .. } | Report::Note { .. } => {}
                Report::Opinion { target, service, state, .. } => {
                    self.figures.opinions += 1;
                    let is_death = service.is_none() && state == State::Dead;
                    self.figures.deaths += u64::from(is_death);
                    if service.is_some() && state == State::Dead {
                        self.figures.service_deaths += 1;
                        self.figures.last_service_death = now;
                    }
                    if is_death {
                        self.dead.insert(target, now);
                    } else if service.is_none() {
                        self.figures.dead_time +=
                            self.dead.remove(&target).map_or(0, |since| now - since);
                    }
                    let network = &self.network;
                    let senders = &self.senders;
                    self.oracle.judge(target, service, state, network, senders, times)?;
                }
            }
        }
        Ok(())
    }

    /// Lets time pass until the prober has to turn again, as its driver does.
    fn wait(&mut self) -> Result<(), String> {
        let now = self.clock.now();
        let next = self.prober.next_turn(Moment(now)).0.max(now);
        let is_nap = next - now < NAP;
        let has_mail = self.network.deliver();
        let mut end = if has_mail && !is_nap { now } else { next };
        loop {
            let moment = self.moments.last().map_or(u64::MAX, |&(at, _)| at);
            let beat = self.senders.next().unwrap_or(u64::MAX);
            let arrival = self.network.next_arrival().unwrap_or(u64::MAX);
            let at = moment.min(beat).min(arrival);
            if at > end {
                break;
            }
            self.clock.reach(at);
            let wakes = if at == moment {
                self.network.deliver();
                match self.moments.pop() {
                    Some((_, step)) => self.happen(step)?,
                    None => false,
                }
            } else if at == beat {
                self.senders.beat(self.scenario, &mut self.network);
                false
            } else {
                self.network.deliver() && !is_nap
            };
            if wakes {
                end = end.min(self.clock.now());
            }
        }
        self.clock.reach(end);
        Ok(())
    }

    /// Something begins or ends. Tells whether that is a command to the prober, for which it wakes.
    fn happen(&mut self, step: Step) -> Result<bool, String> {
        let now = self.clock.now();
        let (number, begins) = match step {
            Step::Begin(number) => (number, true),
            Step::End(number) => (number, false),
            Step::Notice => {
                self.tell_interfaces();
                return Ok(true);
            }
        };
        let event = self.scenario.events[number];
        if let Some(host) = event.cause.host() {
            self.network.hosts[host as usize].change(event.cause, begins, now);
            let is_way = matches!(event.cause, Trouble::Off(_) | Trouble::Cut(_));
            for behind in self.behind(|switch| is_way && switch == host) {
                self.network.hosts[behind as usize].change(Trouble::Cut(behind), begins, now);
            }
        }
        match event.cause {
            Trouble::Off(host) => self.restart(host, None),
            Trouble::ServiceOff(host, service) => {
                for sender in self.senders.of_mut(host, Some(service)) {
                    sender.off = if begins { sender.off + 1 } else { sender.off - 1 };
                }
                self.restart(host, Some(service));
            }
            Trouble::ServiceFails(host, service) => {
                let senders = self.senders.of_mut(host, Some(service));
                senders.for_each(|sender| sender.fail(begins));
            }
            Trouble::ServiceRestarts(host, service, announced) => {
                let senders = self.senders.of_mut(host, Some(service));
                senders.for_each(|sender| sender.restart_service(announced, begins));
            }
            Trouble::Replay(host, service) => {
                let senders = self.senders.of_mut(host, Some(service));
                senders.for_each(|sender| sender.record(begins));
            }
            Trouble::Absent(host) | Trouble::Moved(host) => {
                self.senders.forget_records(host);
                self.forget_restarts(host);
            }
            Trouble::Retuned(group) => {
                let was_pinged = self.scenario.class_at(group, now - 1).pinged;
                let hosts = self.scenario.hosts.iter().filter(|host| host.group == group);
                for host in hosts {
                    let simulated = &mut self.network.hosts[host.number as usize];
                    simulated.forget(now);
                    if !was_pinged {
                        simulated.forget_pings();
                    }
                    self.senders.forget_records(host.number);
                    self.forget_restarts(host.number);
                }
                self.senders.ask(now);
                self.reconsider(|host| self.scenario.group_of(host) == group)?;
                self.hide_behind(|switch| self.scenario.group_of(switch) == group, now)?;
            }
            Trouble::Stall(looks) if begins => {
                let length = event.until - event.from;
                self.clock.stall(looks, length);
                // It begins with one of the next turns.
                self.hide(event.cause, now + length + SECOND)?;
            }
            Trouble::Suspended(length) if begins => {
                self.clock.suspend(length);
                self.hide(event.cause, now + SECOND)?;
            }
            Trouble::LinkDown { link, .. } if !begins => self.trials[link] = Some(now + NOTICE),
            Trouble::LinkDown { link, .. } => {
                self.hide(event.cause, event.until + SETTLED)?;
                for (number, host) in (0..).zip(&mut self.network.hosts) {
                    let [from, until] = host.cut_off;
                    if SimulatedNetwork::links(number)[1] == link {
                        let from = if now <= until { from } else { now };
                        host.cut_off = [from, until.max(event.until)];
                    }
                }
            }
            Trouble::Flood(_) if begins => self.hide(event.cause, event.until + SECOND)?,
            _ => {}
        }
        if let Some(host) = event.cause.host() {
            self.reconsider(|number| number == host)?;
            self.hide_behind(|switch| switch == host, event.until)?;
        }
        self.hide_unheard()?;
        if event.cause.is_configuration() {
            self.reload()?;
        }
        Ok(event.cause.is_configuration())
    }

    /// Something is new about these hosts.
    fn reconsider(&mut self, of: impl Fn(u32) -> bool) -> Result<(), String> {
        let now = self.clock.now();
        let network = &self.network;
        let senders = &self.senders;
        let hosts = self.scenario.hosts.iter().map(|host| host.number);
        for host in hosts.filter(|&host| of(host)) {
            self.oracle.reconsider(host, network, senders, now)?;
        }
        Ok(())
    }

    /// Notes that the monitor may not hear some hosts from now on until then (ns).
    fn hide(&mut self, cause: Trouble, until: u64) -> Result<(), String> {
        let now = self.clock.now();
        for host in &self.scenario.hosts {
            if SimulatedNetwork::hides(self.scenario.xdp, cause, host.number) {
                self.oracle.check(host.number, now)?;
                self.network.hosts[host.number as usize].hide(now, until);
            }
        }
        let hides = |host| SimulatedNetwork::hides(self.scenario.xdp, cause, host);
        self.reconsider(hides)?;
        self.hide_behind(hides, until)
    }

    /// A link is back when a ping is answered by it, and after [`TRIAL`] at the latest.
    fn hide_behind_untried_links(&mut self) -> Result<(), String> {
        let now = self.clock.now();
        for link in 0..LINKS {
            let Some(began) = self.trials[link] else { continue };
            let has_answered = |(number, host): (u32, &SimulatedHost)| {
                SimulatedNetwork::links(number).contains(&link) && host.answered > began
            };
            if (0..).zip(&self.network.hosts).any(has_answered) || now > began + nanos(TRIAL) {
                self.trials[link] = None;
            }
            self.hide(Trouble::LinkDown { link, fails: true }, now + SETTLED)?;
        }
        Ok(())
    }

    /// Returns the hosts behind these switches.
    fn behind(&self, is_meant: impl Fn(u32) -> bool) -> Vec<u32> {
        let hosts = self.scenario.hosts.iter().map(|host| host.number);
        let hosts = hosts.filter(|&host| self.scenario.switch_of(host).is_some_and(&is_meant));
        hosts.collect()
    }

    /// Something is new about these switches: the monitor may not judge what is behind them until then (ns), nor until it has to
    /// be right about them.
    fn hide_behind(&mut self, is_meant: impl Fn(u32) -> bool, until: u64) -> Result<(), String> {
        let now = self.clock.now();
        for host in self.behind(is_meant) {
            self.oracle.check(host, now)?;
            let until = until.max(self.oracle.knows_switch_by(host));
            self.network.hosts[host as usize].hide(now, until);
            self.reconsider(|number| number == host)?;
        }
        Ok(())
    }

    /// Until a host is heard, its services may beat by any interface, also by one that is down.
    fn hide_unheard(&mut self) -> Result<(), String> {
        let now = self.clock.now();
        let Some(until) = self.scenario.link_down_until(now) else {
            return Ok(());
        };
        let scenario = self.scenario;
        for &HostPlan { number, .. } in &scenario.hosts {
            let host = &self.network.hosts[number as usize];
            let is_unheard =
                |sender: &BeatSender| self.network.heard(sender.identity()).came <= host.forgotten;
            if host.answered == 0
                && host.hidden_until < until
                && self.senders.of(number).any(is_unheard)
            {
                self.network.hosts[number as usize].hide(now, until);
                self.reconsider(|host| host == number)?;
            }
        }
        Ok(())
    }

    /// The monitor may know services of a host as if they were new.
    fn forget_restarts(&mut self, host: u32) {
        for sender in self.senders.of(host) {
            self.network.forget_restart(sender.identity());
        }
    }

    /// Services of a host begin again.
    fn restart(&mut self, host: u32, service: Option<usize>) {
        let draws = &mut self.network.hosts[host as usize].draws;
        let senders = self.senders.of_mut(host, service);
        senders.for_each(|sender| sender.restart(draws.next()));
    }

    fn tell_interfaces(&mut self) {
        let now = self.clock.now();
        let interfaces = self.network.interfaces(now);
        let link = |interface: &Interface| Link {
            master: None,
            is_tap: false,
            is_bridge: false,
            index: interface.index,
            name: String::new(),
            works: interface.works,
            carrier_changes: interface.carrier_changes,
            loopback: false,
            is_veth: false,
            filters_vlans: false,
            ethernet: None,
            vlan: None,
            lower: None,
            mtu: 1500,
        };
        let links = interfaces.iter().map(link).collect();
        let hops = [InterfaceIndex::default()].into_iter().chain((0..interfaces.len()).map(index));
        self.prober.set_links(links, hops.collect());
        self.prober.set_interfaces(&interfaces, Moment(now));
    }

    /// Has the prober probe whom the scenario has configured now, as the daemon does.
    fn reload(&mut self) -> Result<(), String> {
        let desired = self.scenario.fleet(self.clock.now());
        let stages = plan(&self.fleet, desired, &[], self.room);
        for Stage { fleet, changes } in stages.map_err(|refusal| refusal.to_string())? {
            self.network.classes = fleet.classes.iter().map(Class::probe_policy).collect();
            for (number, target) in fleet.iter() {
                let [link, _] = SimulatedNetwork::links(host_of(target).unwrap_or(0));
                self.network.row(number).set_hop(HopIndex(1 + link as u32));
            }
            self.prober.set_fleet(fleet.clone(), changes);
            self.fleet = fleet;
        }
        Ok(())
    }
}

/// Returns when something begins or ends, ns, the first one last.
fn moments(scenario: &Scenario) -> Vec<(u64, Step)> {
    let mut moments = vec![(SECOND, Step::Notice)];
    let events = scenario.events.iter().enumerate();
    for (number, event) in events.filter(|(_, event)| event.from < event.until) {
        moments.push((event.from, Step::Begin(number)));
        moments.push((event.until, Step::End(number)));
        if let Trouble::LinkDown { .. } = event.cause {
            let told = [event.from, event.until].map(|at| (at + NOTICE, Step::Notice));
            moments.extend(told);
        }
    }
    moments.sort_unstable_by(|a, b| b.cmp(a));
    moments
}
