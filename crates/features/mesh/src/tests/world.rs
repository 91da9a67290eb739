//! The simulated network, with the monitor's own verdicts and its tracker of incidents.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_incidents::{
    Domains, FleetView, HostCondition, Incident, IncidentKind, IncidentSettings, Measurement,
    MeshFindings, Role, Step, Symptom, Tracker, text::Locale,
};
use heartprobe_mesh_agent::{
    agent::{DuePing, MeshAgent, Route, Transport},
    wire,
    wire::{Body, Report},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::cause::Cause;
use probe_common::{index::TargetIndex, siphash::Key, wire::Message};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use super::{FIRST_ADDRESS, KEYS, Shape};
use crate::{Liveness, Mesh, MeshSettings, Tick, WatchedPath};

pub const SECOND: u64 = 1_000_000_000;

/// A packet on its way. `port` is the source port of the ping, or of the ping that a pong answers.
#[derive(Clone, Copy)]
pub struct Packet {
    pub from: u32,
    pub to: u32,
    pub port: usize,
    pub is_pong: bool,
}

/// Returns the probability that a packet is lost.
pub type Fault = Box<dyn Fn(Packet) -> f64>;

type Lie = fn(&mut Report);

pub struct World {
    pub shape: Shape,
    pub fleet: Arc<Fleet>,
    pub settings: IncidentSettings,
    pub mesh: Mesh,
    pub tracker: Tracker,
    /// `None`: an older agent, which only answers.
    pub agents: Vec<Option<MeshAgent>>,
    pub faults: Vec<Fault>,
    /// Returns the additional round-trip time between two hosts, ms.
    pub delay: Box<dyn Fn(u32, u32) -> u64>,
    /// Changes the reports of a host.
    pub liar: Option<(u32, Lie)>,
    /// Hosts that do nothing, and since when.
    pub dead: HashMap<u32, u64>,
    pub maintenance: Vec<u32>,
    /// Hosts of which the monitor's own pings lose so many thousandths.
    pub lossy: HashMap<u32, u32>,
    /// Seconds since the start.
    pub second: u64,
    /// All incidents so far, as they opened, with that second.
    pub opened: Vec<(u64, Arc<Incident>)>,
    pub random: SmallRng,
    start: u64,
    /// The pings of this second, by the racks of their receivers. Delivered one by one, their cache misses double the time of a run.
    arrivals: Vec<Vec<(u32, Message)>>,
}

#[derive(Default)]
pub struct Sent {
    pub now: Moment,
    pub pings: Vec<DuePing>,
    pub reports: Vec<Vec<u8>>,
}

impl Transport for Sent {
    fn ping(&mut self, ping: &DuePing) -> Option<Moment> {
        self.pings.push(*ping);
        Some(self.now)
    }

    fn report(&mut self, _: &Route, bytes: &[u8]) {
        self.reports.push(bytes.to_vec());
    }
}

pub fn address(host: u32) -> SocketAddr {
    (Ipv4Addr::from_bits(FIRST_ADDRESS + host), 4862).into()
}

fn host(address: SocketAddr) -> u32 {
    match address.ip() {
        IpAddr::V4(ip) => ip.to_bits() - FIRST_ADDRESS,
        IpAddr::V6(_) => unreachable!(),
    }
}

pub fn route() -> Route {
    Route { socket: 0, monitor: ([192, 0, 2, 1], 9).into(), local: None, key: KEYS[0] }
}

fn locale() -> Locale {
    Locale { zone: jiff::tz::TimeZone::UTC, url: String::new() }
}

impl World {
    pub fn new(shape: Shape, seed: u64) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut world = Self {
            shape,
            fleet: shape.fleet(),
            settings: IncidentSettings {
                topology: vec!["site".to_owned(), "rack".to_owned()],
                resolve_after: Duration::from_secs(30),
                ..IncidentSettings::default()
            },
            mesh: Mesh::new(MeshSettings::default(), KEYS, 0, Moment(0)),
            tracker: Tracker::new(locale(), None, [].into()),
            agents: (0..shape.hosts())
                .map(|_| Some(MeshAgent::new(Some(Key::from_bytes(random.random())))))
                .collect(),
            faults: Vec::new(),
            delay: Box::new(|_, _| 0),
            liar: None,
            dead: HashMap::new(),
            maintenance: Vec::new(),
            lossy: HashMap::new(),
            second: 100,
            opened: Vec::new(),
            arrivals: vec![Vec::new(); shape.racks() as usize],
            start: random.random_range(1_000_000..2_000_000),
            random,
        };
        world.restart_monitor();
        world
    }

    /// Returns a world in which all agents have been reporting for a while.
    pub fn warm(shape: Shape, seed: u64) -> Self {
        let mut world = Self::new(shape, seed);
        let seconds = world.random.random_range(60..70);
        world.run(seconds);
        world
    }

    pub fn restart_monitor(&mut self) {
        self.mesh = Mesh::new(
            MeshSettings::default(),
            KEYS,
            self.random.random(),
            Moment(self.second * SECOND),
        );
        self.mesh.set_fleet(self.fleet.clone(), &self.settings);
        self.tracker = Tracker::new(locale(), Some(self.tracker.save()), [].into());
    }

    pub fn kill(&mut self, hosts: impl IntoIterator<Item = u32>) {
        self.dead.extend(hosts.into_iter().map(|host| (host, self.second)));
    }

    /// Returns kind and scope of all incidents so far.
    pub fn history(&self) -> Vec<String> {
        let headlines = self.opened.iter().map(|(_, incident)| &incident.headline);
        let mut names: Vec<_> = headlines
            .map(|headline| format!("{} {}", headline.kind.name(), headline.scope))
            .collect();
        names.sort();
        names
    }

    pub fn run(&mut self, seconds: u64) {
        let mut sent = Sent::default();
        for _ in 0..seconds {
            self.second += 1;
            self.run_monitor();
            for host in 0..self.shape.hosts() {
                self.run_agent(host, &mut sent);
            }
            let now = Moment(self.second * SECOND);
            for (to, ping) in self.arrivals.iter_mut().flat_map(|rack| rack.drain(..)) {
                if let Some(peer) = &mut self.agents[to as usize] {
                    peer.hear_ping(&ping, now, now);
                }
            }
        }
    }

    fn run_monitor(&mut self) {
        let now = Moment(self.second * SECOND);
        let time = (self.start + self.second) * 1_000;
        let dead = self.dead.keys().filter_map(|&host| match self.condition(TargetIndex(host)) {
            HostCondition::Well => None,
            HostCondition::Silent => Some((TargetIndex(host), Liveness::Doubtful)),
            _ => Some((TargetIndex(host), Liveness::Down)),
        });
        let unwell: Vec<_> = dead
            .chain(self.maintenance.iter().map(|&host| (TargetIndex(host), Liveness::Maintenance)))
            .collect();
        let open = self.tracker.open();
        let watched =
            open.iter().filter_map(|open| WatchedPath::of(&open.headline, open.measurement, time));
        let watched: Vec<_> = watched.collect();
        self.mesh.tick(&Tick { now, time, unwell: &unwell, watched: &watched });
        // Over a whole period, as agents that start at random times.
        let most = self.shape.hosts().div_ceil(10) as usize;
        for (to, bytes) in self.mesh.invite(most) {
            self.tell_agent(host(to), &bytes, now);
        }
        let mut tracker =
            std::mem::replace(&mut self.tracker, Tracker::new(locale(), None, [].into()));
        let changes = tracker.step(&Step {
            view: self,
            settings: &self.settings,
            now,
            time,
            role: Role::Alone,
            peers: &[],
        });
        self.tracker = tracker;
        self.opened.extend(changes.opened.into_iter().map(|incident| (self.second, incident)));
    }

    fn tell_agent(&mut self, host: u32, bytes: &[u8], now: Moment) {
        let (header, body, _) = wire::decode(bytes, &KEYS).unwrap();
        let agent = self.agents[host as usize].as_mut().filter(|_| !self.dead.contains_key(&host));
        if let Some(answer) =
            agent.and_then(|agent| agent.hear((header, body), route(), now, |_| true))
        {
            self.tell_monitor(host, &answer, now);
        }
    }

    fn tell_monitor(&mut self, host: u32, bytes: &[u8], now: Moment) {
        let mut bytes = bytes.to_vec();
        if let Some((_, lie)) = self.liar.filter(|(liar, _)| *liar == host)
            && let Ok((header, Body::Report(mut report), key)) = wire::decode(&bytes, &KEYS)
        {
            lie(&mut report);
            bytes = wire::encode(&header, &Body::Report(report), &key);
        }
        if let (_, Some(answer)) = self.mesh.receive(&bytes, address(host), now) {
            self.tell_agent(host, &answer, now);
        }
    }

    fn passes(&mut self, packet: Packet) -> bool {
        let is_dead = !self.dead.is_empty() && self.dead.contains_key(&packet.to);
        let passes: f64 = self.faults.iter().map(|fault| 1.0 - fault(packet)).product();
        !is_dead && (passes >= 1.0 || self.random.random::<f64>() < passes)
    }

    fn run_agent(&mut self, from: u32, sent: &mut Sent) {
        let now = Moment(self.second * SECOND);
        let is_alive = self.dead.is_empty() || !self.dead.contains_key(&from);
        let Some(agent) = self.agents[from as usize]
            .as_mut()
            .filter(|agent| is_alive && agent.next_round().is_some())
        else {
            return;
        };
        sent.now = now;
        agent.round(now, &KEYS, sent);
        for due in sent.pings.drain(..) {
            let to = host(due.to);
            let port = due.port;
            let ping = wire::mark_ping(Message::ping(due.number, due.seq, from, 0), due.zone);
            if !self.passes(Packet { from, to, port, is_pong: false }) {
                continue;
            }
            self.arrivals[self.shape.rack(to) as usize].push((to, ping));
            let [one, other] = [from, to].map(|host| u64::from(self.shape.site(host)));
            let micros = 200 + 1_000 * (20 * one.abs_diff(other) + (self.delay)(from, to));
            if self.passes(Packet { from: to, to: from, port, is_pong: true })
                && let Some(agent) = &mut self.agents[from as usize]
            {
                agent.hear_pong(&ping.pong(0, 0, 0, 0), due.to, now + micros * 1_000);
            }
        }
        for report in sent.reports.drain(..) {
            self.tell_monitor(from, &report, now);
        }
    }
}

