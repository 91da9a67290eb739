//! A simulated host: a thread with a socket in the fleet's namespace, whose behaviour can be changed at any time.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    net::{IpAddr, SocketAddr, UdpSocket},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use probe_common::{
    siphash::Key,
    wire::{Kind, Packet, REFLECTOR_PORT},
};

use crate::{
    behaviour::{Behaviour, Ping, Reply, answer},
    daemon::{Daemon, State},
    net::{Namespace, Net},
    worker::{NAP, Worker, locked},
};

/// A host that answers until told otherwise; stops when dropped.
#[derive(Debug)]
pub struct Host {
    shared: Arc<Shared>,
    _worker: Worker,
}

struct Shared {
    behaviour: Mutex<Behaviour>,
    pings: AtomicU64,
}

impl Host {
    /// Returns a host of an unkeyed fleet at this address.
    pub fn start(namespace: &Namespace, address: &str) -> Self {
        Self::with_key(namespace, address, Key::default())
    }

    /// Starts a host of an unkeyed fleet and a monitor with this configuration, and waits until the host is up.
    pub fn watched<'net>(net: &'net Net, address: &str, config: &str) -> (Self, Daemon<'net>) {
        let host = Self::start(&net.fleet, address);
        let daemon = Daemon::run(&net.monitor, config);
        daemon.until_state(address, State::Up);
        (host, daemon)
    }

    /// Returns a host that takes pings with this key alone, and answers with it.
    pub fn with_key(namespace: &Namespace, address: &str, key: Key) -> Self {
        let ip: IpAddr = address.parse().expect("an IP address");
        let at = SocketAddr::new(ip, REFLECTOR_PORT);
        let mut sockets =
            namespace.enter(|| Sockets::new(at)).unwrap_or_else(|error| panic!("{at}: {error}"));
        let shared = Arc::new(Shared { behaviour: Mutex::new(answer()), pings: AtomicU64::new(0) });
        let thread_shared = shared.clone();
        // Strangers' sockets are opened when a behaviour first needs them: the thread has to be born in the namespace.
        let mut waiting = Vec::new();
        let turn = move || thread_shared.serve(at, key, &mut sockets, &mut waiting);
        Self { shared, _worker: namespace.enter(|| Worker::repeat(turn)) }
    }

    /// From now on the host behaves like this.
    pub fn now(&self, behaviour: Behaviour) {
        *locked(&self.shared.behaviour) = behaviour;
    }

    /// Returns how many rightly signed pings have reached it.
    pub fn pings(&self) -> u64 {
        self.shared.pings.load(Relaxed)
    }
}

impl Shared {
    /// Sends the replies that are due, and takes in the next ping.
    fn serve(
        &self,
        at: SocketAddr,
        key: Key,
        sockets: &mut Sockets,
        waiting: &mut Vec<(Instant, SocketAddr, Reply)>,
    ) {
        let now = Instant::now();
        for (_, to, reply) in waiting.extract_if(.., |(due, ..)| *due <= now) {
            // As on a real network, a reply that does not get through is lost.
            let _ = sockets.send(&reply, to);
        }
        let due = waiting.iter().map(|(due, ..)| due.saturating_duration_since(now)).min();
        let Some((packet, from)) = sockets.receive(due.unwrap_or(NAP).min(NAP)) else {
            return;
        };
        let Some(ping) = ping(&packet, key, at, from) else {
            return;
        };
        self.pings.fetch_add(1, Relaxed);
        let received = Instant::now();
        let replies = locked(&self.behaviour)(&ping).into_iter();
        waiting.extend(replies.map(|reply| (received + reply.after, from, reply)));
    }
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("pings", &self.pings).finish_non_exhaustive()
    }
}

fn ping(packet: &Packet, key: Key, at: SocketAddr, from: SocketAddr) -> Option<Ping> {
    let message = packet.message().ok()?;
    let ours = packet.signed_by(&key) && message.kind == Kind::Ping;
    ours.then_some(Ping { message, key, at, from })
}

/// The host's socket, and those that it answers from in others' names.
struct Sockets {
    own: UdpSocket,
    others: HashMap<SocketAddr, UdpSocket>,
}

impl Sockets {
    fn new(at: SocketAddr) -> io::Result<Self> {
        Ok(Self { own: UdpSocket::bind(at)?, others: HashMap::new() })
    }

    fn receive(&self, within: Duration) -> Option<(Packet, SocketAddr)> {
        // A timeout of zero would mean none at all.
        let within = within.max(Duration::from_micros(1));
        self.own.set_read_timeout(Some(within)).ok()?;
        let mut buffer = [0; 256];
        let (length, from) = self.own.recv_from(&mut buffer).ok()?;
        Some((Packet::from_bytes(&buffer[..length]).ok()?, from))
    }

    fn send(&mut self, reply: &Reply, to: SocketAddr) -> io::Result<usize> {
        let socket = match reply.from {
            None => &self.own,
            Some(from) => match self.others.entry(from) {
                Entry::Occupied(open) => open.into_mut(),
                Entry::Vacant(vacant) => vacant.insert(UdpSocket::bind(from)?),
            },
        };
        socket.send_to(&reply.bytes, to)
    }
}
