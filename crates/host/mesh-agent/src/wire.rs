//! The messages between monitor and agent. `docs/reference/wire.md` has them field by field.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use probe_common::{
    siphash::{Key, siphash24_bytes},
    wire::{Kind, MAGIC, Message},
};

/// No message is longer, bytes.
pub const LONGEST: usize = 1_024;

/// The most peers in a message, and the most arrivals.
pub const MOST_ENTRIES: usize = 40;

const INVITATION: u8 = 8;
const REPORT: u8 = 9;
const ASSIGNMENT: u8 = 10;

/// The offsets of these fields in a report, and the length of each of its peers.
const PEER_COUNT: usize = 6;
const HOST: usize = 12;
const BODY: usize = 40;
const PEER_REPORT: usize = 14;

/// The flag of a ping that an agent sends to its peer.
const MESH_PING: u8 = 0x40;

/// What every message begins with. Each side echoes the fields of the other, which makes replays useless.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// Random for each run of the monitor.
    pub monitor: u32,
    /// The monitor's number for the host.
    pub host: u32,
    /// The monitor's round when it wrote the invitation or assignment.
    pub issued: u32,
    /// Tells the monitor whether the agent's peers are outdated.
    pub turn: u32,
    /// The agent's secret for the monitor's address.
    pub cookie: u64,
    /// The agent's monotonic time, ms.
    pub time: u64,
}

/// A message of the mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// Asks an agent for an empty report, to which the monitor can answer with an assignment.
    Invitation,
    /// What an agent has measured.
    Report(Report),
    /// The peers of an agent.
    Assignment(Assignment),
}

/// The peers of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The time between two pings of a peer, ms.
    pub interval: u32,
    /// The agent's zone, which its pings carry.
    pub zone: u32,
    /// The monitor's number and the address of each peer.
    pub peers: Vec<(u32, SocketAddr)>,
}

/// What an agent has measured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// See the constants of this type.
    pub flags: u8,
    /// Its own pings.
    pub peers: Vec<PeerReport>,
    /// The pings of other agents.
    pub arrivals: Vec<Arrival>,
}

impl Report {
    /// It answers an invitation.
    pub const HELLO: u8 = 1;
    /// The agent asks for a new assignment.
    pub const RENEW: u8 = 2;
    /// The agent was started, paused or starved, so it may have left pings unanswered.
    pub const INTERRUPTED: u8 = 4;
    /// The host does not take part.
    pub const REFUSED: u8 = 8;

    /// Returns whether a flag is set.
    pub const fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

/// The last pings to one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerReport {
    /// The peer's number in the assignment.
    pub peer: u32,
    /// How many pings are counted: up to ten.
    pub sent: u8,
    /// How many of them were lost.
    pub lost: u8,
    /// Lost pings in a row until now.
    pub streak: u8,
    /// Whether the peer has ever answered.
    pub has_answered: bool,
    /// Whether some source ports lose every ping while others get answers.
    pub has_bad_port: bool,
    /// The age of the last answered ping, or else of the first ping, in steps of 100 ms and rounded up.
    pub silence: u16,
    /// The median round-trip time, µs; 0 without an answer.
    pub delay: u32,
}

/// The last pings from one other agent. They tell which direction loses packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Arrival {
    /// The sender's zone.
    pub zone: u32,
    /// How many it has sent, by their sequence numbers: up to ten.
    pub sent: u8,
    /// How many of them did not arrive.
    pub lost: u8,
}

/// Why a datagram is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// It has a wrong kind or length, or counts that contradict each other.
    #[error("not a message of the mesh")]
    Malformed,
    /// It is signed with another key.
    #[error("invalid tag")]
    Forged,
}

/// Returns whether a datagram claims to be a message of the mesh.
pub fn is_mesh(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC.to_be_bytes())
        && matches!(bytes.get(4), Some(&(INVITATION..=ASSIGNMENT)))
}

/// Returns the numbers of the host and the peers that a report names, without verifying it.
pub fn hosts_of_report(bytes: &[u8]) -> impl Iterator<Item = u32> {
    let peers = bytes.get(PEER_COUNT).map_or(0, |&count| usize::from(count));
    let places = (0..peers.min(MOST_ENTRIES)).map(|peer| BODY + peer * PEER_REPORT);
    let places = std::iter::once(HOST).chain(places);
    places.map_while(|at| Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?)))
}

/// Marks a ping as one of the mesh, from this zone. Every reflector answers it like any other ping.
pub const fn mark_ping(ping: Message, zone: u32) -> Message {
    Message { flags: MESH_PING, sent: zone as u64, ..ping }
}

/// Returns the sender's zone, if the message is a ping of the mesh.
pub fn zone_of_ping(ping: &Message) -> Option<u32> {
    (ping.kind == Kind::Ping && ping.flags & MESH_PING != 0).then_some(ping.sent as u32)
}

