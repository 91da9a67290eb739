//! Plays a plan: the kernel, the daemon and the fleet around a real prober.

use std::{
    collections::{HashMap, VecDeque},
    net::Ipv4Addr,
    num::NonZeroU16,
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Capacity, Class, Fleet, Group, Name, Target, UnknownServices};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_rows::{
    Observed,
    engine::{Arrival, BeatHandler, Engine, EngineError, EngineProgress},
    in_flight::Departure,
    outages::Interface,
    table::Table,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    beat_sequence::{BeatSequence, HostHealth},
    verdict::State,
};
use probe_common::{
    beat::Beat,
    index::{ClassIndex, HopIndex, InterfaceIndex, RowIndex, ServiceIndex, TargetIndex},
    maps::ProbePolicy,
    ports::Ports,
    siphash::Key,
    wire::HEALTH_UNKNOWN,
};

use super::plan::{Fate, Host, LinkState, Plan, SERVICES};
use crate::{
    DirectoryChange, Prober, ProberShare,
    tests::simulation::{
        clock::VirtualClock,
        scenario::{MILLISECOND, SECOND, usual_settings},
    },
};

/// The time between two turns.
pub const STEP: u64 = 250 * MILLISECOND;

const BEAT_INTERVAL: u64 = 5 * SECOND;

const ARP_LIFETIME: u64 = 6 * SECOND;

/// A lost ping has been judged after this time.
const JUDGED: u64 = 2 * SECOND;

const PORTS: Ports = Ports {
    first: [NonZeroU16::new(40_000), None],
    paths: 1,
    probers: 1,
    beats: NonZeroU16::new(4863),
};

pub struct Machine<'a> {
    pub plan: &'a Plan,
    prober: Prober,
    clock: VirtualClock,
    network: Network<'a>,
    fleet: Arc<Fleet>,
    /// The interface of each next hop. Hop 0 has none.
    hops: Vec<InterfaceIndex>,
    senders: Vec<BeatSequence>,
}

struct Network<'a> {
    plan: &'a Plan,
    observed: Arc<Observed>,
    now: u64,
    /// The services that eBPF knows.
    directory: HashMap<[u64; 2], RowIndex>,
    /// The heartbeats in the socket.
    waiting: Vec<(Beat, Arrival)>,
    /// Each ping that a lossy path has lost, with the host's count of missed pings before it.
    losses: VecDeque<(&'a Host, u64, u32)>,
}

fn address(host: &Host) -> Ipv4Addr {
    Ipv4Addr::new(198, 19, host.number as u8, 1)
}

fn fleet(plan: &Plan) -> Fleet {
    let mut settings = usual_settings(15);
    let mut second = settings.services[0].clone();
    second.name = "s1".into();
    settings.services = [settings.services[0].clone(), second].into();
    let class = |host: &Host| Class {
        pinged: host.is_pinged,
        retries: host.fate != Fate::Lossy,
        ..settings.clone()
    };
    let target = |host: &Host| Target {
        name: Name::Dns(format!("h{}", host.number).into()),
        address: Some((address(host), 4862).into()),
        class: ClassIndex(host.number as u16),
        ..Target::default()
    };
    Fleet {
        groups: [Group::named("g")].into_iter().collect(),
        classes: plan.hosts.iter().map(class).collect(),
        targets: plan.hosts.iter().map(|host| Some(target(host))).collect(),
        ..Fleet::default()
    }
}

impl<'a> Machine<'a> {
    pub fn new(plan: &'a Plan) -> Self {
        let targets = plan.hosts.len();
        let services = targets * SERVICES;
        let capacity = Capacity { targets, services };
        let table = Arc::new(Table::in_memory(capacity.rows()).unwrap());
        let observed = Arc::new(Observed::new(table, targets, 1));
        let mut prober = Prober::new(
            observed.clone(),
            Arc::new(MonitorMetrics::new()),
            PORTS,
            UnknownServices::default(),
            ProberShare { prober: 0, of: 1 },
            Moment(SECOND),
        );
        let mut current = Arc::default();
        for stage in heartprobe_fleet::plan(&Arc::default(), fleet(plan), &[], capacity).unwrap() {
            prober.set_fleet(stage.fleet.clone(), stage.changes);
            current = stage.fleet;
        }
        let sender = |number: usize| {
            let host = &plan.hosts[number / SERVICES];
            let service = number % SERVICES;
            let [name, service] = [format!("h{}", host.number), format!("s{service}")];
            BeatSequence::new(&name, &service, Duration::ZERO, host.wants_acks, 1)
        };
        Self {
            plan,
            prober,
            clock: VirtualClock::default(),
            network: Network {
                plan,
                observed,
                now: 0,
                directory: HashMap::new(),
                waiting: Vec::new(),
                losses: VecDeque::new(),
            },
            fleet: current,
            hops: vec![InterfaceIndex::default()],
            senders: (0..services).map(sender).collect(),
        }
    }

