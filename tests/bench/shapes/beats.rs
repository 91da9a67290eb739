//! Sends the heartbeats of a fleet's services.

use std::{
    net::UdpSocket,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use heartprobe_os::clock;
use heartprobe_tests::{net::Net, worker::Worker};
use probe_common::{
    siphash::{Key, identity},
    wire::{BEAT_PORT, Message},
};

use super::shape::{Shape, service_name};

/// Together they make the default interval of heartbeats.
const TICK: Duration = Duration::from_millis(10);
const TICKS: u32 = 500;

/// Sends for the hosts from `first_alive` on, until the worker is dropped.
pub fn start(net: &Net, shape: Shape, first_alive: Arc<AtomicU32>) -> Worker {
    let socket = net
        .fleet
        .enter(|| UdpSocket::bind("198.18.0.2:0"))
        .expect("the namespace is ours");
    socket
        .connect(("198.18.0.1", BEAT_PORT))
        .expect("the monitor is on the link");
    let services: Vec<_> = (0..shape.services)
        .map(|number| identity(&service_name(number)))
        .collect();
    let (start, mut tick) = (Instant::now(), 0);
    Worker::repeat(move || {
        thread::sleep((TICK * tick).saturating_sub(start.elapsed()));
        let due = (tick % TICKS..shape.hosts).step_by(TICKS as usize);
        for host in due.filter(|&host| host >= first_alive.load(Relaxed)) {
            let host = identity(&shape.address(host, 0).to_string());
            for &service in &services {
                let beat = Message::beat(host, service, 1 + tick / TICKS, 1, clock::monotonic().0);
                // A session outlasts a lost beat.
                let _ = socket.send(&beat.encode(&Key::default()).to_bytes());
            }
        }
        tick += 1;
    })
}
