//! The hosts: one thread answers the pings to all of them, each as long as it lives.

use std::{
    io::{self, Read as _},
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use heartprobe_tests::{
    net::Namespace,
    service::monotonic,
    worker::{NAP, locked},
};
use probe_common::{
    maps::Reflector,
    siphash::Key,
    wire::{HEALTH_UNKNOWN, LEN, Packet, REFLECTOR_PORT},
};
use rustix::{net::sockopt::set_socket_recv_buffer_size_force, process::setpriority_process};
use socket2::{Domain, Protocol, Socket, Type};

use crate::truth::Truth;

/// The first address; all of 198.19.0.0/16 is local on the fleet's side.
const FIRST: Ipv4Addr = Ipv4Addr::new(198, 19, 0, 1);

/// The most hosts that there are addresses for.
pub const MOST: usize = 65_000;

/// Lengths of the headers before a message (RFC 791, RFC 768).
const IP: usize = 20;
const UDP: usize = 8;

/// An answer that takes longer is late: the monitor may rightly miss it.
const LATE: Duration = Duration::from_millis(100);

/// Hosts with neighbouring addresses.
pub struct Hosts {
    live: Vec<AtomicBool>,
    /// The two that they accept.
    keys: Mutex<[Key; 2]>,
}

/// The sockets of all hosts.
pub struct HostSockets {
    raw: Socket,
    /// Reads nothing. It keeps the kernel from rejecting what the other one answers.
    _bound: UdpSocket,
}

impl HostSockets {
    /// Opens them on the fleet's side.
    pub fn open(fleet: &Namespace) -> io::Result<Self> {
        fleet.enter(|| {
            let raw = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::UDP))?;
            raw.set_header_included_v4(true)?;
            raw.set_read_timeout(Some(NAP))?;
            set_socket_recv_buffer_size_force(&raw, 32 << 20)?;
            Ok(Self { raw, _bound: UdpSocket::bind((Ipv4Addr::UNSPECIFIED, REFLECTOR_PORT))? })
        })
    }
}

impl Hosts {
    /// Returns so many, all alive.
    pub fn new(count: usize, key: Key) -> Self {
        let live = (0..count).map(|_| AtomicBool::new(true));
        Self { live: live.collect(), keys: Mutex::new([key; 2]) }
    }

    /// Returns the address of a host.
    pub fn address(host: usize) -> Ipv4Addr {
        Ipv4Addr::from_bits(FIRST.to_bits() + host as u32)
    }

    /// Returns the host with this address.
    pub fn number(address: Ipv4Addr) -> Option<usize> {
        Some(address.to_bits().checked_sub(FIRST.to_bits())? as usize)
    }

    /// Lets a host answer, or not.
    pub fn set(&self, host: usize, is_alive: bool) {
        self.live[host].store(is_alive, Relaxed);
    }

    /// Returns whether a host answers.
    pub fn is_alive(&self, host: usize) -> bool {
        self.live.get(host).is_some_and(|live| live.load(Relaxed))
    }

    /// Returns how many do not answer.
    pub fn dead(&self) -> usize {
        let dead = |live: &&AtomicBool| !live.load(Relaxed);
        self.live.iter().filter(dead).count()
    }

    /// From now on they accept these keys.
    pub fn accept(&self, keys: [Key; 2]) {
        *locked(&self.keys) = keys;
    }

    /// Answers until it is to stop.
    pub fn serve(&self, sockets: &HostSockets, truth: &Truth, stop: &AtomicBool) {
        // Whatever else this machine does, the hosts are not slow. Without the privilege they are only a little later.
        let _ = setpriority_process(None, -20);
        let mut socket = &sockets.raw;
        let mut packet = [0; 2 * (IP + UDP + LEN)];
        while !stop.load(Relaxed) {
            let Ok(length) = socket.read(&mut packet) else {
                continue;
            };
            let Some((answer, to, sent)) = self.answer(&packet[..length]) else {
                continue;
            };
            // As on a real network, what does not get through is lost.
            let _ = socket.send_to(&answer, &to.into());
            let took = Duration::from_nanos(monotonic().saturating_sub(sent));
            if took > LATE {
                truth.answered_late(took);
            }
        }
    }

    /// Returns the answer to a packet, to whom it goes, and when the ping was sent, by its own word. `None` if nobody answers.
    fn answer(&self, packet: &[u8]) -> Option<(Vec<u8>, SocketAddr, u64)> {
        let (headers, message) = packet.split_first_chunk::<{ IP + UDP }>()?;
        let address = |at: usize| Some(Ipv4Addr::from(*headers[at..].first_chunk::<4>()?));
        let [source, destination] = [address(12)?, address(16)?];
        let [from_port, to_port] = [&headers[20..22], &headers[22..24]];
        if to_port != REFLECTOR_PORT.to_be_bytes() || !self.is_alive(Self::number(destination)?) {
            return None;
        }
        let ping = Packet::from_bytes(message).ok()?;
        let reflector =
            Reflector { keys: *locked(&self.keys), health: HEALTH_UNKNOWN, ..Reflector::default() };
        let pong = reflector.answer(&ping, 0, 0).ok()?;

        // The kernel fills in length, identification and checksum (raw(7)). UDP over IPv4 needs no checksum.
        let mut answer = vec![0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, 17, 0, 0];
        answer.extend(destination.octets());
        answer.extend(source.octets());
        answer.extend([to_port, from_port].concat());
        answer.extend(((UDP + LEN) as u16).to_be_bytes());
        answer.extend([0, 0]);
        answer.extend(pong.to_bytes());
        Some((answer, (source, 0).into(), ping.message().ok()?.time))
    }
}

#[cfg(test)]
mod tests {
    use probe_common::wire::{Kind, Message};

    use super::*;

    /// A ping from 198.18.0.1:40000 to this host.
    fn ping(host: usize, key: &Key) -> Vec<u8> {
        let mut packet = vec![0; 12];
        packet.extend([198, 18, 0, 1]);
        packet.extend(Hosts::address(host).octets());
        packet.extend([40_000, REFLECTOR_PORT, 72, 0].map(u16::to_be_bytes).concat());
        packet.extend(Message::ping(7, 1, 2, 3).encode(key).to_bytes());
        packet
    }

    #[test]
    fn only_living_hosts_answer_and_only_to_their_keys() {
        let [old, new] = [1, 2].map(|byte| Key::from_bytes([byte; 16]));
        let hosts = Hosts::new(300, old);
        let (answer, to, sent) = hosts.answer(&ping(299, &old)).unwrap();
        assert_eq!((to.ip(), sent), ([198, 18, 0, 1].into(), 3));
        assert_eq!(answer[12..16], [198, 19, 1, 44]);
        let pong = Packet::from_bytes(&answer[IP + UDP..]).unwrap();
        assert_eq!(pong.message().unwrap().kind, Kind::Pong);
        assert!(hosts.answer(&ping(299, &new)).is_none());
        hosts.accept([new, old]);
        assert!(hosts.answer(&ping(299, &new)).is_some());
        hosts.set(299, false);
        assert!(hosts.answer(&ping(299, &new)).is_none());
        assert_eq!(hosts.dead(), 1);
    }
}