    /// Does all that is due at `now`.
    pub fn advance(&mut self, now: u64) {
        self.clock.reach(now);
        self.network.now = now;
        if now.is_multiple_of(SECOND) {
            self.report_links(now);
            self.route(now);
        }
        self.send_beats(now);
        self.prober.turn(&mut self.network, &self.clock).unwrap();
        self.prober.take_reports();
        for change in self.prober.take_directory_changes() {
            match change {
                DirectoryChange::Insert(name, row) => self.network.directory.insert(name, row),
                DirectoryChange::Remove(name) => self.network.directory.remove(&name),
            };
        }
    }

    fn report_links(&mut self, now: u64) {
        let interface = |index, name: &str| Interface {
            index: InterfaceIndex(index),
            name: name.into(),
            has_targets: true,
            parent: InterfaceIndex(index),
            works: true,
            carrier_changes: 0,
            has_xdp: false,
            is_lossy: false,
        };
        let mut interfaces = vec![interface(1, "lo")];
        for link in &self.plan.links {
            let (phase, number) = link.at(now);
            interfaces.extend(
                link.parent.map(|parent| Interface {
                    has_xdp: link.has_ebpf,
                    ..interface(parent, "parent")
                }),
            );
            if phase.state != LinkState::Removed {
                interfaces.push(Interface {
                    parent: InterfaceIndex(link.parent.unwrap_or(phase.index)),
                    works: phase.state == LinkState::Up,
                    carrier_changes: number as u32,
                    has_xdp: link.has_ebpf,
                    ..interface(phase.index, &link.name)
                });
            }
        }
        self.prober.set_interfaces(&interfaces, Moment(now));
    }

    /// Gives each target the next hop that the routes name.
    fn route(&mut self, now: u64) {
        let plan = self.plan;
        let observed = &self.network.observed;
        let works = |index: InterfaceIndex| {
            let mut phases = plan.links.iter().map(|link| link.at(now).0);
            phases.any(|phase| phase.index == index.0 && phase.state == LinkState::Up)
        };
        let failed = |&index: &InterfaceIndex| Some(index).filter(|&index| !works(index));
        let failed: Vec<_> = self.hops.iter().map(failed).collect();
        for host in &plan.hosts {
            let named = host.misrouted.unwrap_or(plan.paths(host, now).pings);
            let link = self.network.routed(named);
            let index = link.map_or(0, |link| plan.links[link].at(now).0.index);
            let known = self.hops.iter().position(|hop| hop.0 == index);
            let hop = known.unwrap_or_else(|| {
                self.hops.push(InterfaceIndex(index));
                self.hops.len() - 1
            });
            let target = TargetIndex(host.number);
            let hop = HopIndex(hop as u32);
            observed.set_hop(target, hop, &failed, Moment(now));
        }
        self.prober.set_links(Vec::new(), self.hops.clone().into());
    }

    fn send_beats(&mut self, now: u64) {
        for (number, sender) in self.senders.iter_mut().enumerate() {
            let host = &self.plan.hosts[number / SERVICES];
            let is_due = (now + number as u64 * 3 * STEP).is_multiple_of(BEAT_INTERVAL);
            if is_due && host.sends_beats(number % SERVICES, now) {
                let health = HostHealth { health: HEALTH_UNKNOWN, boot: 7 };
                let packet = sender.next(Moment(now), health).encode(&Key::default());
                let beat = Beat::verify(&packet, &[Key::default(); 2]).unwrap();
                self.network.deliver(host, beat);
            }
        }
    }

    pub fn opinion(&self, host: &Host) -> State {
        let states = &self.network.observed.target_states;
        states.opinion(TargetIndex(host.number)).state
    }

    fn services(&self, host: &Host) -> impl Iterator<Item = ServiceIndex> {
        let first = host.number * SERVICES as u32;
        let services = (first..).take(SERVICES).map(ServiceIndex);
        services.inspect(|&service| {
            assert_eq!(self.fleet.service(service).unwrap().target.0, host.number);
        })
    }

    pub fn service(&self, host: &Host, number: usize) -> State {
        let service = self.services(host).nth(number).unwrap();
        self.network.observed.sessions.state(service)
    }

