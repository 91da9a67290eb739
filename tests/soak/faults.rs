//! What is done to the monitor, one after the other.
//!
//! The faults pause, starve, kill and upgrade the monitor. They take down and rename its interface,
//! detach XDP, and change the gateway, the configuration, the key and DNS. They fill the disk,
//! flood the ports and kill an agent. None steps the clock, because namespaces share it.
//!
//! To add a fault, write a function that returns when it is over, and add it to `FAULTS`. It is
//! `disturbing` if verdicts may come later for it; a death of a host that answers is never excused.

use std::{
    fs::{self, File},
    io::Write as _,
    net::UdpSocket,
    thread::sleep,
    time::{Duration, Instant},
};

use heartprobe_tests::{bpf::take_xdp_off, net::WIRE};
use probe_common::{
    siphash::Key,
    wire::{BEAT_PORT, Message},
};
use rand::{RngExt as _, rngs::SmallRng};
use rustix::process::Signal;

use crate::{
    monitor::{LINK_SETTLES, Monitor},
    targets::AGENTS,
    truth::EVERYBODY,
};

/// Something that goes wrong, or that an operator does.
#[derive(Clone, Copy)]
pub struct Fault {
    /// What happens, for the table.
    pub name: &'static str,
    /// Whether verdicts may come later for it.
    pub disturbs: bool,
    /// Does it; returns when it is over.
    pub inject: fn(&mut Monitor<'_>, &mut SmallRng),
}

/// All of them.
pub const FAULTS: [Fault; 16] = [
    calm("reload", |monitor, _| monitor.reload()),
    calm("targets come and go", churn),
    calm("names move to other hosts", |monitor, _| {
        monitor.move_names();
    }),
    calm("another gateway", gateway),
    calm("key replaced", |monitor, _| monitor.change_key()),
    calm("flood of junk", flood),
    calm("disk full", fill_disk),
    calm("XDP program detached", |monitor, _| {
        take_xdp_off(monitor.daemon().id());
    }),
    calm("agent killed", |monitor, rng| {
        let time = Duration::from_millis(rng.random_range(500..8_000));
        monitor.kill_agent(rng.random_range(0..AGENTS), time);
    }),
    disturbing("monitor paused", pause),
    disturbing("monitor without CPU", starve),
    disturbing("interface down", |monitor, rng| {
        take_link_down(monitor, rng, true);
    }),
    disturbing("no carrier", |monitor, rng| {
        take_link_down(monitor, rng, false);
    }),
    disturbing("interface renamed", rename),
    disturbing("monitor killed", |monitor, _| {
        restart(monitor, Signal::KILL);
    }),
    disturbing("monitor upgraded", |monitor, _| {
        restart(monitor, Signal::TERM);
    }),
];

const fn calm(name: &'static str, inject: fn(&mut Monitor<'_>, &mut SmallRng)) -> Fault {
    Fault { name, disturbs: false, inject }
}

const fn disturbing(name: &'static str, inject: fn(&mut Monitor<'_>, &mut SmallRng)) -> Fault {
    Fault { disturbs: true, ..calm(name, inject) }
}

/// Rewrites the file of targets several times, quickly.
fn churn(monitor: &mut Monitor<'_>, rng: &mut SmallRng) {
    for _ in 0..5 {
        monitor.relist(|_| rng.random_bool(0.7));
        sleep(Duration::from_millis(rng.random_range(10..1_000)));
    }
}

fn gateway(monitor: &mut Monitor<'_>, _: &mut SmallRng) {
    let [one, other] = ["198.18.0.2", "198.18.0.3"];
    let fleet = &monitor.net.fleet;
    fleet.ip(&format!("addr replace {other}/24 dev {WIRE}"));
    let next = if monitor.gateway() == one { other } else { one };
    monitor.route(next);
}

/// Sends random bytes, and messages signed with a wrong key, to the ports for pongs and beats.
fn flood(monitor: &mut Monitor<'_>, rng: &mut SmallRng) {
    let socket = || UdpSocket::bind("198.18.0.2:0");
    let socket = monitor.net.fleet.enter(socket).expect("a free port");
    let until = Instant::now() + Duration::from_secs(3);
    while Instant::now() < until {
        for port in [40_000 + rng.random_range(0..32), BEAT_PORT] {
            let number = rng.random::<u32>();
            let message = Message::ping(number, number, number, 0);
            let mut junk = message.encode(&Key::from_bytes([0xaa; 16])).to_bytes();
            if rng.random_bool(0.5) {
                junk[rng.random_range(0..8)] ^= 0xff;
            }
            for _ in 0..50 {
                // What finds no room is lost, as it may be.
                let _ = socket.send_to(&junk, ("198.18.0.1", port));
            }
        }
        sleep(Duration::from_millis(1));
    }
}

fn fill_disk(monitor: &mut Monitor<'_>, _: &mut SmallRng) {
    let path = monitor.disk.join("full");
    let mut file = File::create(&path).expect("the disk has room");
    while file.write_all(&[0; 4096]).is_ok() {}
    sleep(Duration::from_secs(4));
    fs::remove_file(path).expect("it is ours");
}

fn pause(monitor: &mut Monitor<'_>, rng: &mut SmallRng) {
    monitor.truth.disturb(EVERYBODY, Duration::ZERO, || {
        monitor.daemon().signal(Signal::STOP);
        sleep(Duration::from_millis(rng.random_range(300..8_000)));
        monitor.daemon().signal(Signal::CONT);
    });
}

/// Lets it run for a fifth of the time, as on a machine whose host is busy with others.
fn starve(monitor: &mut Monitor<'_>, _: &mut SmallRng) {
    monitor.truth.disturb(EVERYBODY, Duration::ZERO, || {
        for _ in 0..50 {
            for (signal, millis) in [(Signal::STOP, 80), (Signal::CONT, 20)] {
                monitor.daemon().signal(signal);
                sleep(Duration::from_millis(millis));
            }
        }
    });
}

/// Takes the monitor's end of the wire down, or the other one.
fn take_link_down(monitor: &mut Monitor<'_>, rng: &mut SmallRng, is_own: bool) {
    let time = Duration::from_millis(rng.random_range(50..4_000));
    let (side, link) =
        if is_own { (&monitor.net.monitor, monitor.wire) } else { (&monitor.net.fleet, WIRE) };
    monitor.truth.disturb(EVERYBODY, LINK_SETTLES, || {
        side.ip(&format!("link set {link} down"));
        sleep(time);
        side.ip(&format!("link set {link} up"));
        monitor.restore_route();
    });
}

fn rename(monitor: &mut Monitor<'_>, _: &mut SmallRng) {
    let old = monitor.wire;
    monitor.wire = if old == WIRE { "uplink" } else { WIRE };
    let net = monitor.net;
    let new = monitor.wire;
    monitor.truth.disturb(EVERYBODY, LINK_SETTLES, || {
        for change in [
            format!("link set {old} down"),
            format!("link set {old} name {new}"),
            format!("link set {new} up"),
        ] {
            net.monitor.ip(&change);
        }
        monitor.restore_route();
    });
}

fn restart(monitor: &mut Monitor<'_>, signal: Signal) {
    let truth = monitor.truth;
    truth.disturb(EVERYBODY, Duration::ZERO, || monitor.restart(signal));
}