impl FleetView for World {
    fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    fn domains(&self) -> Arc<Domains> {
        Domains::new(&self.fleet, |_| None).into()
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        self.dead.keys().chain(self.lossy.keys()).map(|&host| TargetIndex(host)).collect()
    }

    /// The verdicts come as late as the default settings allow.
    fn condition(&self, host: TargetIndex) -> HostCondition {
        let symptom = |kind| HostCondition::Symptom(Symptom { kind, service: None, since: 0 });
        match self.dead.get(&host.0).map(|since| self.second - since) {
            Some(16..) => symptom(IncidentKind::Down),
            Some(11..) => HostCondition::Silent,
            _ if self.lossy.contains_key(&host.0) => symptom(IncidentKind::Loss),
            _ => HostCondition::Well,
        }
    }

    fn service_faults(&self, _: TargetIndex) -> Vec<heartprobe_incidents::ServiceFault> {
        Vec::new()
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn measure(&self, kind: IncidentKind, hosts: &[TargetIndex]) -> Option<Measurement> {
        let permille = *self.lossy.get(&hosts.first()?.0)?;
        (kind == IncidentKind::Loss).then_some(Measurement::Loss {
            permille,
            one_path_of: None,
            source_port: None,
        })
    }

    fn mesh(&self) -> Option<Arc<MeshFindings>> {
        Some(self.mesh.findings().into())
    }
}
