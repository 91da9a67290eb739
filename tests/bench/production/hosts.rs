//! Answers for the fleet. The XDP program of `heartprobe simulate` plays the healthy, dead and lossy hosts. It leaves the slow
//! and the rebooting hosts to a socket.

use std::{
    collections::VecDeque,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    num::NonZeroU16,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use heartprobe_fleet::mix;
use heartprobe_kernel::simulate::SimulateKernel;
use heartprobe_net::udp::{Inbox, Outbox, Socket, SocketOptions};
use heartprobe_rig::agents::{AnswerRing, BEAT_INTERVAL, Delivery, Transmission, delivery};
use heartprobe_tests::net::{Net, WIRE};
use probe_common::{
    address::Address,
    maps::Reflector,
    simulation::{HostRole, Simulation, stride},
    wire::{HEALTH_UNKNOWN, Packet, REFLECTOR_PORT},
};

use super::inventory::{FIRST_ADDRESS, Inventory, SITE_ADDRESSES};
use crate::fleet::MOST;

/// The delay of a slow host, between the default `late_after` and timeout.
const DELAY: Duration = Duration::from_millis(400);

/// One host in a hundred reboots once in this period, which is two a second in a million hosts.
const REBOOT_PERIOD: Duration = Duration::from_secs(5_000);
const REBOOT: Duration = Duration::from_secs(40);

/// The pause between two reads of the socket.
const PAUSE: Duration = Duration::from_millis(10);

const BATCH: usize = 64;

/// The simulated hosts.
pub struct Hosts {
    kernel: SimulateKernel,
    simulation: Simulation,
    /// When the faults began.
    start: Instant,
}

fn reflector() -> Reflector {
    Reflector {
        health: HEALTH_UNKNOWN,
        port: NonZeroU16::new(REFLECTOR_PORT),
        ..Reflector::default()
    }
}

impl Hosts {
    /// Returns the answers to agents that the XDP program takes.
    pub fn answers(&self) -> AnswerRing {
        Box::new(self.kernel.answers().expect("it has the ring"))
    }

    /// Attaches the XDP program. All hosts answer at first.
    pub fn attach(net: &Net, inventory: Inventory) -> Self {
        let mut kernel = SimulateKernel::load().expect("the program loads");
        kernel.set_reflector(&reflector()).expect("it has the map");
        let attached = net.fleet.enter(|| kernel.attach(WIRE));
        attached.expect("a veth takes XDP programs");
        if inventory.hosts < MOST {
            // A small fleet gets no native XDP, and a veth then needs GRO to receive XDP's frames.
            net.monitor.run("ethtool", &["-K", WIRE, "gro", "on"]);
        }
        // As a NIC does by interrupt moderation.
        let _ = net.fleet.enter(|| heartprobe_rig::fleet::moderate(WIRE));
        let hosts = inventory.sites() * SITE_ADDRESSES;
        let simulation = Simulation {
            first: IpAddr::from(FIRST_ADDRESS).into(),
            hosts,
            faulty: [0; 5],
            loss_ppm: 100_000,
            stride: stride(1, hosts),
            ..Simulation::default()
        };
        kernel.set(&simulation).expect("it has the map");
        Self { kernel, simulation, start: Instant::now() }
    }

    /// Gives the usual fractions of hosts their faults, and answers for them during `measure`.
    pub fn with_faults<T: Send>(
        &mut self,
        net: &Net,
        measure: impl FnOnce(&mut Self) -> T + Send,
    ) -> T {
        // Dead, flapping, lossy, late, in an outage. Half of the late hosts are slow, and the others reboot.
        let permille = [23, 0, 10, 20, 0];
        self.simulation.faulty = permille.map(|permille| self.simulation.hosts / 1_000 * permille);
        self.kernel.set(&self.simulation).expect("it has the map");
        self.start = Instant::now();
        let start = self.start;
        let stop = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| answer_late_hosts(net, start, &stop));
            // A thread of its own, so that its panic ends the other one.
            let measured = scope.spawn(|| measure(self)).join();
            stop.store(true, Relaxed);
            measured.expect("the measurement ends")
        })
    }

    /// Returns the address of a healthy host that no list has.
    pub fn spare(&self, number: u32) -> Ipv4Addr {
        let mut healthy = Inventory::spares().filter(|&address| self.is_healthy(address.into()));
        healthy.nth(number as usize).expect("most hosts are healthy")
    }

    /// Silences the first site. The simulation then begins behind it, with a seed that keeps the role of every other host.
    pub fn kill_first_site(&mut self, net: &Net) {
        net.fleet.ip(&format!("route add blackhole {FIRST_ADDRESS}/15 table local"));
        let simulation = &mut self.simulation;
        let shift = u64::from(SITE_ADDRESSES) * u64::from(simulation.stride);
        simulation.first = simulation.address(SITE_ADDRESSES);
        simulation.seed = (simulation.seed + shift) % u64::from(simulation.hosts);
        self.kernel.set(simulation).expect("it has the map");
    }

    /// Returns what happens to heartbeats while the first `dead` services are dead.
    pub fn beat_faults(&self, dead: u32) -> impl Fn(Transmission) -> Delivery + use<> {
        let fleet = self.simulation;
        let start = self.start;
        move |beat| {
            let (Some(number), Some(host)) = (fleet.number(beat.host), beat.host.v4()) else {
                return Delivery::Stopped;
            };
            // A real agent sends at its start, so its heartbeat is not later than its first pong.
            let is_down =
                |at| (at..at + REBOOT.saturating_sub(BEAT_INTERVAL)).contains(&start.elapsed());
            let reboots = fleet.role(number) == HostRole::Late
                && reboot_time(host.into()).is_some_and(is_down);
            if beat.service < dead || reboots {
                Delivery::Stopped
            } else {
                delivery(&fleet, number, beat)
            }
        }
    }

    /// Returns whether the host with this address answers every ping at once.
    pub fn is_healthy(&self, address: IpAddr) -> bool {
        let number = self.simulation.number(Address::from(address));
        number.is_some_and(|number| self.simulation.role(number) == HostRole::Well)
    }
}