/// Returns a signed message. Entries beyond [`MOST_ENTRIES`] are left out.
pub fn encode(header: &Header, body: &Body, key: &Key) -> Vec<u8> {
    let count = |entries: usize| entries.min(MOST_ENTRIES) as u8;
    let head = match body {
        Body::Invitation => [INVITATION, 0, 0, 0],
        Body::Report(report) => {
            [REPORT, report.flags, count(report.peers.len()), count(report.arrivals.len())]
        }
        Body::Assignment(assignment) => [ASSIGNMENT, 0, count(assignment.peers.len()), 0],
    };
    let mut bytes = Vec::with_capacity(LONGEST / 2);
    bytes.extend(MAGIC.to_be_bytes());
    bytes.extend(head);
    for field in [header.monitor, header.host, header.issued, header.turn] {
        bytes.extend(field.to_be_bytes());
    }
    bytes.extend(header.cookie.to_be_bytes());
    bytes.extend(header.time.to_be_bytes());
    match body {
        Body::Invitation => {}
        Body::Report(report) => {
            for peer in report.peers.iter().take(MOST_ENTRIES) {
                let flags = u8::from(peer.has_answered) | u8::from(peer.has_bad_port) << 1;
                bytes.extend(peer.peer.to_be_bytes());
                bytes.extend([peer.sent, peer.lost, peer.streak, flags]);
                bytes.extend(peer.silence.to_be_bytes());
                bytes.extend(peer.delay.to_be_bytes());
            }
            for arrival in report.arrivals.iter().take(MOST_ENTRIES) {
                bytes.extend(arrival.zone.to_be_bytes());
                bytes.extend([arrival.sent, arrival.lost]);
            }
        }
        Body::Assignment(assignment) => {
            bytes.extend(assignment.interval.to_be_bytes());
            bytes.extend(assignment.zone.to_be_bytes());
            for (number, address) in assignment.peers.iter().take(MOST_ENTRIES) {
                let ip = match address.ip() {
                    IpAddr::V4(v4) => v4.to_ipv6_mapped(),
                    IpAddr::V6(v6) => v6,
                };
                bytes.extend(number.to_be_bytes());
                bytes.extend(ip.octets());
                bytes.extend(address.port().to_be_bytes());
            }
        }
    }
    bytes.extend(siphash24_bytes(key, &bytes).to_be_bytes());
    bytes
}

/// Reads a message, and returns it with the key that signed it.
///
/// # Errors
/// If it is malformed, or signed with neither key.
pub fn decode(bytes: &[u8], keys: &[Key; 2]) -> Result<(Header, Body, Key), WireError> {
    let (signed, tag) =
        bytes.split_last_chunk().filter(|_| is_mesh(bytes)).ok_or(WireError::Malformed)?;
    let key = keys
        .iter()
        .find(|key| siphash24_bytes(key, signed) == u64::from_be_bytes(*tag))
        .ok_or(WireError::Forged)?;
    let (header, body) = Reader(signed).message().ok_or(WireError::Malformed)?;
    Ok((header, body, *key))
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*first)
    }

    fn word(&mut self) -> Option<u32> {
        self.take().map(u32::from_be_bytes)
    }

    /// Reads entries of `N` bytes each. A monitor reads two million a second, so their length is checked once for the whole list.
    fn list<T, const N: usize>(
        &mut self,
        count: u8,
        read: impl Fn([u8; N]) -> Option<T>,
    ) -> Option<Vec<T>> {
        let (list, rest) = self.0.split_at_checked(usize::from(count) * N)?;
        self.0 = rest;
        let mut entries = Vec::with_capacity(count.into());
        for &entry in list.as_chunks().0 {
            entries.push(read(entry)?);
        }
        (entries.len() <= MOST_ENTRIES).then_some(entries)
    }

    fn message(mut self) -> Option<(Header, Body)> {
        let [_, _, _, _, kind, flags, peers, arrivals] = self.take()?;
        let header = Header {
            monitor: self.word()?,
            host: self.word()?,
            issued: self.word()?,
            turn: self.word()?,
            cookie: u64::from_be_bytes(self.take()?),
            time: u64::from_be_bytes(self.take()?),
        };
        let body = match kind {
            REPORT => Body::Report(Report {
                flags,
                peers: self.list(peers, peer_report)?,
                arrivals: self.list(arrivals, arrival)?,
            }),
            ASSIGNMENT => Body::Assignment(Assignment {
                interval: self.word()?,
                zone: self.word()?,
                peers: self.list(peers, |entry| Some(peer(entry)))?,
            }),
            _ => Body::Invitation,
        };
        self.0.is_empty().then_some((header, body))
    }
}

fn peer(entry: [u8; 22]) -> (u32, SocketAddr) {
    let [n0, n1, n2, n3, ip @ .., p0, p1] = entry;
    let address = (Ipv6Addr::from(ip).to_canonical(), u16::from_be_bytes([p0, p1]));
    (u32::from_be_bytes([n0, n1, n2, n3]), address.into())
}

fn peer_report(entry: [u8; PEER_REPORT]) -> Option<PeerReport> {
    let [n0, n1, n2, n3, sent, lost, streak, flags, rest @ ..] = entry;
    let [s0, s1, delay @ ..] = rest;
    are_counts(sent, lost).then_some(PeerReport {
        peer: u32::from_be_bytes([n0, n1, n2, n3]),
        sent,
        lost,
        streak,
        has_answered: flags & 1 != 0,
        has_bad_port: flags & 2 != 0,
        silence: u16::from_be_bytes([s0, s1]),
        delay: u32::from_be_bytes(delay),
    })
}

fn arrival(entry: [u8; 6]) -> Option<Arrival> {
    let [zone @ .., sent, lost] = entry;
    let zone = u32::from_be_bytes(zone);
    are_counts(sent, lost).then_some(Arrival { zone, sent, lost })
}

const fn are_counts(sent: u8, lost: u8) -> bool {
    lost <= sent && sent > 0 && sent as u32 <= crate::PERIOD
}

#[cfg(test)]
mod tests;
