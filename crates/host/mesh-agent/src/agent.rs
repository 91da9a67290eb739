//! A host's side of the mesh: it accepts assignments, decides when to ping whom, and writes reports.
//!
//! Each monitor has a session of its own. The monitors of a cluster assign the same peers, and each peer is pinged only once.
//!
//! An agent sends its pings from eight source ports in turn, to cover several ECMP paths. It waits
//! 0.9 s for each pong. The kernel times the pong, and the round-trip time excludes the time for
//! which the peer held the ping. Agents report to the monitor after every ten pings.

mod arrivals;
mod peer;

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use heartprobe_time::{Moment, nanos};
use probe_common::{
    limit::Limit,
    siphash::{Key, siphash24_bytes},
    wire::Message,
};

use self::{arrivals::Arrivals, peer::Peer};
use crate::{
    LEASE, PERIOD, RENEWAL, wire,
    wire::{Assignment, Body, Header, Report},
};

/// Pings leave from this many source ports in turn, and so take several paths.
pub const PORTS: usize = 8;

/// The timeout of a ping, ns. It is a little less than the default interval, so that the next round can judge the ping.
pub const TIMEOUT: u64 = nanos(Duration::from_millis(900));

const MILLISECOND: u64 = 1_000_000;

/// A round or a pong that is later than this shows that the host was paused or starved.
const STALL: Duration = Duration::from_millis(500);

/// An assignment is accepted only within this time of the report that it answers.
const FRESH: Duration = Duration::from_secs(5);

/// The limits of sessions and peers. A cluster has up to 50 monitors.
const MAX_SESSIONS: usize = 64;
const MAX_PEERS: usize = 48;

/// Maximum number of invitations answered per second.
const INVITATIONS: u64 = 64;

/// How to reach a monitor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The number of the reflector's socket that the monitor writes to.
    pub socket: usize,
    /// The monitor.
    pub monitor: SocketAddr,
    /// The address that the monitor knows this host by.
    pub local: Option<IpAddr>,
    /// The key that the monitor signs with.
    pub key: Key,
}

/// A ping that is due.
#[derive(Clone, Copy, Debug)]
pub struct DuePing {
    /// The peer.
    pub to: SocketAddr,
    /// The route of the monitor that assigned it, with the source address and the key.
    pub route: Route,
    /// The number of the source port, below [`PORTS`].
    pub port: usize,
    /// Identifies the peer in the pong.
    pub number: u32,
    /// Its sequence number.
    pub seq: u32,
    /// This host's zone.
    pub zone: u32,
}

/// Sends what a round produces.
pub trait Transport {
    /// Sends a ping, and returns when it left; `None` if it did not.
    fn ping(&mut self, ping: &DuePing) -> Option<Moment>;

    /// Sends a report.
    fn report(&mut self, route: &Route, bytes: &[u8]);
}

#[derive(Debug)]
struct Session {
    route: Route,
    /// The header of the last assignment.
    header: Header,
    assignment: Assignment,
    /// The time between two rounds, ns.
    interval: u64,
    assigned: Moment,
    next_report: Moment,
    is_interrupted: bool,
}

impl Session {
    const fn period(&self) -> u64 {
        self.interval * PERIOD as u64
    }
}

/// The state of the mesh on one host.
#[derive(Debug)]
pub struct MeshAgent {
    /// Random for each run; `None`: the host does not take part.
    secret: Option<Key>,
    sessions: Vec<Session>,
    peers: Vec<Peer>,
    arrivals: Arrivals,
    invitations: Limit<INVITATIONS>,
    next_number: u32,
    round: u32,
    next_round: Moment,
}

impl MeshAgent {
    /// Creates an agent without peers. Without a `secret`, which must be random, it refuses to take part.
    pub fn new(secret: Option<Key>) -> Self {
        Self {
            secret,
            sessions: Vec::new(),
            peers: Vec::new(),
            arrivals: Arrivals::default(),
            invitations: Limit::default(),
            next_number: 0,
            round: 0,
            next_round: Moment(0),
        }
    }