/// Returns when a late host reboots; `None` if it is slow instead.
fn reboot_time(host: Ipv4Addr) -> Option<Duration> {
    let lot = mix(host.to_bits().into());
    (lot >> 63 == 1).then(|| Duration::from_millis(lot % REBOOT_PERIOD.as_millis() as u64))
}

/// Answers for the slow and the rebooting hosts until `stop` is set.
fn answer_late_hosts(net: &Net, start: Instant, stop: &AtomicBool) {
    let options = SocketOptions {
        receive_buffer: 8 << 20,
        send_buffer: 8 << 20,
        local_address: true,
        rejections: false,
    };
    let any = SocketAddr::from(([0; 4], REFLECTOR_PORT));
    let socket = net.fleet.enter(|| Socket::bind(any, &options));
    let socket = socket.expect("the namespace is ours");
    let mut inbox: Inbox = Inbox::new(BATCH);
    let mut outbox: Outbox = Outbox::new();
    let mut delayed = VecDeque::new();
    while !stop.load(Relaxed) {
        thread::sleep(PAUSE);
        let mut due = Vec::new();
        while socket.receive(&mut inbox).is_ok_and(|count| count > 0) {
            for ping in inbox.datagrams() {
                let packet = Packet::from_bytes(ping.bytes).ok();
                let pong = packet.and_then(|packet| reflector().answer(&packet, 0, 0).ok());
                let (Some(IpAddr::V4(host)), Some(pong)) = (ping.local, pong) else {
                    continue;
                };
                let pong = (ping.source, ping.local, pong);
                match reboot_time(host) {
                    None => delayed.push_back((Instant::now() + DELAY, pong)),
                    Some(at) if (at..at + REBOOT).contains(&start.elapsed()) => {}
                    Some(_) => due.push(pong),
                }
            }
        }
        let now = Instant::now();
        while let Some((_, pong)) = delayed.pop_front_if(|(at, _)| *at <= now) {
            due.push(pong);
        }
        for batch in due.chunks(BATCH) {
            for (to, from, pong) in batch {
                outbox.push(*to, *from, pong.to_bytes());
            }
            socket.flush(&mut outbox);
        }
    }
}
