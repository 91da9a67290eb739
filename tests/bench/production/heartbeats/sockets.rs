//! Heartbeats without eBPF: a monitor that sends no pings, beside a bare loop that only receives,
//! verifies and answers by `recvmmsg` and `sendmmsg`. Both get the same heartbeats.

use std::{
    net::{IpAddr, SocketAddr},
    thread,
    time::Duration,
};

use heartprobe_net::udp::{Inbox, Outbox, Socket, SocketOptions};
use heartprobe_rig::{
    agents::{Agents, BEAT_INTERVAL},
    fleet::moderate,
};
use heartprobe_tests::{daemon::Daemon, net::WIRE};
use heartprobe_verdicts::session::USUAL_TIMEOUT;
use probe_common::{
    beat::Beat,
    siphash::Key,
    wire::{BEAT_PORT, Packet},
};

use super::start_agents;
use crate::{
    Plan,
    aims::{Aims, at_most, none},
    cost::cpu_time,
    fleet::{self, Fleet, MOST},
    progress,
    table::{digits, time},
};

/// They send 50,000 heartbeats a second, which sockets can carry on two cores.
const MAX_HOSTS: u32 = 250_000;

const BATCH: usize = 64;

/// The bare loop's pause when its socket is empty. It lets the batches fill.
const PAUSE: Duration = Duration::from_millis(1);

/// Measures both, and prints the aims.
pub fn run(plan: &Plan) {
    let hosts = plan.largest(MOST).min(MAX_HOSTS);
    progress("heartbeats without eBPF", hosts);
    let fleet = Fleet::without_reflector();
    let net = &fleet.net;
    let _ = net.fleet.enter(|| moderate(WIRE));
    let addresses: Vec<_> = fleet::addresses(hosts).map(IpAddr::V4).collect();
    let socket = net.monitor.enter(open);
    let agents = start_agents(net, Box::new(|| None), &addresses, 1);
    let bare = thread::scope(|scope| {
        let used = || cpu_time(std::process::id()).unwrap_or(f64::NAN) - Agents::cpu_time();
        let agents = &agents;
        let measured = scope.spawn(move || cpu_per_ack(agents, plan.window, used));
        answer(&socket, || measured.is_finished());
        measured.join().expect("the measurement ends")
    });
    drop(socket);

    let top = "engine: socket\nxdp: off\ndefaults: {pings: off, services: [agent]}\n";
    let daemon = Daemon::run(&net.monitor, &(top.to_owned() + &fleet::groups(hosts)));
    // Opening the sessions is no routine work.
    thread::sleep(3 * BEAT_INTERVAL);
    let before = daemon.counts();
    let own = cpu_per_ack(&agents, plan.window, || cpu_time(daemon.id()).unwrap_or(f64::NAN));
    let what = format!(
        "without eBPF at {} a second: CPU of a heartbeat ({}), relative to a bare loop ({})",
        digits(f64::from(hosts) / BEAT_INTERVAL.as_secs_f64()),
        time(own),
        time(bare)
    );
    let overflows = daemon.counts().since(&before).overflows;
    let aims = vec![
        at_most(&what, own / bare, 1.3, digits),
        none("overflow without eBPF", overflows as usize),
    ];
    println!("{}", Aims(aims));
}

fn cpu_per_ack(agents: &Agents, window: Duration, used: impl Fn() -> f64) -> f64 {
    let acks = || agents.counts().expect("the agents run").acks;
    let cpu = used();
    let before = acks();
    thread::sleep(window);
    (used() - cpu) / (acks() - before) as f64
}

fn open() -> Socket {
    let options = SocketOptions {
        receive_buffer: 8 << 20,
        send_buffer: 8 << 20,
        local_address: true,
        rejections: false,
    };
    Socket::bind(SocketAddr::from(([0; 4], BEAT_PORT)), &options).expect("the namespace is ours")
}

/// The bare loop.
fn answer(socket: &Socket, is_over: impl Fn() -> bool) {
    let mut inbox: Inbox = Inbox::new(BATCH);
    let mut outbox: Outbox = Outbox::new();
    let [interval, session] = [BEAT_INTERVAL, USUAL_TIMEOUT].map(|time| time.as_millis() as u32);
    let keys = [Key::default(); 2];
    while !is_over() {
        let count = socket.receive(&mut inbox).expect("the socket works");
        for datagram in inbox.datagrams() {
            let packet = Packet::from_bytes(datagram.bytes).ok();
            if let Some(beat) = packet.and_then(|packet| Beat::verify(&packet, &keys).ok()) {
                let ack = beat.message().ack_expecting(interval, session);
                outbox.push(datagram.source, datagram.local, ack.encode(&keys[0]).to_bytes());
            }
        }
        socket.flush(&mut outbox);
        if count < BATCH {
            thread::sleep(PAUSE);
        }
    }
}
