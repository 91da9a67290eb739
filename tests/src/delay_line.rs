//! A delay line: delays or drops the pings to 198.18.64.0/18, and logs what it really did.
//!
//! It answers signed pings and any program's ICMP echo requests, and needs no netem. A busy machine
//! sends replies later than planned, so tests compare with the log, which has the kernel's time of
//! each frame.
//!
//! Retries look like scheduled pings. But a monitor pings its hosts in turn, so each host gets one
//! scheduled ping in each [round](Arrival::round). A link whose behaviour depends on the round has
//! a known loss, however often it is retried.

mod rounds;

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    net::Ipv4Addr,
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use heartprobe_os::clock;
use probe_common::{
    icmp,
    siphash::Key,
    wire::{Kind, LEN, Message, Packet},
};

use self::rounds::Rounds;
use crate::{
    frame::{Datagram, Wrapping},
    net::Namespace,
    packet::{Frame, Frames},
    worker::{NAP, Worker, locked},
};

/// Offsets in an untagged frame of IPv4 without options.
const ETHER_TYPE: usize = 12;
const TTL: usize = 22;
const PROTOCOL: usize = 23;
const SOURCE: usize = 26;
const DESTINATION: usize = 30;
const PAYLOAD: usize = 34;

/// A ping with a TTL up to this one traces a path. The others have 64.
const MAX_TRACE_TTL: u8 = 32;

/// What signed replies report: 10 % CPU load and 20 % of the memory.
const HEALTH: u32 = (1_000 << 16) + 2_000;

/// A ping as it reaches the line.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The address that was pinged.
    pub host: Ipv4Addr,
    /// The time since the line's first ping.
    pub elapsed: Duration,
    /// The round of pings to this host's /24. The pings to its first address count them.
    pub round: u32,
}

/// What the line did with a ping.
#[derive(Clone, Copy, Debug)]
pub struct LoggedPing {
    /// The ping.
    pub arrival: Arrival,
    /// The address that sent it.
    pub source: Ipv4Addr,
    /// When it arrived, since the Unix epoch.
    pub time: Duration,
    /// How long before that the monitor stamped it. It is zero for other programs.
    pub send_delay: Duration,
    /// The part of the delay before the host's timestamps in the reply; `None`: it has none.
    pub forward_delay: Option<Duration>,
    /// How long after its arrival the reply left; `None`: it has not.
    pub rtt: Option<Duration>,
    /// How long after its arrival the kernel had delivered the reply. A virtual machine can stall
    /// between the two ends of a veth pair.
    pub delivered_within: Duration,
}

/// A running delay line, which stops when it is dropped.
#[derive(Debug)]
pub struct DelayLine {
    log: Arc<Mutex<Log>>,
    _workers: [Worker; 2],
}

#[derive(Debug, Default)]
struct Log {
    pings: Vec<LoggedPing>,
    /// The replies that have not left yet, with the positions of their pings.
    waiting: HashMap<Vec<u8>, usize>,
    /// The positions of the pings that trace a path.
    traces: HashSet<usize>,
    /// By the third byte of the address.
    rounds: HashMap<u8, Rounds>,
}

/// When a reply is due, since the Unix epoch, the position of its ping, and its frame.
type PlannedReply = (Duration, usize, Vec<u8>);

impl DelayLine {
    /// Starts a line for an unkeyed fleet. `link` returns a ping's delay, or `None` to drop it.
    pub fn start(
        fleet: &Namespace,
        link: impl FnMut(Arrival) -> Option<Duration> + Send + 'static,
    ) -> Self {
        Self::with_key(fleet, Key::default(), link)
    }

    /// Starts a line for a fleet with this key.
    pub fn with_key(
        fleet: &Namespace,
        key: Key,
        mut link: impl FnMut(Arrival) -> Option<Duration> + Send + 'static,
    ) -> Self {
        let tap = Frames::open_both_ways(fleet);
        let log = Arc::<Mutex<Log>>::default();
        let (planned, replies) = mpsc::channel();
        let thread_log = log.clone();
        let receiver = Worker::repeat(move || {
            if let Some(frame) = tap.receive(NAP)
                && let Some(reply) = locked(&thread_log).add(&frame, &key, &mut link)
            {
                let _ = planned.send(reply);
            }
        });
        // A socket does not see its own frames, so the replies leave by another one.
        let sender = send_when_due(Frames::open(fleet), replies, log.clone());
        Self { log, _workers: [sender, receiver] }
    }

    /// Returns the pings so far, in the order of their arrival. Those that trace a path are left
    /// out, because they count in no figure.
    pub fn log(&self) -> Vec<LoggedPing> {
        let log = locked(&self.log);
        let pings = log.pings.iter().enumerate();
        pings
            .filter(|(position, _)| !log.traces.contains(position))
            .map(|(_, ping)| *ping)
            .collect()
    }
}

