//! A network with limits: a policer, a stateful firewall, and the kernel's
//! neighbour table.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    net::IpAddr,
    rc::Rc,
    sync::Arc,
};

use heartprobe_fleet::{Class, Fleet, Name, Target, UnknownServices, difference, mix};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_rows::{
    Observed,
    engine::{BeatHandler, Engine, EngineError, EngineProgress},
    in_flight::Departure,
    table::Table,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::{
    index::TargetIndex,
    maps::ProbePolicy,
    ports::{PORTS, Ports},
    wire::HEALTH_UNKNOWN,
};

use crate::{
    Prober, ProberShare, Report,
    tests::simulation::{clock::VirtualClock, scenario::SECOND},
};

pub fn address(host: u32) -> IpAddr {
    [198, 18, (host >> 8) as u8, host as u8].into()
}

/// What a run has cost. The rates are those of its worst second.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    pub pings: u32,
    pub requests: u32,
    pub neighbours: usize,
    pub flows: usize,
    pub false_deaths: u32,
    pub criticals: u32,
}

/// The loss in percent for a host and the number of a source port.
pub type PortLoss = fn(u32, u16) -> u64;

/// Random loss that is drawn once for each slice of time.
#[derive(Clone, Copy)]
pub struct Bursts {
    pub seed: u64,
    pub millis: u64,
    /// Whether all hosts lose their pings together.
    pub are_shared: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RawFrames {
    Unused,
    Working,
    Broken,
}

pub struct Network {
    pub is_alive: fn(u32) -> bool,
    /// The hosts that random loss, the NAT and the policer affect.
    pub is_remote: fn(u32) -> bool,
    pub loss_percent: u64,
    pub bursts: Option<Bursts>,
    /// For each host, a bit for each source port that reaches nothing.
    pub dead_ports: Vec<u32>,
    /// Replaces the prober's choice with the rule of 0.6.0: the next port after each miss.
    pub never_returns: bool,
    pub port_loss_percent: PortLoss,
    pub raw_frames: RawFrames,
    pub pings_by_socket: u32,
    pub remote_pings: u32,
    /// Whether the kernel refuses to send, by the number of the attempt.
    pub refuses: fn(u64) -> bool,
    attempts: u64,
    ports: Ports,
    /// The round-trip time (ns) to record for a ping that leaves in this second; `None` loses it.
    pub rtt: fn(u64) -> Option<u32>,
    /// How long replies are under way, ns.
    pub delay: u64,
    /// Each with its arrival, sequence number and round-trip time.
    replies: VecDeque<(Moment, TargetIndex, u32, u32)>,
    /// Pings per second.
    pub policer: Option<f64>,
    pub policer_burst: f64,
    tokens: f64,
    refilled: u64,
    is_on_link: bool,
    /// Until when each entry is busy.
    neighbours: HashMap<u32, u64>,
    flows: HashMap<(u32, u16), u64>,
    stale_flows: HashSet<(u32, u16)>,
    /// By second.
    pings: HashMap<u64, u32>,
    requests: HashMap<u64, u32>,
    clock: Rc<VirtualClock>,
    pub observed: Arc<Observed>,
}

impl Network {
    fn answers(&mut self, host: u32, port: u16, now: u64) -> bool {
        *self.pings.entry(now / SECOND).or_default() += 1;
        self.flows.insert((host, port), now + 120 * SECOND);
        let is_alive = (self.is_alive)(host);
        if self.is_on_link {
            let busy = self.neighbours.entry(host).or_default();
            if is_alive {
                *busy = now + 45 * SECOND;
                self.learn(host);
            } else if *busy <= now {
                *busy = now + 3 * SECOND;
                for later in 0..3 {
                    *self.requests.entry(now / SECOND + later).or_default() += 1;
                }
            }
        }
        if !(self.is_remote)(host) {
            return is_alive;
        }
        self.remote_pings += 1;
        if self.stale_flows.contains(&(host, port))
            || self.dead_ports[host as usize] >> port & 1 == 1
        {
            return false;
        }
        if let Some(rate) = self.policer {
            self.tokens =
                (self.tokens + rate * (now - self.refilled) as f64 / 1e9).min(self.policer_burst);
            self.refilled = now;
            if self.tokens < 1.0 {
                return false;
            }
            self.tokens -= 1.0;
        }
        let loss_percent = self.loss_percent + (self.port_loss_percent)(host, port);
        let draw = self.bursts.map_or(mix(now) ^ u64::from(host), |bursts| {
            let burst_seed =
                mix(bursts.seed << 32 | u64::from(if bursts.are_shared { 0 } else { host }));
            burst_seed ^ mix((now / 1_000_000 + burst_seed % bursts.millis) / bursts.millis)
        });
        is_alive && mix(draw) % 100 >= loss_percent
    }

