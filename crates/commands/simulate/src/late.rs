//! Answers for late hosts: the XDP program leaves their pings to this socket, which answers after a delay.

use std::{
    collections::VecDeque,
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use heartprobe_agent::reflector::{OPTIONS, listen};
use heartprobe_net::udp::{Inbox, Outbox, Socket, Waker, wait};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use probe_common::{
    icmp,
    maps::{ProbeKind, Reflector},
    stamp::{STAMP_PORT, StampPacket},
    wire::{Packet, REFLECTOR_PORT},
};

/// How many pings and pongs one system call handles.
const BATCH: usize = 64;

/// The longest time between two turns of the loop, ns.
const IDLE: u64 = 1_000_000_000;

/// The longest pause between two turns, ns. Without one the loop would wake for every ping and pong, and slow the monitor down.
const PAUSE: u64 = 10_000_000;

/// A running reflector for late hosts.
pub struct LateHosts {
    shared: Arc<LateQueue>,
    waker: Waker,
    thread: JoinHandle<io::Result<()>>,
}

/// Shared by the loop and its owner.
#[derive(Default)]
struct LateQueue {
    stop: AtomicBool,
    too_late: AtomicU64,
}

/// A pong that waits for its time.
struct LatePong {
    /// When to send it.
    due: Moment,
    to: SocketAddr,
    from: Option<IpAddr>,
    bytes: Vec<u8>,
}

/// Opens the socket that gets all pings of this kind, as far as the XDP program leaves them to the network stack.
pub fn open(probe: ProbeKind, is_ipv6: bool) -> io::Result<Socket> {
    let port = match probe {
        ProbeKind::Heartprobe => REFLECTOR_PORT,
        ProbeKind::Stamp => STAMP_PORT,
        ProbeKind::Icmp => return Socket::open_icmp_requests(is_ipv6, &OPTIONS),
    };
    listen(if is_ipv6 {
        SocketAddr::from(([0; 8], port))
    } else {
        SocketAddr::from(([0; 4], port))
    })
}

impl LateHosts {
    /// Starts to answer pings at this socket, each `delay` after it arrived. Pongs are useless after `timeout`. Both in ns.
    pub fn start(
        socket: Socket,
        probe: ProbeKind,
        reflector: Reflector,
        delay: u64,
        timeout: u64,
    ) -> io::Result<Self> {
        let shared = Arc::new(LateQueue::default());
        let waker = Waker::new()?;
        let thread = thread::Builder::new().name("late hosts".into()).spawn({
            let shared = shared.clone();
            let waker = waker.clone();
            move || serve(&socket, probe, &reflector, [delay, timeout], &shared, &waker)
        })?;
        Ok(Self { shared, waker, thread })
    }

    /// Returns how many pongs could not be sent in time, which is not the monitor's fault.
    pub fn too_late(&self) -> u64 {
        self.shared.too_late.load(Relaxed)
    }

    /// Stops it.
    ///
    /// # Errors
    /// The error that ended it earlier, if there was one.
    pub fn stop(self) -> io::Result<()> {
        self.shared.stop.store(true, Relaxed);
        self.waker.wake();
        self.thread.join().unwrap_or_else(|_| Err(io::Error::other("its thread panicked")))
    }
}

fn serve(
    socket: &Socket,
    probe: ProbeKind,
    reflector: &Reflector,
    [delay, timeout]: [u64; 2],
    shared: &LateQueue,
    waker: &Waker,
) -> io::Result<()> {
    let mut inbox = Inbox::new(BATCH);
    let mut outbox = Outbox::new();
    // All wait equally long, so they are due in the order of their arrival.
    let mut waiting: VecDeque<LatePong> = VecDeque::new();
    let pause = Duration::from_nanos(PAUSE.min(delay.min(timeout - delay) / 16));
    while !shared.stop.load(Relaxed) {
        thread::sleep(pause);
        let next = waiting.front().map_or(Moment(u64::MAX), |pong| pong.due);
        wait([socket], waker, next.min(clock::monotonic() + IDLE))?;
        while socket.receive(&mut inbox)? > 0 {
            for ping in inbox.datagrams() {
                waiting.extend(answer(ping.bytes, probe, reflector).map(|bytes| LatePong {
                    due: ping.received + delay,
                    to: ping.source,
                    from: ping.local,
                    bytes,
                }));
            }
        }
        let dropped = socket.take_dropped();
        shared.too_late.fetch_add(dropped.into(), Relaxed);
        let failed = send_due(socket, &mut outbox, &mut waiting, timeout - delay);
        shared.too_late.fetch_add(failed, Relaxed);
    }
    Ok(())
}

/// Returns the answer to a ping, if it is one.
fn answer(ping: &[u8], probe: ProbeKind, reflector: &Reflector) -> Option<Vec<u8>> {
    match probe {
        ProbeKind::Heartprobe => {
            let pong = reflector.answer(&Packet::from_bytes(ping).ok()?, 0, 0);
            Some(pong.ok()?.to_bytes().into())
        }
        ProbeKind::Stamp => {
            let request = StampPacket::from_bytes(ping.try_into().ok()?);
            Some(request.answer(0, 0, 0)?.to_bytes().into())
        }
        ProbeKind::Icmp => Some(icmp::reply(ping)?.into()),
    }
}

/// Sends the pongs that are due. Returns how many were not sent, or were due for longer than `patience`, ns.
fn send_due(
    socket: &Socket,
    outbox: &mut Outbox,
    waiting: &mut VecDeque<LatePong>,
    patience: u64,
) -> u64 {
    let now = clock::monotonic();
    let mut failed = 0;
    while waiting.front().is_some_and(|pong| pong.due <= now) {
        while outbox.len() < BATCH
            && let Some(pong) = waiting.pop_front_if(|pong| pong.due <= now)
        {
            failed += u64::from(now - pong.due > patience);
            outbox.push(pong.to, pong.from, pong.bytes);
        }
        failed += socket.flush(outbox) as u64;
    }
    failed
}
