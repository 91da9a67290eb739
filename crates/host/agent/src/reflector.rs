//! The reflector in user space: answers pings on this host, from the very address that was pinged, and pings other hosts for
//! monitors: as a witness, and in the mesh.

mod host;
mod kernel;
mod mesh;
mod padded;
mod peer_ping;
mod stamp;
mod witness;

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::JoinHandle,
    time::Duration,
};

use arc_swap::ArcSwap;
use heartprobe_mesh_agent::wire as mesh_wire;
use heartprobe_net::udp::{Inbox, Outbox, Socket, SocketOptions, Waker, wait};
use heartprobe_os::{clock, privileges, random};
use heartprobe_time::Moment;
use probe_common::{
    maps::{self, Reflection},
    wire::{LEN, Packet},
    witness::WitnessResult,
};

pub use self::{
    host::{HostReflector, ReflectorConfig},
    peer_ping::PeerPolicy,
};
use self::{
    mesh::MeshPinger,
    peer_ping::PeerPinger,
    stamp::StampReflector,
    witness::{Witness, WitnessMessage},
};

/// Pings that are answered at once.
const BATCH: usize = 64;

/// Room for pings that wait, bytes.
const BUFFER: usize = 4 << 20;

/// What the socket of a reflector needs.
pub const OPTIONS: SocketOptions = SocketOptions {
    receive_buffer: BUFFER,
    send_buffer: BUFFER,
    local_address: true,
    rejections: false,
};

/// Maximum number of batches read from one socket before the next socket's turn.
const MAX_READS: usize = 16;

/// The longest time between two turns of the loop.
const IDLE: Duration = Duration::from_secs(1);

/// The state that the loop shares with its owner.
pub struct Shared {
    /// Keys, health and boot of this host; may be changed while the loop runs.
    pub identity: ArcSwap<maps::Reflector>,
    counts: [AtomicU64; Reflection::ALL.len()],
    witnessed: [AtomicU64; WitnessResult::ALL.len()],
    overflows: AtomicU64,
    stop: AtomicBool,
}

impl Shared {
    /// Returns the number of pings for each result, indexed by `reflection as usize`.
    pub fn counts(&self) -> [u64; Reflection::ALL.len()] {
        self.counts.each_ref().map(|count| count.load(Relaxed))
    }

    /// Requests of monitors to ping another host so far, by their results in the order of [`WitnessResult::ALL`].
    pub fn witnessed(&self) -> [u64; WitnessResult::ALL.len()] {
        self.witnessed.each_ref().map(|count| count.load(Relaxed))
    }

    /// Pings that the kernel dropped because the socket's buffer was full.
    pub fn overflows(&self) -> u64 {
        self.overflows.load(Relaxed)
    }

    fn count(&self, fate: Reflection) {
        self.counts[fate as usize].fetch_add(1, Relaxed);
    }

    fn add_overflows(&self, socket: &Socket) {
        let dropped = socket.take_dropped();
        self.overflows.fetch_add(dropped.into(), Relaxed);
    }

    /// Adds a witness's message to those that are sent, and counts what it reports.
    fn push(&self, message: &WitnessMessage, outbox: &mut Outbox) {
        if let Some(result) = message.result {
            self.witnessed[result as usize - 1].fetch_add(1, Relaxed);
        }
        outbox.push(message.to, message.from, message.packet.to_bytes());
    }
}

/// A running reflector.
pub struct SocketReflector {
    /// What it shares.
    pub shared: Arc<Shared>,
    waker: Waker,
    thread: JoinHandle<io::Result<()>>,
}

/// Opens the socket that a reflector listens on.
pub fn listen(address: SocketAddr) -> io::Result<Socket> {
    Socket::bind(address, &OPTIONS)
}

impl SocketReflector {
    /// Starts to answer pings that reach `sockets`, and STAMP that reaches `stamp_sockets`.
    pub fn start(
        sockets: Vec<Socket>,
        stamp_sockets: Vec<Socket>,
        identity: maps::Reflector,
    ) -> io::Result<Self> {
        Self::start_with(sockets, stamp_sockets, identity, &PeerPolicy::default())
    }

