//! The network between the monitor and its fleet, with the monitor's own kernel: an [`Engine`] in virtual time.

mod witnesses;

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashMap, VecDeque},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    num::NonZeroU16,
    rc::Rc,
    sync::Arc,
};

use heartprobe_os::clock::Clock as _;
use heartprobe_rows::{
    engine::{Arrival, BeatHandler, Engine, EngineError, EngineProgress, WitnessReport},
    in_flight::Departure,
    outages::{Interface, Port},
    table::Table,
};
use heartprobe_time::Moment;
use probe_common::{
    beat::{Beat, BeatFate},
    index::{InterfaceIndex, RowIndex, TargetIndex},
    maps::{ProbeKind, ProbePolicy, Settings},
    pong::Pong,
    ports::Ports,
    row::Row,
    siphash::Key,
    wire::{Kind, Message},
    witness::WitnessRequest,
};

use self::witnesses::SimulatedReports;
use super::{
    clock::VirtualClock,
    hosts::{SentPing, SimulatedHost, TrueOutcome},
    scenario::{
        BEATS, Incident, LINKS, LONGEST_STALL, SECOND, Scenario, Trouble, address, host_at,
        is_named,
    },
};
use crate::DirectoryChange;

/// The first of the ports that pings leave from.
const FIRST_PORT: u16 = 40_000;

/// The monitor's ports.
pub const PORTS: Ports = Ports {
    first: [NonZeroU16::new(FIRST_PORT), None],
    paths: 1,
    probers: 1,
    beats: NonZeroU16::new(4863),
};

/// An interface that is up again loses pings for so long, while the kernel resolves its neighbours, ns.
const RESOLVING: u64 = 3 * SECOND / 2;

/// Added to the time since boot of the monitor gives what the clocks of hosts show, ns.
const EPOCH: u64 = 1_700_000_000 * SECOND;

/// A message on its way to the monitor.
#[derive(Clone, Copy, Debug)]
struct Incoming {
    /// When it was first sent, when it has come through the box, and when the interface took its time, ns.
    sent: u64,
    at: u64,
    received: u64,
    link: usize,
    source: Ipv4Addr,
    message: Message,
}

impl PartialEq for Incoming {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}
impl Eq for Incoming {}
impl PartialOrd for Incoming {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Incoming {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.at.cmp(&other.at)
    }
}

/// A time in which messages get lost on the monitor's box.
#[derive(Clone, Copy, Debug)]
struct SimulatedOutage {
    from: u64,
    until: u64,
    cause: Trouble,
}

/// The newest beat of a service that has come.
#[derive(Clone, Copy, Default)]
pub struct DeliveredBeat {
    /// When it was sent, ns.
    sent: u64,
    /// When the last one came that shows that the service lives, ns, and the epoch of its sender. Anybody can announce a restart.
    pub came: u64,
    epoch: u32,
    /// Whether it reported a failure, and when the last one came that did, ns; 0: none has.
    pub has_failed: bool,
    pub failed: u64,
    /// Whether it announced a restart, and until when that must excuse silence, ns; 0: it need not.
    pub announces: bool,
    pub quiet_until: u64,
}

pub struct SimulatedNetwork {
    pub clock: Rc<VirtualClock>,
    pub hosts: Vec<SimulatedHost>,
    /// The kernel's directory of services, and its classes.
    pub directory: HashMap<[u64; 2], RowIndex>,
    pub classes: Vec<ProbePolicy>,
    pub pings: u64,
    table: Arc<Table>,
    settings: Settings,
    xdp: [bool; LINKS],
    reads: usize,
    outages: Vec<SimulatedOutage>,
    floods: Vec<(Incident, Port)>,
    /// When the first of them begins that is not over, ns.
    next_outage: u64,
    /// Pongs that XDP takes in, so that nobody wakes for them; and all others.
    quiet: BinaryHeap<Reverse<Incoming>>,
    others: BinaryHeap<Reverse<Incoming>>,
    /// What waits in the sockets.
    waiting: VecDeque<Incoming>,
    /// Until when floods have been told, ns.
    read_until: u64,
    /// By the identity of each service.
    beats: HashMap<[u64; 2], DeliveredBeat>,
    testimonies: Vec<SimulatedReports>,
}

