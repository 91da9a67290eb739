//! One thread with one socket plays all hosts of the demo.

use std::{
    collections::VecDeque,
    io,
    net::SocketAddr,
    panic::resume_unwind,
    sync::Arc,
    thread::{self, JoinHandle},
};

use heartprobe_mesh_agent::wire::LONGEST;
use heartprobe_net::udp::{Inbox, Outbox, ReceivedDatagram, Socket, Waker, wait};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use probe_common::{maps::Reflector, siphash::Key, wire::Packet};
use tokio::sync::mpsc;

use super::{
    beats::Beats,
    fleet::Host,
    mesh::MeshAgents,
    network::Addresses,
    story::{Scene, Story},
};

const BATCH: usize = 64;
const BEAT_INTERVAL_NS: u64 = 1_000_000_000;
const MESH_TICK_NS: u64 = 20_000_000;

pub struct HostsThread {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<io::Result<()>>,
}

impl HostsThread {
    pub fn start(
        socket: Socket,
        addresses: Addresses,
        key: Key,
        story: Arc<Story>,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel(1);
        let thread = thread::Builder::new().name("hosts".into()).spawn(move || {
            let hosts = Hosts {
                addresses,
                key,
                mesh: MeshAgents::new(addresses, key),
                delayed: VecDeque::new(),
                outbox: Outbox::default(),
            };
            hosts.run(&socket, &story, &stopped)
        })?;
        Ok(Self { stop, thread })
    }

    /// Waits until the thread fails.
    pub async fn ended(&self) {
        self.stop.closed().await;
    }

    pub fn stop(self) -> io::Result<()> {
        drop(self.stop);
        self.thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    }
}

struct Hosts {
    addresses: Addresses,
    key: Key,
    mesh: MeshAgents,
    /// Replies that are on their way, the earliest first.
    delayed: VecDeque<DelayedReply>,
    outbox: Outbox<LONGEST>,
}

struct DelayedReply {
    due: Moment,
    from: Host,
    to: SocketAddr,
    pong: Packet,
}

impl Hosts {
    fn run(mut self, socket: &Socket, story: &Story, stop: &mpsc::Receiver<()>) -> io::Result<()> {
        let mut inbox = Inbox::<LONGEST>::with_room(BATCH);
        let waker = Waker::new()?;
        let mut beats = Beats::default();
        let mut next_beats = Moment(0);
        let mut next_mesh = Moment(0);
        while !stop.is_closed() {
            let scene = story.scene();
            let is_rerouted = story.is_rerouted();
            socket.receive(&mut inbox)?;
            for datagram in inbox.datagrams() {
                self.receive(&datagram, scene, is_rerouted);
            }
            let now = clock::monotonic();
            while let Some(reply) = self.delayed.pop_front_if(|reply| reply.due <= now) {
                self.send(reply.from, reply.to, &reply.pong.to_bytes());
            }
            if now >= next_beats {
                next_beats = now + BEAT_INTERVAL_NS;
                for (host, beat) in beats.messages(scene) {
                    self.send(host, self.addresses.beats, &beat.encode(&self.key).to_bytes());
                }
            }
            if now >= next_mesh {
                next_mesh = now + MESH_TICK_NS;
                self.mesh.run(scene, now, &mut self.outbox);
            }
            socket.flush(&mut self.outbox);
            let next_reply = self.delayed.front().map_or(next_mesh, |reply| reply.due);
            wait([socket], &waker, next_reply.min(next_mesh))?;
        }
        Ok(())
    }

    fn receive(&mut self, datagram: &ReceivedDatagram<'_>, scene: Scene, is_rerouted: bool) {
        let host = datagram.local.and_then(|to| self.addresses.host_at(to));
        let Some(host) = host.filter(|&host| !scene.is_down(host)) else {
            return;
        };
        let reflector =
            Reflector { keys: [self.key; 2], health: health(host, scene), ..Reflector::default() };
        let ping = Packet::from_bytes(datagram.bytes).ok();
        let to = datagram.source;
        match ping.and_then(|ping| reflector.answer(&ping, 0, 0).ok()) {
            Some(pong) => {
                let due = datagram.received + rand::random_range(host.delay(is_rerouted));
                let place = self.delayed.partition_point(|reply| reply.due <= due);
                self.delayed.insert(place, DelayedReply { due, from: host, to, pong });
            }
            None => {
                if let Some(answer) = self.mesh.answer(host, datagram.bytes, to) {
                    self.send(host, to, &answer);
                }
            }
        }
    }

    fn send(&mut self, from: Host, to: SocketAddr, bytes: &[u8]) {
        self.outbox.push(to, Some(self.addresses.of(from)), bytes);
    }
}

/// Returns a host's CPU and memory load as a pong has them, in hundredths of a percent.
fn health(host: Host, scene: Scene) -> u32 {
    let cpu = if scene == Scene::Overload(host) { 99 } else { 10 + host.slot % 40 };
    let memory = 30 + host.rack % 40;
    (u32::from(cpu) * 100) << 16 | (u32::from(memory) * 100)
}