    /// Returns the number of peers.
    pub fn peers(&self) -> usize {
        self.peers.len()
    }

    /// Returns when [`MeshAgent::round`] is due; `None` while no monitor has assigned anything.
    pub fn next_round(&self) -> Option<Moment> {
        (!self.sessions.is_empty()).then_some(self.next_round)
    }

    /// Processes a verified message, and returns the answer. Peers that `may_ping` rejects are left out.
    pub fn hear(
        &mut self,
        (header, body): (Header, Body),
        route: Route,
        now: Moment,
        may_ping: impl Fn(IpAddr) -> bool,
    ) -> Option<Vec<u8>> {
        // Everybody knows the all-zero key.
        let cookie = self.cookie(route.monitor).filter(|_| !route.key.is_zero());
        match body {
            Body::Invitation if self.invitations.allows(now.0) => {
                let flags = match cookie {
                    None => Report::REFUSED,
                    Some(_) if self.sessions.is_empty() => Report::INTERRUPTED,
                    Some(_) => 0,
                };
                let header = Header {
                    cookie: cookie.unwrap_or_default(),
                    time: now.0 / MILLISECOND,
                    ..header
                };
                let hello = Report { flags: flags | Report::HELLO, ..Report::default() };
                Some(wire::encode(&header, &Body::Report(hello), &route.key))
            }
            Body::Assignment(mut assignment) if cookie == Some(header.cookie) => {
                let peers = &mut assignment.peers;
                peers.retain(|(_, peer)| peer.port() != 0 && may_ping(peer.ip()));
                self.accept(header, assignment, route, now);
                None
            }
            _ => None,
        }
    }

    /// Only a monitor that receives at its address learns its cookie, so reports cannot be directed at a third party.
    fn cookie(&self, monitor: SocketAddr) -> Option<u64> {
        let secret = self.secret.as_ref()?;
        Some(siphash24_bytes(secret, monitor.to_string().as_bytes()))
    }

    fn accept(&mut self, header: Header, assignment: Assignment, route: Route, now: Moment) {
        let age = (now.0 / MILLISECOND).checked_sub(header.time);
        let mut sessions = self.sessions.iter();
        let known = sessions.position(|session| session.route.monitor == route.monitor);
        let is_replay = known.is_some_and(|at| self.sessions[at].header.time >= header.time);
        if age.is_none_or(|age| Duration::from_millis(age) > FRESH) || is_replay {
            return;
        }
        let [least, most] =
            [crate::INTERVALS.start(), crate::INTERVALS.end()].map(|time| time.as_nanos() as u64);
        let interval = (u64::from(assignment.interval) * MILLISECOND).clamp(least, most);
        if self.sessions.is_empty() {
            self.next_round = self.next_round.max(now);
        }
        let old = known.map(|at| self.sessions.remove(at));
        if self.sessions.len() == MAX_SESSIONS {
            self.sessions.remove(0);
        }
        // Agents that are invited together must not report together.
        let phase = u64::from(PERIOD / 2) + 1 + header.cookie % u64::from(PERIOD);
        let first_report = now + interval * phase;
        self.sessions.push(Session {
            route,
            header,
            assignment,
            interval,
            assigned: now,
            next_report: old.as_ref().map_or(first_report, |old| old.next_report),
            is_interrupted: old.is_some_and(|old| old.is_interrupted),
        });
        self.update_peers();
    }