impl SimulatedNetwork {
    pub fn new(
        clock: Rc<VirtualClock>,
        table: Arc<Table>,
        rows: u32,
        hosts: Vec<SimulatedHost>,
        scenario: &Scenario,
    ) -> Self {
        let events = &scenario.events;
        let outages = events.iter().filter_map(|event| {
            let until = match event.cause {
                Trouble::LinkDown { .. } => event.until + RESOLVING,
                Trouble::Flood(_) => event.until,
                Trouble::Suspended(_) => event.from,
                _ => return None,
            };
            Some(SimulatedOutage { from: event.from, until, cause: event.cause })
        });
        let outages: Vec<_> = outages.collect();
        let floods = events.iter().filter_map(|&event| match event.cause {
            Trouble::Flood(port) if event.from < event.until => Some((event, port_of(port))),
            _ => None,
        });
        Self {
            clock,
            hosts,
            directory: HashMap::new(),
            classes: Vec::new(),
            pings: 0,
            table,
            settings: Settings { epoch: 7, rows, ports: PORTS, keys: [Key::default(); 2] },
            xdp: scenario.xdp,
            reads: scenario.reads,
            next_outage: 0,
            outages,
            floods: floods.collect(),
            quiet: BinaryHeap::new(),
            others: BinaryHeap::new(),
            waiting: VecDeque::new(),
            read_until: 0,
            beats: HashMap::new(),
            testimonies: Vec::new(),
        }
    }

    /// Returns the interfaces as the kernel tells them at `now` (ns).
    pub fn interfaces(&self, now: u64) -> [Interface; LINKS] {
        std::array::from_fn(|link| {
            let downs = self.outages.iter().filter(
                |outage| matches!(outage.cause, Trouble::LinkDown { link: of, .. } if of == link),
            );
            let downs = downs.map(|outage| [outage.from, outage.until - RESOLVING]);
            let changes = downs.clone().flatten().filter(|&at| at <= now).count();
            Interface {
                index: index(link),
                parent: index(link),
                works: downs.clone().all(|[from, until]| now < from || now >= until),
                carrier_changes: changes as u32,
                has_xdp: self.xdp[link],
                is_lossy: false,
                name: link.to_string().into(),
                has_targets: true,
            }
        })
    }

    /// Returns the interface that a host's pings leave by, and the one that its messages come by.
    pub fn links(host: u32) -> [usize; 2] {
        let link = host as usize % LINKS;
        let is_asymmetric = host % 5 == 4;
        [link, (link + usize::from(is_asymmetric)) % LINKS]
    }

    /// Returns whether what a host sends may be hidden from the monitor by this.
    pub fn hides(xdp: [bool; LINKS], cause: Trouble, host: u32) -> bool {
        let links = Self::links(host);
        match cause {
            Trouble::LinkDown { link, .. } => links.contains(&link),
            // First beats come up to the socket also where XDP takes in those that follow.
            Trouble::Flood(port) => port == BEATS || !xdp[links[1]],
            _ => true,
        }
    }

    /// Returns whether a message is lost on the box that leaves it, or would, at `sent` and comes back at `received` (ns), to
    /// this port.
    fn is_lost_here(
        &mut self,
        [out, back]: [usize; 2],
        port: u16,
        sent: u64,
        received: u64,
    ) -> bool {
        if received < self.next_outage {
            return false;
        }
        let is_socket = !self.xdp[back];
        let mut outages = self.outages.iter();
        let is_lost = outages.any(|outage| {
            let is_over = |at: u64| (outage.from..outage.until).contains(&at);
            match outage.cause {
                Trouble::LinkDown { link, .. } => {
                    link == out && is_over(sent) || link == back && is_over(received)
                }
                Trouble::Flood(flooded) => flooded == port && is_socket && is_over(received),
                _ => (sent..received).contains(&outage.from),
            }
        });
        // Beats were sent also while the monitor stood still.
        let since = self.clock.now().saturating_sub(LONGEST_STALL);
        let open = self.outages.iter().filter(|outage| outage.until > since);
        self.next_outage = open.map(|outage| outage.from).min().unwrap_or(u64::MAX);
        is_lost
    }