    /// Gives the NAT a new address. Its sessions pass nothing until they have been idle for 120 s.
    pub fn renumber_nat(&mut self) {
        self.stale_flows = self.flows.keys().copied().collect();
    }

    fn transmit(
        &mut self,
        table: &Table,
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
        is_dropped: bool,
    ) {
        let at = Moment(self.clock.now());
        for target in targets.drain(..) {
            let row = &table.rows()[target];
            let seq = row.open();
            self.attempts += 1;
            let left = !(self.refuses)(self.attempts);
            let port = if self.never_returns {
                self.observed.target_states.scheduled_missed(target) as u16 % PORTS
            } else {
                self.ports.index(row.round(), seq)
            };
            if left
                && !is_dropped
                && self.answers(target.0, port, at.0)
                && let Some(rtt) = (self.rtt)(at.0 / SECOND)
            {
                self.replies.push_back((at + self.delay, target, seq, rtt));
                self.deliver(at);
            }
            departures.push(Departure { target, seq, at, left });
        }
    }

    fn deliver(&mut self, now: Moment) {
        while let Some((_, target, seq, rtt)) = self.replies.pop_front_if(|reply| reply.0 <= now) {
            self.observed.table.rows()[target].record(seq, rtt, false, HEALTH_UNKNOWN, 0);
        }
    }

    /// Lets the kernel learn a host's Ethernet address.
    pub fn learn(&self, host: u32) {
        let mut neighbours = self.observed.neighbours.lock();
        neighbours.set_resolved(address(host), false, Moment(self.clock.now()));
    }
}

impl Engine for Network {
    fn send(
        &mut self,
        table: &Table,
        _: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        self.transmit(table, targets, departures, self.raw_frames == RawFrames::Broken);
        Ok(())
    }

    fn sends_raw_frames(&self) -> bool {
        self.raw_frames != RawFrames::Unused
    }

    fn send_by_socket(
        &mut self,
        table: &Table,
        _: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        self.pings_by_socket += targets.len() as u32;
        self.transmit(table, targets, departures, false);
        Ok(())
    }

    fn receive(
        &mut self,
        _: &Table,
        _: &[ProbePolicy],
        _: &mut dyn BeatHandler,
    ) -> Result<EngineProgress, EngineError> {
        let now = Moment(self.clock.now());
        self.deliver(now);
        Ok(EngineProgress {
            pongs_until: now,
            beats_until: now,
            overflows: Vec::new(),
            rejected: Vec::new(),
        })
    }
}

/// A prober on such a network.
pub struct Site {
    pub network: Network,
    prober: Prober,
    hosts: u32,
}

impl Site {
    /// Creates live hosts behind a router.
    pub fn new(hosts: u32, class: Class) -> Self {
        Self::with_paths(hosts, class, 1)
    }

    /// The same with this many `source_ports`.
    pub fn with_paths(hosts: u32, class: Class, paths: u8) -> Self {
        let ports = Ports { paths, ..Ports::default() };
        let target = |host: u32| Target {
            name: Name::Given(host.to_string().into()),
            address: Some((address(host), 4862).into()),
            ..Target::default()
        };
        let mut fleet = Fleet::of_group("g", (0..hosts).map(target).map(Some).collect());
        fleet.classes[0] = class;
        let fleet = fleet.succeed(&Fleet::default(), &[]);
        let table = Arc::new(Table::in_memory(hosts).unwrap());
        let observed = Arc::new(Observed::new(table, hosts as usize, paths));
        let mut prober = Prober::new(
            observed.clone(),
            Arc::new(MonitorMetrics::new()),
            ports,
            UnknownServices::default(),
            ProberShare { prober: 0, of: 1 },
            Moment(0),
        );
        let steps = difference(&Fleet::default(), &fleet);
        prober.set_fleet(Arc::new(fleet), steps);
        let network = Network {
            is_alive: |_| true,
            loss_percent: 0,
            port_loss_percent: |_, _| 0,
            is_remote: |_| true,
            bursts: None,
            dead_ports: vec![0; hosts as usize],
            never_returns: false,
            raw_frames: RawFrames::Unused,
            pings_by_socket: 0,
            remote_pings: 0,
            policer_burst: 50.0,
            stale_flows: HashSet::new(),
            refuses: |_| false,
            attempts: 0,
            ports,
            rtt: |_| Some(1_000),
            delay: 0,
            replies: VecDeque::new(),
            policer: None,
            tokens: 0.0,
            refilled: 0,
            is_on_link: false,
            neighbours: HashMap::new(),
            flows: HashMap::new(),
            pings: HashMap::new(),
            requests: HashMap::new(),
            clock: Rc::default(),
            observed,
        };
        Self { network, prober, hosts }
    }