impl Log {
    /// Logs a ping or the departure of a reply. Returns the reply that a ping is to get.
    fn add(
        &mut self,
        frame: &Frame,
        key: &Key,
        link: impl FnOnce(Arrival) -> Option<Duration>,
    ) -> Option<PlannedReply> {
        let bytes = &frame.bytes;
        let time = frame.wall_time;
        if let Some(position) = self.waiting.remove(bytes) {
            let ping = &mut self.pings[position];
            ping.rtt = Some(time.saturating_sub(ping.time));
            return None;
        }
        let [198, 18, network @ 64..128, last] = *bytes.get(DESTINATION..PAYLOAD)? else {
            return None;
        };
        let message = signed_ping(bytes, key);
        let echo = echo_reply(bytes);
        if echo.is_none() && (message.is_none() || Datagram::parse(bytes).is_none()) {
            return None;
        }
        let host = Ipv4Addr::new(198, 18, network, last);
        let is_trace = bytes[TTL] <= MAX_TRACE_TTL;
        let rounds = self.rounds.entry(network).or_default();
        if !is_trace {
            rounds.add(last, time);
        }
        let arrival = Arrival {
            host,
            elapsed: time.saturating_sub(self.pings.first().map_or(time, |first| first.time)),
            round: rounds.of(last, time),
        };
        let stamped = message.map_or(time, |ping| Duration::from_nanos(ping.time + clock_offset()));
        let delay = link(arrival);
        // The directions differ, so that a reader cannot swap them or halve the round trip.
        let forward_delay = delay.filter(|_| echo.is_none()).map(|delay| delay / 4);
        self.pings.push(LoggedPing {
            arrival,
            source: Ipv4Addr::from(*bytes[SOURCE..].first_chunk::<4>()?),
            time,
            send_delay: time.saturating_sub(stamped),
            forward_delay,
            rtt: None,
            delivered_within: Duration::ZERO,
        });
        if is_trace {
            self.traces.insert(self.pings.len() - 1);
        }
        let due = time + delay?;
        let reply = echo.or_else(|| pong(bytes, message?, time + forward_delay?, key))?;
        let position = self.pings.len() - 1;
        self.waiting.insert(reply.clone(), position);
        Some((due, position, reply))
    }
}

/// Returns how far the wall clock is ahead of the monotonic one, ns. A preemption between the two
/// readings makes the difference too small.
fn clock_offset() -> u64 {
    let offset = || clock::realtime() - clock::monotonic().0;
    offset().max(offset())
}

fn send_when_due(
    wire: Frames,
    replies: mpsc::Receiver<PlannedReply>,
    log: Arc<Mutex<Log>>,
) -> Worker {
    let mut queue = BTreeSet::<PlannedReply>::new();
    Worker::repeat(move || {
        let now = Duration::from_nanos(clock::realtime());
        let wait = queue.first().map_or(NAP, |(due, ..)| due.saturating_sub(now));
        if !wait.is_zero() {
            queue.extend(replies.recv_timeout(wait.min(NAP)));
        } else if let Some((_, position, reply)) = queue.pop_first() {
            // A frame that does not leave stays unanswered in the log.
            let _ = wire.send(&reply);
            let delivered = Duration::from_nanos(clock::realtime());
            let ping = &mut locked(&log).pings[position];
            ping.delivered_within = delivered.saturating_sub(ping.time);
        }
    })
}

/// Returns the monitor's ping at the end of a frame of UDP or ICMP.
fn signed_ping(frame: &[u8], key: &Key) -> Option<Message> {
    let packet = Packet::from_bytes(frame.last_chunk::<LEN>()?).ok()?;
    let message = packet.message().ok()?;
    let is_valid = frame[PROTOCOL] == icmp::PROTOCOL[0] || packet.signed_by(key);
    (message.kind == Kind::Ping && is_valid).then_some(message)
}

fn pong(frame: &[u8], ping: Message, host_time: Duration, key: &Key) -> Option<Vec<u8>> {
    let stamp = host_time.as_nanos() as u64;
    let pong = ping.pong(HEALTH, 0, stamp, stamp);
    let answer = Datagram::parse(frame)?.answer(pong.encode(key).to_bytes().to_vec());
    Some(answer.frame(&Wrapping::default()))
}

fn echo_reply(frame: &[u8]) -> Option<Vec<u8>> {
    let [kind, _, high, low] = *frame.get(PAYLOAD..)?.first_chunk::<4>()?;
    let is_ipv4 = frame[ETHER_TYPE..].starts_with(&[0x08, 0x00, 0x45]);
    (is_ipv4 && frame[PROTOCOL] == icmp::PROTOCOL[0] && kind == icmp::REQUEST[0]).then(|| {
        let mut reply = frame.to_vec();
        // Swapping addresses preserves the checksum.
        reply[..ETHER_TYPE].rotate_left(6);
        reply[SOURCE..PAYLOAD].rotate_left(4);
        reply[PAYLOAD..PAYLOAD + 4].copy_from_slice(&icmp::reply_start(false, [high, low]));
        reply
    })
}