    /// Sends a ping and decides what becomes of it. Tells whether it left.
    fn ping(
        &mut self,
        target: TargetIndex,
        seq: u32,
        round: u8,
        class: ProbePolicy,
        address: Ipv4Addr,
    ) -> bool {
        self.pings += 1;
        let now = self.clock.now();
        let number = host_at(address);
        let links = Self::links(number);
        let refuses = |outage: &SimulatedOutage| {
            let Trouble::LinkDown { link, fails } = outage.cause else {
                return false;
            };
            link == links[0] && fails && (outage.from..outage.until - RESOLVING).contains(&now)
        };
        if now >= self.next_outage && self.outages.iter().any(refuses) {
            return false;
        }
        let host = &mut self.hosts[number as usize];
        let trip = host.round_trip().filter(|_| host.blocked == 0 && host.admits(now));
        let received = now + trip.unwrap_or(0);
        let outcome = match trip.filter(|&trip| trip <= class.timeout_ns.into()) {
            Some(trip) if trip > class.late_after_ns.into() => TrueOutcome::Late,
            Some(_) if host.load > 0 && class.probe == ProbeKind::Heartprobe => TrueOutcome::Loaded,
            Some(_) => TrueOutcome::Good,
            None if now < host.hidden_until => TrueOutcome::Any,
            None => TrueOutcome::Lost,
        };
        let health = host.health();
        let boot = host.boot;
        let is_twice = host.twice > 0;
        let port = PORTS.index(round, seq);
        let is_lost_here = self.is_lost_here(links, port, now, received);
        let host = &mut self.hosts[number as usize];
        host.has_missed |= is_lost_here || matches!(outcome, TrueOutcome::Lost | TrueOutcome::Any);
        if is_lost_here {
            // By which interface a host answers is not known before it has.
            if host.answered == 0 && links[0] != links[1] {
                host.note(SentPing {
                    at: now,
                    end: now + u64::from(class.timeout_ns),
                    outcome: TrueOutcome::Any,
                });
            }
            return true;
        }
        host.note(SentPing { at: now, end: now + u64::from(class.timeout_ns), outcome });
        if trip.is_some() {
            if !matches!(outcome, TrueOutcome::Lost | TrueOutcome::Any) {
                host.answered = now;
            }
            let time = self.clock.boot_time().0 + EPOCH;
            let ping = Message::ping(target.0, seq, self.settings.epoch, now);
            let message = match class.probe {
                ProbeKind::Icmp => ping,
                ProbeKind::Heartprobe | ProbeKind::Stamp => ping.pong(health, boot, time, time),
            };
            self.bring((message, now), address, links[1], received);
            if is_twice {
                self.bring((message, now), address, links[1], received + SECOND / 10);
            }
        }
        true
    }

    /// Sends a beat of a service at `now` (ns), which was first sent at `sent`. Returns whether it reaches the monitor.
    pub fn beat(
        &mut self,
        number: u32,
        address: Ipv4Addr,
        (message, sent): (Message, u64),
        now: u64,
    ) -> bool {
        let [_, back] = Self::links(number);
        let host = &mut self.hosts[number as usize];
        let is_twice = host.twice > 0;
        let Some(trip) = host.round_trip() else {
            return false;
        };
        // Messages of this monitor have no part in it: only its way back counts.
        if self.is_lost_here([back, back], BEATS, now, now + trip) {
            return false;
        }
        for again in 0..=u64::from(is_twice) {
            self.bring((message, sent), address, back, now + trip + again * SECOND / 10);
        }
        true
    }

