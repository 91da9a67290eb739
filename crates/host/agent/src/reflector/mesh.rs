//! The sockets of this host's part in the mesh. [`MeshAgent`] decides what is sent.
//!
//! Pongs wait in their sockets until the next round, with the kernel's timestamps. So a round wakes the thread only once.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use heartprobe_mesh_agent::{
    agent::{DuePing, MeshAgent, PORTS, Route, Transport},
    wire,
    wire::WireError,
};
use heartprobe_net::udp::{Inbox, Outbox, ReceivedDatagram, Socket, SocketOptions};
use heartprobe_os::{clock, random};
use heartprobe_time::Moment;
use probe_common::{
    maps::Reflection,
    siphash::Key,
    wire::{Message, Packet},
};

use super::{BATCH, MAX_READS, PeerPolicy, Shared, peer_ping::PeerPinger};

pub(super) struct MeshPinger {
    agent: MeshAgent,
    pinger: PeerPinger,
    /// The source ports of IPv4, then of IPv6. They are open only while there are peers.
    ports: [Option<Socket>; 2 * PORTS],
    /// The number of peers in the last round.
    peers: usize,
    inbox: Inbox,
    outbox: Outbox<{ wire::LONGEST }>,
}

impl MeshPinger {
    pub(super) fn new(pinger: PeerPinger, policy: &PeerPolicy) -> io::Result<Self> {
        let secret = Key::from_bytes(random::bytes()?);
        Ok(Self {
            agent: MeshAgent::new((!policy.refuses_mesh).then_some(secret)),
            pinger,
            ports: Default::default(),
            peers: 0,
            inbox: Inbox::new(BATCH),
            outbox: Outbox::default(),
        })
    }

    pub(super) fn next_round(&self) -> Option<Moment> {
        self.agent.next_round()
    }

    /// Processes a monitor's message that arrived on the reflector's socket with this index, and returns the answer.
    pub(super) fn hear(
        &mut self,
        socket: usize,
        datagram: &ReceivedDatagram<'_>,
        keys: &[Key; 2],
    ) -> Result<Option<Vec<u8>>, Reflection> {
        let (header, body, key) =
            wire::decode(datagram.bytes, keys).map_err(|error| match error {
                WireError::Malformed => Reflection::Malformed,
                WireError::Forged => Reflection::Forged,
            })?;
        let route = Route { socket, monitor: datagram.source, local: datagram.local, key };
        let may_ping = |ip| self.pinger.may_ping(ip, datagram.source.ip());
        Ok(self.agent.hear((header, body), route, clock::monotonic(), may_ping))
    }

    /// Notes a ping that is answered at `sent`, ns since the Unix epoch.
    pub(super) fn hear_ping(&mut self, ping: &Message, datagram: &ReceivedDatagram<'_>, sent: u64) {
        let waited = sent.saturating_sub(datagram.received_realtime);
        self.agent.hear_ping(ping, datagram.received, datagram.received + waited);
    }

    /// Runs a round if it is due. Reports leave by the reflector's `sockets`.
    pub(super) fn run(&mut self, sockets: &[Socket], shared: &Shared) {
        let Some(due) = self.next_round() else {
            return;
        };
        // Before the pongs are read: a pause in between must not make them late.
        let now = clock::monotonic();
        if now < due {
            return;
        }
        let keys = shared.identity.load().keys;
        if !self.read_pongs(&keys) {
            self.agent.interrupt();
        }
        let mut transport = SocketTransport {
            pinger: &self.pinger,
            ports: &mut self.ports,
            sockets,
            outbox: &mut self.outbox,
        };
        self.agent.round(now, &keys, &mut transport);
        let peers = self.agent.peers();
        match (std::mem::replace(&mut self.peers, peers), peers) {
            (0, 1..) => tracing::info!(peers, "joined the mesh"),
            (1.., 0) => {
                self.ports = Default::default();
                tracing::info!("left the mesh: no monitor assigns peers any more");
            }
            _ => {}
        }
    }

    /// Returns whether all pongs that have arrived could be read.
    fn read_pongs(&mut self, keys: &[Key; 2]) -> bool {
        let mut is_complete = true;
        for socket in self.ports.iter().flatten() {
            for batch in 1..=MAX_READS {
                let Ok(count) = socket.receive(&mut self.inbox) else {
                    return false;
                };
                for datagram in self.inbox.datagrams() {
                    let packet = Packet::from_bytes(datagram.bytes)
                        .ok()
                        .filter(|packet| packet.signer(keys).is_some());
                    if let Some(pong) = packet
                        .and_then(|packet| packet.message().ok())
                        .filter(|pong| self.pinger.is_answer(pong))
                    {
                        self.agent.hear_pong(&pong, datagram.source, datagram.received);
                    }
                }
                if count < BATCH {
                    is_complete &= count == 0 && batch == 1 || socket.take_dropped() == 0;
                    break;
                }
                is_complete &= batch < MAX_READS;
            }
        }
        is_complete
    }
}

struct SocketTransport<'a> {
    pinger: &'a PeerPinger,
    ports: &'a mut [Option<Socket>; 2 * PORTS],
    sockets: &'a [Socket],
    outbox: &'a mut Outbox<{ wire::LONGEST }>,
}

impl Transport for SocketTransport<'_> {
    fn ping(&mut self, ping: &DuePing) -> Option<Moment> {
        let port = &mut self.ports[usize::from(ping.to.is_ipv6()) * PORTS + ping.port];
        if port.is_none() {
            let any: IpAddr = if ping.to.is_ipv6() {
                Ipv6Addr::UNSPECIFIED.into()
            } else {
                Ipv4Addr::UNSPECIFIED.into()
            };
            *port = Socket::bind((any, 0).into(), &SocketOptions::default()).ok();
        }
        // One by one, so that each ping has the time of its own departure.
        let now = clock::monotonic();
        let message = wire::mark_ping(self.pinger.ping(ping.number, ping.seq, now), ping.zone);
        self.outbox.clear();
        self.outbox.push(ping.to, ping.route.local, message.encode(&ping.route.key).to_bytes());
        matches!(port.as_ref()?.send(self.outbox, 0), Ok(1..)).then_some(now)
    }

    fn report(&mut self, route: &Route, bytes: &[u8]) {
        self.outbox.clear();
        self.outbox.push(route.monitor, route.local, bytes);
        self.sockets[route.socket].flush(self.outbox);
    }
}