    /// Sets the peers to the union of all sessions, the newest first. Each IP address gets one ping per round, even with several
    /// ports.
    fn update_peers(&mut self) {
        let mut known = std::mem::take(&mut self.peers);
        for session in self.sessions.iter().rev() {
            for &(_, address) in &session.assignment.peers {
                let is_listed = self.peers.iter().any(|peer| peer.address.ip() == address.ip());
                if is_listed || self.peers.len() == MAX_PEERS {
                    continue;
                }
                let kept = known.extract_if(.., |peer| peer.address == address).next();
                let mut peer = kept.unwrap_or_else(|| {
                    self.next_number = self.next_number.wrapping_add(1);
                    Peer::new(address, self.next_number, session.route)
                });
                peer.route = session.route;
                peer.zone = session.assignment.zone;
                self.peers.push(peer);
            }
        }
    }

    /// Processes a verified pong from `source`, which the kernel received at that moment.
    pub fn hear_pong(&mut self, pong: &Message, source: SocketAddr, received: Moment) {
        let mut peers = self.peers.iter_mut();
        if let Some(peer) = peers.find(|peer| peer.number == pong.target && peer.address == source)
        {
            peer.answer(pong.seq, received, pong.sent.saturating_sub(pong.received));
        }
    }

    /// Notes a verified ping of another agent, which the kernel `received` and the reflector answers `now`.
    pub fn hear_ping(&mut self, ping: &Message, received: Moment, now: Moment) {
        if let Some(zone) = wire::zone_of_ping(ping).filter(|_| !self.sessions.is_empty()) {
            self.arrivals.note(ping, zone, received);
            if now.since(received) > nanos(STALL) {
                self.interrupt();
            }
        }
    }

    /// Forgets the latest pings, because their loss may be this host's fault.
    pub fn interrupt(&mut self) {
        self.peers.iter_mut().for_each(Peer::forget);
        self.arrivals = Arrivals::default();
        for session in &mut self.sessions {
            session.is_interrupted = true;
        }
    }

    /// Judges the pings that have timed out, reports, and pings. All pongs that have arrived must have been heard before. Sessions
    /// end when they have expired, or when their key is not among `keys`.
    pub fn round(&mut self, now: Moment, keys: &[Key; 2], transport: &mut impl Transport) {
        let is_late = now.since(self.next_round) > nanos(STALL);
        if is_late {
            self.interrupt();
        }
        let sessions = self.sessions.len();
        self.sessions.retain(|session| {
            now.since(session.assigned) < session.period() * u64::from(LEASE)
                && keys.contains(&session.route.key)
        });
        if self.sessions.len() < sessions {
            self.update_peers();
        }
        let Some(wanted) = self.sessions.iter().map(|session| session.interval).min() else {
            return;
        };
        let least = self.peers.len() as u64 * 1_000 * MILLISECOND / u64::from(crate::MOST_PINGS);
        let interval = wanted.max(least);
        // Rounds keep their phase, but never catch up in a burst.
        let next = self.next_round + interval;
        self.next_round = if next > now { next } else { now + interval };
        self.round = self.round.wrapping_add(1);
        for peer in &mut self.peers {
            peer.judge(now);
        }
        self.report(now, interval, transport);
        for peer in &mut self.peers {
            peer.ping(self.round, transport);
        }
    }

    fn report(&mut self, now: Moment, interval: u64, transport: &mut impl Transport) {
        for session in &mut self.sessions {
            if now + interval / 2 < session.next_report {
                continue;
            }
            session.next_report = now + session.period();
            let peers = session.assignment.peers.iter();
            let peers = peers.filter_map(|&(number, address)| {
                let peer = self.peers.iter().find(|peer| peer.address == address)?;
                peer.report(number, now)
            });
            let mut report = Report {
                flags: 0,
                peers: peers.collect(),
                arrivals: self.arrivals.report(now, interval),
            };
            if now.since(session.assigned) >= session.period() * u64::from(RENEWAL) {
                report.flags |= Report::RENEW;
            }
            if std::mem::take(&mut session.is_interrupted) {
                report.flags |= Report::INTERRUPTED;
            }
            let header = Header { time: now.0 / MILLISECOND, ..session.header };
            let bytes = wire::encode(&header, &Body::Report(report), &session.route.key);
            transport.report(&session.route, &bytes);
        }
    }
}