    /// A message, sent at `sent`, comes to the monitor's interface at `received` (ns).
    fn bring(
        &mut self,
        (message, sent): (Message, u64),
        source: Ipv4Addr,
        link: usize,
        received: u64,
    ) {
        let is_pong = message.kind != Kind::Beat;
        let is_quiet = is_pong && self.xdp[link];
        let incoming = Incoming {
            sent,
            // What comes up to a socket has a way through the box.
            at: received + if is_quiet { 0 } else { received % 4_000_000 },
            received,
            link,
            source,
            message,
        };
        let queue = if is_quiet { &mut self.quiet } else { &mut self.others };
        queue.push(Reverse(incoming));
    }

    pub fn row(&self, target: TargetIndex) -> &Row {
        &self.table.rows()[target]
    }

    /// Returns the newest beat of a service.
    pub fn heard(&self, identity: [u64; 2]) -> DeliveredBeat {
        self.beats.get(&identity).copied().unwrap_or_default()
    }

    /// The monitor may no longer know that a restart of this service was announced.
    pub fn forget_restart(&mut self, identity: [u64; 2]) {
        if let Some(beat) = self.beats.get_mut(&identity) {
            beat.quiet_until = 0;
        }
    }

    /// Returns when the next message comes that the monitor may wake for, ns.
    pub fn next_arrival(&self) -> Option<u64> {
        self.others.peek().map(|Reverse(incoming)| incoming.at)
    }

    /// Takes in what has come by now. Tells whether something waits in a socket.
    pub fn deliver(&mut self) -> bool {
        let now = self.clock.now();
        let is_here = |next: &Reverse<Incoming>| next.0.at <= now;
        while self.quiet.peek().is_some_and(is_here)
            && let Some(Reverse(incoming)) = self.quiet.pop()
        {
            let classes = std::mem::take(&mut self.classes);
            self.land(&incoming, &classes);
            self.classes = classes;
        }
        while self.others.peek().is_some_and(is_here)
            && let Some(Reverse(incoming)) = self.others.pop()
        {
            let message = &incoming.message;
            if message.kind == Kind::Beat && self.is_known(incoming.source) {
                let newest = self.beats.entry([message.received, message.sent]).or_default();
                if incoming.sent > newest.sent {
                    let has_failed = message.reports_failure();
                    let is_others = message.announces_restart()
                        && newest.epoch != 0
                        && newest.epoch != message.epoch;
                    let (came, epoch) = if is_others {
                        (newest.came, newest.epoch)
                    } else {
                        (incoming.received, message.epoch)
                    };
                    *newest = DeliveredBeat {
                        sent: incoming.sent,
                        came,
                        epoch,
                        has_failed,
                        announces: message.announces_restart(),
                        quiet_until: if message.announces_restart() {
                            incoming.received + u64::from(message.target) * 1_000_000
                        } else {
                            0
                        },
                        failed: if has_failed { incoming.received } else { newest.failed },
                    };
                }
            }
            if !(self.xdp[incoming.link] && self.take_beat(&incoming)) {
                self.waiting.push_back(incoming);
            }
        }
        !self.waiting.is_empty()
    }

    /// Returns whether the monitor knows whose beats come from this address: that of a host without a name must be its present
    /// one.
    fn is_known(&self, source: Ipv4Addr) -> bool {
        let number = host_at(source);
        let has_moved = self.hosts[number as usize].moved > 0;
        is_named(number) || source == address(number, has_moved)
    }

    /// A pong, as XDP and the sockets judge it.
    fn land(&self, incoming: &Incoming, classes: &[ProbePolicy]) {
        let packet = incoming.message.encode(&self.settings.keys[0]);
        let probe = match incoming.message.kind {
            // An echo reply.
            Kind::Ping => ProbeKind::Icmp,
            _ => ProbeKind::Heartprobe,
        };
        let Ok(pong) = Pong::verify(&packet, probe, &self.settings) else {
            return;
        };
        let row = &self.table.rows()[pong.target()];
        let Some(class) = classes.get(row.class().get()) else {
            return;
        };
        let source = (IpAddr::from(incoming.source).into(), 4862);
        let (_, rtt) = pong.apply(row, class, source, incoming.received);
        if let Some(rtt) = rtt {
            self.table.hosts()[pong.target()].set_interface(index(incoming.link));
            if let Some(exchange) = pong.exchange(row, rtt) {
                self.table.clocks()[pong.target()].set(exchange);
            }
        }
    }

