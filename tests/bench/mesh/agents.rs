//! One thread that answers and reports for all hosts of a mesh. They do not ping each other: their reports are made up.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use heartprobe_mesh_agent::{
    wire,
    wire::{Arrival, Body, Header, LONGEST, PeerReport, Report},
};
use heartprobe_net::udp::{Inbox, Outbox, ReceivedDatagram, Socket, SocketOptions};
use heartprobe_tests::{net::Namespace, worker::Worker};
use probe_common::{maps::Reflector, siphash::Key, wire::Packet};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

/// The address of the first host, and the hosts of a rack.
pub const FIRST: u32 = Ipv4Addr::new(10, 0, 0, 1).to_bits();
pub const RACK: u32 = 40;

/// That of [`write_key`](heartprobe_tests::sites::write_key).
const KEYS: [Key; 2] = [Key::from_bytes([0x55; 16]); 2];

const BATCH: usize = 64;

/// Between two reports of an agent, and until it asks for a new assignment, ms.
const PERIOD: u64 = 10_000;
const RENEWAL: u64 = heartprobe_mesh_agent::RENEWAL as u64 * PERIOD;

/// Leads from one host to the next that reports, so that a rack does not report at once: a prime above the number of hosts.
const STRIDE: u64 = 1_299_709;

/// Room for the default number of peers, and the pinned ones.
const PEERS: usize = 12;

/// The thread, which ends when this is dropped.
pub struct SimulatedAgents {
    cut_rack: Arc<AtomicU32>,
    _worker: Worker,
}

#[derive(Clone, Default)]
struct Session {
    header: Header,
    zone: u32,
    /// The monitor's number and the rack of each peer.
    peers: [Option<[u32; 2]>; PEERS],
}

struct Simulation {
    socket: Socket,
    outbox: Outbox<LONGEST>,
    /// In the order in which they report, or else cache misses would take the simulation a core.
    sessions: Vec<Session>,
    /// The place of each host in that order.
    places: Vec<u32>,
    monitor: Option<SocketAddr>,
    random: SmallRng,
    /// The rack that is cut off, and since when, ms.
    cut: (u32, u64),
}

impl SimulatedAgents {
    pub fn start(namespace: &Namespace, hosts: u32) -> Self {
        let options = SocketOptions {
            receive_buffer: 64 << 20,
            send_buffer: 64 << 20,
            local_address: true,
            rejections: false,
        };
        let socket =
            namespace.enter(|| Socket::bind((Ipv4Addr::UNSPECIFIED, 4862).into(), &options));
        let mut places = vec![0; hosts as usize];
        for place in 0..hosts {
            places[(u64::from(place) * STRIDE % u64::from(hosts)) as usize] = place;
        }
        let simulation = Simulation {
            places,
            socket: socket.expect("the namespace is ours"),
            outbox: Outbox::default(),
            sessions: vec![Session::default(); hosts as usize],
            monitor: None,
            random: SmallRng::seed_from_u64(1),
            cut: (u32::MAX, 0),
        };
        let cut_rack = Arc::new(AtomicU32::new(u32::MAX));
        Self {
            _worker: simulation.start(cut_rack.clone()),
            cut_rack,
        }
    }

    /// Cuts a rack off from all others.
    pub fn cut_off(&self, rack: u32) {
        self.cut_rack.store(rack, Relaxed);
    }
}

fn host_at(ip: IpAddr) -> Option<u32> {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().checked_sub(FIRST),
        IpAddr::V6(_) => None,
    }
}

impl Simulation {
    fn start(mut self, cut_rack: Arc<AtomicU32>) -> Worker {
        let (began, hosts) = (Instant::now(), self.sessions.len() as u64);
        let (mut inbox, mut next) = (Inbox::<LONGEST>::with_room(BATCH), 0);
        Worker::repeat(move || {
            let now = began.elapsed().as_millis() as u64 + 1;
            if self.cut.0 != cut_rack.load(Relaxed) {
                self.cut = (cut_rack.load(Relaxed), now);
            }
            let received = self.socket.receive(&mut inbox).unwrap_or(0);
            for datagram in inbox.datagrams() {
                self.hear(&datagram, now);
            }
            self.socket.flush(&mut self.outbox);
            let due = (now * hosts / PERIOD).min(next + BATCH as u64);
            for turn in next..due {
                self.report((turn * STRIDE % hosts) as u32, (turn % hosts) as usize, now);
            }
            self.socket.flush(&mut self.outbox);
            if received < BATCH && due - next < BATCH as u64 {
                thread::sleep(Duration::from_millis(1));
            }
            next = due;
        })
    }

    fn hear(&mut self, datagram: &ReceivedDatagram<'_>, now: u64) {
        let (source, local) = (datagram.source, datagram.local);
        let place = local
            .and_then(host_at)
            .and_then(|host| self.places.get(host as usize));
        match (wire::decode(datagram.bytes, &KEYS), place) {
            (Ok((header, Body::Invitation, key)), _) => {
                let hello = Report {
                    flags: Report::HELLO,
                    ..Report::default()
                };
                self.outbox.push(
                    source,
                    local,
                    wire::encode(
                        &Header {
                            time: now,
                            ..header
                        },
                        &Body::Report(hello),
                        &key,
                    ),
                );
            }
            (Ok((header, Body::Assignment(assignment), _)), Some(&place)) => {
                let mut peers = assignment
                    .peers
                    .iter()
                    .filter_map(|(number, peer)| Some([*number, host_at(peer.ip())? / RACK]));
                self.sessions[place as usize] = Session {
                    header,
                    zone: assignment.zone,
                    peers: std::array::from_fn(|_| peers.next()),
                };
                self.monitor = Some(source);
            }
            _ => {
                let reflector = Reflector {
                    keys: KEYS,
                    ..Reflector::default()
                };
                if let Ok(Ok(pong)) =
                    Packet::from_bytes(datagram.bytes).map(|ping| reflector.answer(&ping, 0, 0))
                {
                    self.outbox.push(source, local, pong.to_bytes());
                }
            }
        }
    }

    fn report(&mut self, host: u32, place: usize, now: u64) {
        let session = &self.sessions[place];
        let Some(monitor) = self.monitor.filter(|_| session.peers[0].is_some()) else {
            return;
        };
        let peers = session.peers.iter().flatten().map(|&[peer, rack]| {
            let is_cut = (rack == self.cut.0) != (host / RACK == self.cut.0);
            let streak = if is_cut {
                ((now - self.cut.1) / 1_000).saturating_sub(1).min(200) as u8
            } else {
                0
            };
            PeerReport {
                peer,
                sent: 10,
                lost: streak
                    .min(10)
                    .max(self.random.random_ratio(1, 1_000).into()),
                streak,
                has_answered: true,
                has_bad_port: false,
                silence: 10 * (u16::from(streak) + 1),
                delay: if streak >= 10 {
                    0
                } else {
                    self.random.random_range(200..300)
                },
            }
        });
        let arrival = Arrival {
            zone: session.zone,
            sent: 10,
            lost: 0,
        };
        let report = Report {
            flags: if now - session.header.time >= RENEWAL {
                Report::RENEW
            } else {
                0
            },
            peers: peers.collect(),
            arrivals: vec![arrival; 10],
        };
        let bytes = wire::encode(
            &Header {
                time: now,
                ..session.header
            },
            &Body::Report(report),
            &KEYS[0],
        );
        self.outbox.push(
            monitor,
            Some(Ipv4Addr::from_bits(FIRST + host).into()),
            bytes,
        );
    }
}