    /// Works like [`Self::start`], with limits on which hosts it pings for monitors.
    pub fn start_with(
        sockets: Vec<Socket>,
        stamp_sockets: Vec<Socket>,
        identity: maps::Reflector,
        policy: &PeerPolicy,
    ) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            identity: ArcSwap::from_pointee(identity),
            counts: Default::default(),
            witnessed: Default::default(),
            overflows: AtomicU64::new(0),
            stop: AtomicBool::new(false),
        });
        let waker = Waker::new()?;
        let pinger = PeerPinger::new(random::epoch()?, policy);
        let witnesses = sockets.iter().map(|_| Witness::new(pinger.clone())).collect();
        let mesh = MeshPinger::new(pinger, policy)?;
        let stamp = StampReflector::new(stamp_sockets)?;
        let thread = std::thread::Builder::new().name("reflector".into()).spawn({
            let shared = shared.clone();
            let waker = waker.clone();
            move || {
                privileges::drop_capabilities();
                serve(&sockets, witnesses, mesh, stamp, &shared, &waker)
            }
        })?;
        Ok(Self { shared, waker, thread })
    }

    /// Returns whether the loop has ended, which happens only on request or on a fatal error.
    pub fn has_ended(&self) -> bool {
        self.thread.is_finished()
    }

    /// Stops the loop.
    ///
    /// # Errors
    /// The error that had already stopped it, if any.
    pub fn stop(self) -> io::Result<()> {
        self.shared.stop.store(true, Relaxed);
        self.waker.wake();
        self.thread
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("the reflector's thread panicked")))
    }
}

fn serve(
    sockets: &[Socket],
    mut witnesses: Vec<Witness>,
    mut mesh: MeshPinger,
    mut stamp: StampReflector,
    shared: &Shared,
    waker: &Waker,
) -> io::Result<()> {
    let mut inbox = Inbox::with_room(BATCH);
    let mut outbox = Outbox::new();
    while !shared.stop.load(Relaxed) {
        let ends = witnesses.iter().filter_map(Witness::next_end).chain(mesh.next_round());
        let idle = clock::monotonic() + IDLE;
        let readers = sockets.iter().chain(&stamp.sockets);
        wait(readers, waker, ends.fold(idle, Moment::min))?;
        for (number, (socket, witness)) in sockets.iter().zip(&mut witnesses).enumerate() {
            for _ in 0..MAX_READS {
                let count = socket.receive(&mut inbox)?;
                answer((number, socket), &inbox, &mut outbox, witness, &mut mesh, shared);
                socket.flush(&mut outbox);
                if count < BATCH {
                    break;
                }
            }
            let now = clock::monotonic();
            while let Some(report) = witness.end_next(now) {
                shared.push(&report, &mut outbox);
                if outbox.len() >= BATCH {
                    socket.flush(&mut outbox);
                }
            }
            socket.flush(&mut outbox);
            shared.add_overflows(socket);
        }
        stamp.answer(shared)?;
        mesh.run(sockets, shared);
    }
    Ok(())
}

fn answer(
    (number, socket): (usize, &Socket),
    inbox: &Inbox<{ mesh_wire::LONGEST }>,
    outbox: &mut Outbox,
    witness: &mut Witness,
    mesh: &mut MeshPinger,
    shared: &Shared,
) {
    let identity = shared.identity.load();
    let sent = clock::realtime();
    for datagram in inbox.datagrams() {
        if mesh_wire::is_mesh(datagram.bytes) {
            match mesh.hear(number, &datagram, &identity.keys) {
                Ok(Some(answer)) => outbox.push(datagram.source, datagram.local, answer),
                Ok(None) => {}
                Err(fate) => shared.count(fate),
            }
            continue;
        }
        if datagram.length > LEN {
            shared.count(padded::answer(socket, &datagram, &identity, sent));
            continue;
        }
        let packet = Packet::from_bytes(datagram.bytes);
        let pong = packet
            .map_err(|_| Reflection::Malformed)
            .and_then(|ping| identity.answer(&ping, datagram.received_realtime, sent));
        let fate = match (pong, packet) {
            (Ok(pong), ping) => {
                if let Ok(ping) = ping.and_then(|ping| ping.message()) {
                    mesh.hear_ping(&ping, &datagram, sent);
                }
                outbox.push(datagram.source, datagram.local, pong.to_bytes());
                Reflection::Answered
            }
            (Err(Reflection::Malformed), Ok(packet)) => {
                match witness.hear(&packet, &datagram, &identity) {
                    Ok(message) => {
                        if let Some(message) = message {
                            shared.push(&message, outbox);
                        }
                        continue;
                    }
                    Err(fate) => fate,
                }
            }
            (Err(fate), _) => fate,
        };
        shared.count(fate);
    }
}

#[cfg(test)]
mod tests;