    /// Judges a beat as XDP does. Returns whether it goes no further.
    fn take_beat(&mut self, incoming: &Incoming) -> bool {
        let Some(beat) = self.verify(incoming) else {
            return false;
        };
        let Some(&row) = self.directory.get(&beat.identity()) else {
            return false;
        };
        let check = &self.table.hosts()[row];
        let row = &self.table.rows()[row];
        let fate = (!beat.is_for_daemon()).then(|| beat.apply(row, incoming.received).ok());
        if fate == Some(Some(BeatFate::Ok)) {
            check.set_interface(index(incoming.link));
        }
        fate.flatten().is_some()
    }

    fn verify(&self, incoming: &Incoming) -> Option<Beat> {
        let packet = incoming.message.encode(&self.settings.keys[0]);
        Beat::verify(&packet, &self.settings.keys).ok()
    }

    pub fn tell_kernel(&mut self, changes: Vec<DirectoryChange>) {
        for change in changes {
            match change {
                DirectoryChange::Insert(identity, row) => self.directory.insert(identity, row),
                DirectoryChange::Remove(identity) => self.directory.remove(&identity),
            };
        }
    }
}

impl Engine for SimulatedNetwork {
    fn send(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        let at = Moment(self.clock.now());
        targets.retain(|&target| {
            let row = &table.rows()[target];
            let address = row.address().and_then(|(ip, _)| ip.v4());
            let Some(address) = address.map(Ipv4Addr::from) else {
                return true;
            };
            let seq = row.open();
            let class = classes[row.class()];
            let left = self.ping(target, seq, row.round(), class, address);
            departures.push(Departure { target, seq, at, left });
            false
        });
        Ok(())
    }

    fn receive(
        &mut self,
        _: &Table,
        classes: &[ProbePolicy],
        handler: &mut dyn BeatHandler,
    ) -> Result<EngineProgress, EngineError> {
        self.deliver();
        let now = self.clock.now();
        let mut until = now;
        for read in 0..self.waiting.len() {
            if read == self.reads {
                break;
            }
            let Some(incoming) = self.waiting.pop_front() else {
                break;
            };
            if !self.waiting.is_empty() && read + 1 == self.reads {
                until = incoming.received;
            }
            if incoming.message.kind != Kind::Beat {
                self.land(&incoming, classes);
            } else if let Some(beat) = self.verify(&incoming) {
                let arrival = Arrival {
                    source: (incoming.source, 5000).into(),
                    interface: index(incoming.link),
                    at: Moment(incoming.received),
                    key: None,
                };
                handler.receive(&beat, arrival);
            }
        }
        let since = std::mem::replace(&mut self.read_until, now);
        let floods = self.floods.iter();
        let floods = floods.filter(|(flood, _)| flood.from <= now && flood.until > since);
        Ok(EngineProgress {
            pongs_until: Moment(until),
            beats_until: Moment(until),
            overflows: floods.map(|&(_, port)| port).collect(),
            rejected: Vec::new(),
        })
    }

    fn ask_witnesses(&mut self, requests: &[(SocketAddr, WitnessRequest)]) -> Vec<WitnessReport> {
        for &(to, request) in requests {
            self.ask(to, request);
        }
        self.take_reports()
    }
}

/// Returns the port that [`Trouble::Flood`] names.
fn port_of(port: u16) -> Port {
    let number =
        if port == BEATS { PORTS.beats.map_or(0, NonZeroU16::get) } else { FIRST_PORT + port };
    Port { is_ipv6: false, number }
}

/// Returns the index of an interface.
pub fn index(link: usize) -> InterfaceIndex {
    InterfaceIndex(link as u32 + 2)
}