    /// Moves the hosts to the monitor's link, with the default limit of the neighbour table.
    pub fn on_link(mut self, is_alive: fn(u32) -> bool) -> Self {
        self.network.is_on_link = true;
        self.network.is_alive = is_alive;
        let neighbours = &self.network.observed.neighbours;
        neighbours.lock().set_limit(false, 1_024);
        for host in 0..self.hosts {
            neighbours.lock().add(address(host), Moment(0));
        }
        self
    }

    pub fn run(&mut self, seconds: u64) -> Cost {
        let network = &mut self.network;
        let mut cost = Cost::default();
        let clock = network.clock.clone();
        for second in (clock.now() / SECOND..).take(seconds as usize) {
            while clock.now() < (second + 1) * SECOND {
                self.prober.turn(network, &*clock).unwrap();
                clock.reach(self.prober.next_turn(Moment(clock.now())).0);
            }
            for report in self.prober.take_reports() {
                cost.criticals +=
                    u32::from(matches!(report, Report::Opinion { state: State::Critical, .. }));
                if let Report::Opinion { target, state: State::Dead, .. } = report {
                    cost.false_deaths += u32::from((network.is_alive)(target.0));
                }
            }
            network.neighbours.retain(|_, until| *until > clock.now());
            network.flows.retain(|_, until| *until > clock.now());
            network.stale_flows.retain(|flow| network.flows.contains_key(flow));
            cost.neighbours = cost.neighbours.max(network.neighbours.len());
            cost.flows = cost.flows.max(network.flows.len());
            cost.pings = cost.pings.max(network.pings.remove(&second).unwrap_or(0));
            cost.requests = cost.requests.max(network.requests.remove(&second).unwrap_or(0));
        }
        cost
    }

    /// Returns the loss of all hosts so far, as the history and as Prometheus count it.
    pub fn losses(&self) -> [f64; 2] {
        let states = &self.network.observed.target_states;
        let sum = |count: &dyn Fn(TargetIndex) -> u32| {
            f64::from((0..self.hosts).map(TargetIndex).map(count).sum::<u32>())
        };
        let [answered, lost] = [0, 1].map(|at| sum(&|host| states.tally(host)[at].into()));
        [
            lost / (answered + lost),
            sum(&|host| states.scheduled_missed(host)) / sum(&|host| states.scheduled(host)),
        ]
    }

    /// Runs, and also returns the fraction of the remote hosts' scheduled pings that was missed.
    pub fn run_with_loss(&mut self, seconds: u64) -> (Cost, f64) {
        let observed = self.network.observed.clone();
        let is_remote = self.network.is_remote;
        let hosts = self.hosts;
        let counts = || {
            let states = &observed.target_states;
            let remote = (0..hosts).filter(|&host| is_remote(host)).map(TargetIndex);
            remote.fold((0, 0), |(missed, all), host| {
                (missed + states.scheduled_missed(host), all + states.scheduled(host))
            })
        };
        let before = counts();
        let cost = self.run(seconds);
        let after = counts();
        (cost, f64::from(after.0 - before.0) / f64::from(after.1 - before.1))
    }

    /// Returns `heartprobe_pings_missed_total`.
    pub fn pings_missed(&self) -> u64 {
        self.prober.context.metrics.pings.missed.get()
    }

    pub fn count(&self, state: State) -> usize {
        let states = &self.network.observed.target_states;
        (0..self.hosts).filter(|&host| states.opinion(TargetIndex(host)).state == state).count()
    }
}
