//! Carries heartbeats and acks. Heartbeats leave as raw frames, which costs least. The fleet's XDP
//! program takes most acks, and the others arrive at a UDP socket, as for a real agent.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    thread,
    time::Duration,
};

use heartprobe_net::{
    namespace::Namespace,
    udp::{Inbox, Socket, SocketOptions},
    xdp_socket::{TX_RING, XdpSocket},
};
use probe_common::{
    address::Address,
    checksum::{DATAGRAM, UDP},
    headers,
    index::InterfaceIndex,
    ping::{IPV4, IPV6},
    simulation::{AGENT_PORT, AgentAnswer},
    wire::{BEAT_PORT, Packet},
};
use rustix::thread::sched_getcpu;

use crate::{
    fleet::{WIRE, moderate},
    usage::cores,
};

const TTL: u8 = 64;

/// How long and how often a flush waits for a full link.
const WAIT: Duration = Duration::from_micros(200);
const MAX_WAITS: u32 = 250;

/// How many acks one system call reads.
const BATCH: usize = 64;

/// The fleet's end of the veth pair that leads to a monitor.
pub struct BeatLink {
    /// One for each queue.
    sockets: Vec<XdpSocket>,
    /// The monitor's MAC address, and the fleet's.
    macs: [[u8; 6]; 2],
    monitor: Address,
    waiting: Vec<(Address, Packet)>,
}

impl BeatLink {
    /// Opens an `interface` of the fleet that has a queue for each core. It leads to the monitor
    /// with this namespace and address.
    pub fn open(
        fleet: &Namespace,
        interface: &str,
        monitor: &Namespace,
        address: IpAddr,
    ) -> io::Result<Self> {
        let (index, own_mac) = index_and_mac(fleet, interface)?;
        let (_, monitor_mac) = index_and_mac(monitor, WIRE)?;
        // As on a NIC. Without it, each heartbeat only costs a softirq of its own.
        let _ = monitor.enter(|| moderate(WIRE));
        let open = |queue| XdpSocket::open(index, queue);
        Ok(Self {
            sockets: fleet.enter(|| (0..cores() as u32).map(open).collect())?,
            macs: [monitor_mac, own_mac],
            monitor: address.into(),
            waiting: Vec::new(),
        })
    }

    pub(super) fn monitor(&self) -> SocketAddr {
        SocketAddr::new(self.monitor.ip(), BEAT_PORT)
    }

    /// Queues a host's heartbeat.
    pub(super) fn send(&mut self, host: Address, packet: &Packet) {
        self.waiting.push((host, *packet));
    }

    /// Sends the queued heartbeats. It waits for a full link, because the log counts them as sent.
    pub(super) fn flush(&mut self) {
        let mut waits = 0;
        for batch in self.waiting.chunks(TX_RING as usize) {
            // Pongs use the queue of their CPU too. Another CPU's queue could fill up and drop them.
            let queue = sched_getcpu() % self.sockets.len();
            let socket = &mut self.sockets[queue];
            loop {
                if !socket.is_pending() || socket.flush().is_ok() {
                    for (host, packet) in batch {
                        socket
                            .queue(|to| write_frame(to, self.macs, [*host, self.monitor], packet));
                    }
                    if socket.flush().is_ok() {
                        break;
                    }
                    socket.withdraw();
                }
                waits += 1;
                if waits > MAX_WAITS {
                    break;
                }
                thread::sleep(WAIT);
            }
        }
        self.waiting.clear();
    }
}

/// Writes the frame of a heartbeat, and returns its length.
fn write_frame(
    frame: &mut [u8],
    macs: [[u8; 6]; 2],
    [from, to]: [Address; 2],
    packet: &Packet,
) -> usize {
    let mut length = 0;
    let mut put = |bytes: &[u8]| {
        frame[length..][..bytes.len()].copy_from_slice(bytes);
        length += bytes.len();
    };
    put(macs.as_flattened());
    if let Some((from, to)) = from.v4().zip(to.v4()) {
        let header = headers::ipv4(UDP, DATAGRAM, from, to, TTL, 0);
        put(&IPV4.to_be_bytes());
        put(header.map(u32::to_ne_bytes).as_flattened());
    } else {
        let header = headers::ipv6(UDP, DATAGRAM, from, to, TTL, 0);
        put(&IPV6.to_be_bytes());
        put(header.map(u64::to_ne_bytes).as_flattened());
    }
    let ends = [(from, AGENT_PORT), (to, BEAT_PORT)];
    put(&headers::udp(ends, DATAGRAM, packet.sum()).to_ne_bytes());
    put(&packet.to_bytes());
    length
}

fn index_and_mac(namespace: &Namespace, interface: &str) -> io::Result<(InterfaceIndex, [u8; 6])> {
    let shown = namespace.ip(&format!("-oneline link show dev {interface}"))?;
    let parse = || {
        let index = shown.split_once(':')?.0.parse().ok()?;
        let mac = shown.split_once("link/ether ")?.1.split(' ').next()?;
        let mac = u64::from_str_radix(&mac.replace(':', ""), 16).ok()?;
        let [_, _, mac @ ..] = mac.to_be_bytes();
        Some((InterfaceIndex(index), mac))
    };
    parse().ok_or_else(|| io::Error::other(format!("not an Ethernet link: {shown}")))
}

/// Returns the next answer that the fleet's XDP program has taken.
pub type AnswerRing = Box<dyn FnMut() -> Option<AgentAnswer> + Send>;

/// Receives the acks for all hosts.
pub(super) struct AckSocket {
    socket: Socket,
    inbox: Inbox,
    ring: AnswerRing,
}

impl AckSocket {
    pub(super) fn open(is_ipv6: bool, ring: AnswerRing) -> io::Result<Self> {
        let options = SocketOptions {
            receive_buffer: 64 << 20,
            send_buffer: 0,
            local_address: true,
            rejections: false,
        };
        let any = if is_ipv6 {
            SocketAddr::from(([0; 8], AGENT_PORT))
        } else {
            SocketAddr::from(([0; 4], AGENT_PORT))
        };
        Ok(Self { socket: Socket::bind(any, &options)?, inbox: Inbox::new(BATCH), ring })
    }

    /// Calls `take` with the source, the destination and the bytes of each waiting datagram.
    pub(super) fn receive(
        &mut self,
        mut take: impl FnMut(SocketAddr, Option<IpAddr>, &[u8]),
    ) -> io::Result<()> {
        while let Some([from_high, from_low, to_high, to_low, words @ ..]) = (self.ring)() {
            let from = SocketAddr::new(Address([from_high, from_low]).ip(), BEAT_PORT);
            take(from, Some(Address([to_high, to_low]).ip()), &Packet(words).to_bytes());
        }
        loop {
            let count = self.socket.receive(&mut self.inbox)?;
            for ack in self.inbox.datagrams() {
                take(ack.source, ack.local, ack.bytes);
            }
            if count < BATCH {
                return Ok(());
            }
        }
    }
}
