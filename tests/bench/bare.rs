//! The limit of any engine on this wire: one thread that sends finished pings and does nothing else, while the fleet answers them.

#[expect(dead_code, reason = "the daemon uses more of it")]
#[path = "../../crates/base/net/src/xdp_socket.rs"]
mod xdp_socket;

use std::{
    net::{Ipv4Addr, SocketAddr},
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::Daemon,
    frame::{Datagram, Wrapping},
    junk::PING_PORT,
    net::WIRE,
};
use probe_common::{
    index::InterfaceIndex,
    siphash::Key,
    wire::{Message, REFLECTOR_PORT},
};

use self::xdp_socket::{TX_RING, XdpSocket};
use crate::{
    cost,
    fleet::{Engine, Fleet},
};

/// How many different pings are sent in turn.
const TARGETS: u32 = 4096;

/// The monitor's schedule joins slots into a tick, up to these limits.
const SLOT: Duration = Duration::from_millis(1);
const TICK_PINGS: f64 = 32.0;
const TICK_SLOTS: f64 = 32.0;

/// The CPU time that a loop over an AF_XDP socket takes for a ping and its reply, s.
#[derive(Clone, Copy)]
pub struct BareCost {
    /// If it never sleeps.
    pub busy: f64,
    /// If it sends at the monitor's rate, and wakes up as often as the monitor's schedule.
    pub paced: f64,
}

/// Starts a monitor whose XDP program verifies the pongs, and drops them as stale.
fn receiver(fleet: &Fleet) -> Daemon<'_> {
    let idle = Fleet::config(1, Engine::Socket, Duration::from_mins(1), "groups");
    Daemon::run(&fleet.net.monitor, &format!("source_port: {PING_PORT}\n{idle}"))
}

/// Measures each loop for one `window`. `rate` is the monitor's pings a second.
pub fn cpu_per_ping(fleet: &Fleet, window: Duration, rate: f64) -> BareCost {
    let _receiver = receiver(fleet);
    let monitor = &fleet.net.monitor;
    let shown = monitor.ip(&format!("-oneline link show dev {WIRE}"));
    let index = shown.split(':').next().and_then(|index| index.parse().ok());
    let index = InterfaceIndex(index.expect("ip prints the index first"));
    let socket = monitor.enter(|| XdpSocket::open(index, 0));
    let mut socket = socket.expect("the queue is free");
    let frames = frames(fleet);
    let mut frames = frames.iter().cycle();
    let mut send_batch = |count: usize| {
        for frame in frames.by_ref().take(count) {
            socket.queue(|to| {
                to[..frame.len()].copy_from_slice(frame);
                frame.len()
            });
        }
        // An error leaves no frames in the ring of a veth that is up.
        socket.flush().map_or(0, |()| count)
    };
    let mut send = |count: usize| -> usize {
        let ring = TX_RING as usize;
        (0..count).step_by(ring).map(|done| send_batch(ring.min(count - done))).sum()
    };
    let busy = measure(window, || send(TARGETS as usize));
    let tick = SLOT * (TICK_PINGS / rate / SLOT.as_secs_f64()).clamp(1.0, TICK_SLOTS) as u32;
    let pings = (rate * tick.as_secs_f64()).ceil() as usize;
    let mut due = Instant::now();
    let paced = measure(window, || {
        due += tick;
        thread::sleep(due.saturating_duration_since(Instant::now()));
        send(pings)
    });
    BareCost { busy, paced }
}

fn frames(fleet: &Fleet) -> Vec<Vec<u8>> {
    let mut ping = Datagram {
        source_mac: fleet.net.monitor.mac(),
        destination_mac: fleet.net.fleet.mac(),
        source: ([198, 18, 0, 1], PING_PORT).into(),
        destination: SocketAddr::from((Ipv4Addr::new(10, 0, 0, 0), REFLECTOR_PORT)),
        traffic_class: 0,
        checksum: 0,
        payload: Message::ping(0, 1, 0, 1).encode(&Key::default()).to_bytes().into(),
    };
    let to_host = |host| {
        ping.destination.set_ip(Ipv4Addr::from_bits(10 << 24 | host).into());
        ping.frame(&Wrapping::default())
    };
    (0..TARGETS).map(to_host).collect()
}

fn measure(window: Duration, mut send: impl FnMut() -> usize) -> f64 {
    let used = || cost::cpu_time(std::process::id()).unwrap_or_default();
    let begin = Instant::now();
    let before = used();
    let mut sent = 0;
    while begin.elapsed() < window {
        sent += send();
    }
    (used() - before) / sent as f64
}
