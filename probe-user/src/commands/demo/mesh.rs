//! The demo's part in the mesh. Its agents talk to the monitor as real ones do, but the script decides what becomes of their pings.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_mesh::MeshSettings;
use heartprobe_mesh_agent::{
    agent::{DuePing, MeshAgent, Route, Transport},
    wire,
};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use probe_common::wire::Message;
use tokio::{net::UdpSocket, time::sleep};

use super::{
    network::{KEYS, SLOW, host_at},
    script::{self, HostBehaviour, behaviour},
};

pub fn settings() -> MeshSettings {
    MeshSettings {
        interval: Duration::from_millis(200),
        // The demo's hosts skip pings on purpose.
        loss_threshold: 0.2,
        ..MeshSettings::default()
    }
}

pub struct DemoAgent {
    agent: MeshAgent,
    network: ScriptedNetwork,
}

struct ScriptedNetwork {
    host: u32,
    socket: Arc<UdpSocket>,
    begin: Instant,
    /// The pings of this round that are answered, and when.
    answered: Vec<(DuePing, Moment)>,
}

impl ScriptedNetwork {
    fn lives(&self, host: u32) -> bool {
        behaviour(host, self.begin.elapsed(), SLOW) != HostBehaviour::Silent
    }
}

impl Transport for ScriptedNetwork {
    fn ping(&mut self, ping: &DuePing) -> Option<Moment> {
        let (now, peer) = (clock::monotonic(), host_at(ping.to.ip())?);
        if let Some(rtt) =
            script::path([self.host, peer], self.begin.elapsed()).filter(|_| self.lives(peer))
        {
            self.answered.push((*ping, now + rtt.as_nanos() as u64));
        }
        Some(now)
    }

    fn report(&mut self, route: &Route, bytes: &[u8]) {
        // A report that cannot be sent does not reach the monitor.
        let _ = self.socket.try_send_to(bytes, route.monitor);
    }
}

impl DemoAgent {
    pub fn new(host: u32, socket: Arc<UdpSocket>, begin: Instant) -> Self {
        let mut secret = [0; 16];
        secret[..4].copy_from_slice(&host.to_be_bytes());
        Self {
            agent: MeshAgent::new(Some(probe_common::siphash::Key::from_bytes(secret))),
            network: ScriptedNetwork {
                host,
                socket,
                begin,
                answered: Vec::new(),
            },
        }
    }

    /// Takes in a datagram that is not a ping.
    pub fn hear(&mut self, bytes: &[u8], monitor: SocketAddr) {
        let Ok((header, body, key)) = wire::decode(bytes, &KEYS) else {
            return;
        };
        let route = Route {
            socket: 0,
            monitor,
            local: None,
            key,
        };
        if let Some(answer) = self
            .agent
            .hear((header, body), route, clock::monotonic(), |_| true)
        {
            self.network.report(&route, &answer);
        }
    }

    /// Runs the rounds. It never returns, and can be cancelled at any time.
    pub async fn run(&mut self) {
        while let Some(due) = self.agent.next_round() {
            sleep(Duration::from_nanos(due.since(clock::monotonic()))).await;
            while !self.network.lives(self.network.host) {
                self.agent.interrupt();
                sleep(settings().interval).await;
            }
            self.agent
                .round(clock::monotonic(), &KEYS, &mut self.network);
            for (ping, at) in self.network.answered.drain(..) {
                self.agent.hear_pong(
                    &Message::ping(ping.number, ping.seq, 0, 0).pong(0, 0, 0, 0),
                    ping.to,
                    at,
                );
            }
        }
        std::future::pending::<()>().await;
    }
}