    /// Returns the link that a page for this host would name.
    pub fn blamed_link(&self, host: &Host) -> Option<String> {
        let outages = &self.prober.context.outages;
        let target = TargetIndex(host.number);
        let observed = &self.network.observed;
        let link = observed.failed_link(outages, &self.hops, target, self.services(host));
        link.map(|link| link.name.to_string())
    }

    /// Returns the losses that have been judged by now, and whether each was counted.
    pub fn take_judged_losses(&mut self, now: u64) -> Vec<(&'a Host, u64, bool)> {
        let losses = &mut self.network.losses;
        let states = &self.network.observed.target_states;
        let judged = std::iter::from_fn(|| losses.pop_front_if(|loss| loss.1 + JUDGED <= now));
        let missed = |host: &Host| states.scheduled_missed(TargetIndex(host.number));
        judged.map(|(host, sent, before)| (host, sent, missed(host) > before)).collect()
    }
}

impl Network<'_> {
    /// Returns the link that takes the packets which are meant for this one.
    fn routed(&self, link: usize) -> Option<usize> {
        let has_routes = |&link: &usize| {
            let state = self.plan.state(link, self.now);
            !matches!(state, LinkState::Down | LinkState::Removed)
        };
        let default = self.plan.has_default_route.then_some(0);
        [link].into_iter().chain(default).find(has_routes)
    }

    /// Returns the index of a link, if it carries packets.
    fn carrier(&self, link: usize) -> Option<InterfaceIndex> {
        let (phase, _) = self.plan.links[link].at(self.now);
        phase.state.carries().then_some(InterfaceIndex(phase.index))
    }

    /// Returns the parent of a VLAN, if eBPF receives there.
    fn ebpf_parent(&self, link: usize) -> Option<InterfaceIndex> {
        let link = &self.plan.links[link];
        link.parent.filter(|_| link.has_ebpf).map(InterfaceIndex)
    }

    /// Brings a heartbeat to eBPF, or to the socket.
    fn deliver(&mut self, host: &Host, beat: Beat) {
        let link = self.plan.paths(host, self.now).beats;
        // Frames reach the parent of a failed VLAN until the router's ARP entry expires.
        let is_resolved = self.plan.state(link, self.now.saturating_sub(ARP_LIFETIME)).carries();
        let carrier = self.carrier(link);
        let parent = self.ebpf_parent(link);
        let receiver = parent.filter(|_| is_resolved || carrier.is_some());
        let table = &self.observed.table;
        if self.plan.links[link].has_ebpf
            && let Some(interface) = receiver.or(carrier)
            && let Some(&row) = self.directory.get(&beat.identity())
            && (!beat.is_for_daemon() || table.hosts()[row].ack_permit().is_some())
            && beat.apply(&table.rows()[row], self.now).is_ok()
        {
            return table.hosts()[row].set_interface(interface);
        }
        let Some(interface) = carrier else {
            return;
        };
        let arrival = Arrival {
            source: (address(host), 5000).into(),
            interface,
            at: Moment(self.now),
            key: None,
        };
        self.waiting.push((beat, arrival));
    }
}

impl Engine for Network<'_> {
    fn send(
        &mut self,
        table: &Table,
        _: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        for target in targets.drain(..) {
            let host = &self.plan.hosts[target.get()];
            let row = &table.rows()[target];
            let paths = self.plan.paths(host, self.now);
            let seq = row.open();
            let back = self.carrier(paths.pings).and(self.carrier(paths.replies));
            match back.filter(|_| host.is_alive(self.now)) {
                Some(_) if host.fate == Fate::Lossy && seq.is_multiple_of(3) => {
                    let missed = self.observed.target_states.scheduled_missed(target);
                    self.losses.push_back((host, self.now, missed));
                }
                Some(interface) => {
                    row.record(seq, 1_000, false, HEALTH_UNKNOWN, 7);
                    if !host.has_tcp_probe {
                        let parent = self.ebpf_parent(paths.replies);
                        table.hosts()[target].set_interface(parent.unwrap_or(interface));
                    }
                }
                None => {}
            }
            departures.push(Departure {
                target,
                seq,
                at: Moment(self.now),
                left: self.routed(paths.pings).is_some(),
            });
        }
        Ok(())
    }

    fn receive(
        &mut self,
        _: &Table,
        _: &[ProbePolicy],
        handler: &mut dyn BeatHandler,
    ) -> Result<EngineProgress, EngineError> {
        for (beat, arrival) in self.waiting.drain(..) {
            handler.receive(&beat, arrival);
        }
        Ok(EngineProgress {
            pongs_until: Moment(self.now),
            beats_until: Moment(self.now),
            overflows: Vec::new(),
            rejected: Vec::new(),
        })
    }
}
