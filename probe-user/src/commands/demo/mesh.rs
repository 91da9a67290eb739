//! The demo's mesh agents. They talk to the monitor as real agents do, but the story decides the
//! results of their pings.

use std::{collections::HashMap, net::SocketAddr};

use heartprobe_mesh_agent::{
    agent::{DuePing, MeshAgent, Route, Transport},
    wire::{self, LONGEST},
};
use heartprobe_net::udp::Outbox;
use heartprobe_os::clock;
use heartprobe_time::Moment;
use probe_common::{siphash::Key, wire::Message};

use super::{
    fleet::{CACHE, Host},
    network::Addresses,
    story::Scene,
};

pub struct MeshAgents {
    agents: HashMap<Host, MeshAgent>,
    addresses: Addresses,
    keys: [Key; 2],
}

/// Collects the pings of one agent's round, and sends its reports.
struct Round<'a> {
    now: Moment,
    pings: Vec<DuePing>,
    outbox: &'a mut Outbox<LONGEST>,
}

impl Transport for Round<'_> {
    fn ping(&mut self, ping: &DuePing) -> Option<Moment> {
        self.pings.push(*ping);
        Some(self.now)
    }

    fn report(&mut self, route: &Route, bytes: &[u8]) {
        self.outbox.push(route.monitor, route.local, bytes);
    }
}

impl MeshAgents {
    pub fn new(addresses: Addresses, key: Key) -> Self {
        let agent = |host| (host, MeshAgent::new(Some(Key::from_bytes(rand::random()))));
        Self { agents: Host::all(CACHE).map(agent).collect(), addresses, keys: [key; 2] }
    }

    /// Returns a host's answer to a datagram that is not a ping.
    pub fn answer(&mut self, host: Host, bytes: &[u8], monitor: SocketAddr) -> Option<Vec<u8>> {
        let (header, body, key) = wire::decode(bytes, &self.keys).ok()?;
        let route = Route { socket: 0, monitor, local: Some(self.addresses.of(host)), key };
        let agent = self.agents.get_mut(&host)?;
        agent.hear((header, body), route, clock::monotonic(), |_| true)
    }

    /// Runs the rounds that are due.
    pub fn run(&mut self, scene: Scene, now: Moment, outbox: &mut Outbox<LONGEST>) {
        for (&host, agent) in &mut self.agents {
            if scene.is_down(host) || agent.next_round().is_none_or(|due| due > now) {
                continue;
            }
            let mut round = Round { now, pings: Vec::new(), outbox };
            agent.round(now, &self.keys, &mut round);
            for ping in round.pings {
                let peer = self.addresses.host_at(ping.to.ip());
                if let Some(peer) = peer.filter(|&peer| scene.reaches(host, peer)) {
                    let pong = Message::ping(ping.number, ping.seq, 0, 0).pong(0, 0, 0, 0);
                    agent.hear_pong(&pong, ping.to, now + rtt_nanos(host, peer));
                }
            }
        }
    }
}

fn rtt_nanos(from: Host, to: Host) -> u64 {
    if from.rack == to.rack {
        80_000
    } else if from.site() == to.site() {
        200_000
    } else {
        7_000_000
    }
}
