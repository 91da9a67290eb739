//! Decides which heartbeats and repeats are due, and verifies acks. Pure: no clock, no I/O.
//!
//! Services take turns in a shuffled order, because the phases of real agents are unrelated to the
//! monitor's rows. A heartbeat follows from the number of its turn, so none has to be stored.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use heartprobe_verdicts::{
    beat_sequence::{REPEATS, repeat_after},
    session::USUAL_TIMEOUT,
};
use probe_common::{
    address::Address,
    siphash::{Key, identity},
    wire::{Message, Packet},
};

use super::{
    log::{BEAT_INTERVAL, BeatLog},
    service_name,
};

/// An agent sends no repeats to a monitor that has left more heartbeats in a row unanswered.
const MAX_UNANSWERED: u8 = 3;

/// The most new heartbeats between two reads of the acks.
const MAX_BATCH: u64 = 128;

/// Turns that are later delay the whole schedule, because real agents send no burst to catch up.
const MAX_LAG: Duration = Duration::from_millis(500);

/// A CPU load of 20 %, and 40 % of the memory.
const HEALTH: u32 = (2_000 << 16) + 4_000;

/// A heartbeat or a repeat that is due.
#[derive(Clone, Copy, Debug)]
pub struct Transmission {
    /// The address of its host.
    pub host: Address,
    /// The number of its service. Services are numbered host by host.
    pub service: u32,
    /// Differs for each heartbeat and repeat of the service.
    pub serial: u32,
    /// The time, ns of the monotonic clock.
    pub at: u64,
}

/// What happens to a [`Transmission`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It is put on the wire.
    Sent,
    /// The network loses it, so it is repeated.
    Lost,
    /// The service or its host is down.
    Stopped,
}

/// What the agents have counted, for all monitors together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AgentCounts {
    /// Heartbeats, without repeats.
    pub beats: u64,
    /// Repeats of heartbeats that had no ack.
    pub repeats: u64,
    /// Heartbeats and repeats that were lost as simulated.
    pub lost: u64,
    /// Acks with the right addresses and bytes.
    pub acks: u64,
    /// All other answers, such as refusals.
    pub wrong_acks: u64,
    /// Heartbeats that were on the wire, and had no ack when the next one was due.
    pub unacknowledged: u64,
    /// How far their schedule was delayed, ns. The monitors then had less than the full load.
    pub delay: u64,
}

impl AgentCounts {
    /// Returns what was counted since `before`.
    pub const fn since(self, before: Self) -> Self {
        Self {
            beats: self.beats - before.beats,
            repeats: self.repeats - before.repeats,
            lost: self.lost - before.lost,
            acks: self.acks - before.acks,
            wrong_acks: self.wrong_acks - before.wrong_acks,
            unacknowledged: self.unacknowledged - before.unacknowledged,
            delay: self.delay - before.delay,
        }
    }
}

/// A service, at its place in the order of turns.
struct Sender {
    address: Address,
    host_identity: u64,
    service: u32,
    /// What became of its newest heartbeat.
    delivery: Delivery,
}

/// Consecutive turns, whose heartbeats are sent or repeated together.
struct Batch {
    due: u64,
    turns: Range<u64>,
    /// 0 for the first transmission.
    repeat: u8,
}

type Faults<'a> = &'a dyn Fn(Transmission) -> Delivery;

/// The heartbeats of all services.
pub(super) struct BeatSchedule {
    senders: Vec<Sender>,
    service_identities: Vec<u64>,
    monitors: Vec<SocketAddr>,
    /// For each sender and monitor, the heartbeats since the last ack.
    unanswered: Vec<u8>,
    /// When turn 0 was due.
    start: Option<u64>,
    next_turn: u64,
    /// The earliest first.
    repeats: VecDeque<Batch>,
    log: Arc<BeatLog>,
    pub(super) counts: AgentCounts,
}

impl BeatSchedule {
    pub(super) fn new(hosts: &[IpAddr], services: u32, monitors: Vec<SocketAddr>) -> Self {
        let service_identities: Vec<_> =
            (0..services).map(|number| identity(&service_name(number))).collect();
        let sender = |service| {
            let host = hosts[(service / services) as usize];
            Sender {
                address: host.into(),
                host_identity: identity(&host.to_string()),
                service,
                delivery: Delivery::Stopped,
            }
        };
        let mut senders: Vec<_> = (0..hosts.len() as u32 * services).map(sender).collect();
        // Identities are hashes. An agent sends for all its services at once.
        senders.sort_unstable_by_key(|sender| (sender.host_identity, sender.service));
        Self {
            unanswered: vec![0; senders.len() * monitors.len()],
            log: Arc::new(BeatLog::new(senders.iter().map(|sender| sender.service))),
            senders,
            service_identities,
            monitors,
            start: None,
            next_turn: 0,
            repeats: VecDeque::new(),
            counts: AgentCounts::default(),
        }
    }

    pub(super) fn log(&self) -> Arc<BeatLog> {
        self.log.clone()
    }

    /// Calls `send` with the monitor's number, the source and the packet of what is due at `now`.
    /// Returns whether more is due.
    pub(super) fn send(
        &mut self,
        now: u64,
        faults: Faults<'_>,
        send: &mut impl FnMut(usize, Address, &Packet),
    ) -> bool {
        // A backlog of repeats must not hold up new heartbeats, or the acks that would end it.
        for _ in 0..REPEATS {
            let Some(batch) = self.repeats.pop_front_if(|batch| batch.due <= now) else {
                break;
            };
            self.send_batch(batch.turns, batch.repeat, now, faults, send);
        }
        let start = self.start.get_or_insert(now);
        let sent =
            u128::from(self.next_turn) * BEAT_INTERVAL.as_nanos() / self.senders.len() as u128;
        let delay = (now - *start).saturating_sub((sent + MAX_LAG.as_nanos()) as u64);
        *start += delay;
        self.counts.delay += delay;
        let elapsed = u128::from(now - *start);
        let due = (elapsed * self.senders.len() as u128 / BEAT_INTERVAL.as_nanos()) as u64 + 1;
        let turns = self.next_turn..due.min(self.next_turn + MAX_BATCH);
        self.next_turn = turns.end;
        self.send_batch(turns, 0, now, faults, send);
        self.next_turn < due || self.repeats.front().is_some_and(|batch| batch.due <= now)
    }

    fn send_batch(
        &mut self,
        turns: Range<u64>,
        repeat: u8,
        now: u64,
        faults: Faults<'_>,
        send: &mut impl FnMut(usize, Address, &Packet),
    ) {
        let senders = self.senders.len() as u64;
        let mut awaits_ack = false;
        // A newer heartbeat replaces an older one.
        for turn in turns.start.max(self.next_turn.saturating_sub(senders))..turns.end {
            let place = (turn % senders) as usize;
            let seq = (turn / senders) as u32 + 1;
            awaits_ack |= self.transmit((place, seq), repeat, now, faults, send);
        }
        if awaits_ack && repeat < REPEATS {
            self.repeats.push_back(Batch {
                due: now + repeat_after(BEAT_INTERVAL).as_nanos() as u64,
                turns,
                repeat: repeat + 1,
            });
        }
    }

    /// Sends a heartbeat to the monitors that lack it. Returns whether there were any.
    fn transmit(
        &mut self,
        (place, seq): (usize, u32),
        repeat: u8,
        now: u64,
        faults: Faults<'_>,
        send: &mut impl FnMut(usize, Address, &Packet),
    ) -> bool {
        let is_new = repeat == 0;
        let links = place * self.monitors.len()..(place + 1) * self.monitors.len();
        let is_due = |unanswered: u8| is_new || (1..=MAX_UNANSWERED).contains(&unanswered);
        if !self.unanswered[links.clone()].iter().copied().any(is_due) {
            return false;
        }
        let packet = self.beat(place, seq).encode(&Key::default());
        let sender = &mut self.senders[place];
        let unanswered = &mut self.unanswered[links];
        let delivery = faults(Transmission {
            host: sender.address,
            service: sender.service,
            serial: seq * u32::from(REPEATS + 1) + u32::from(repeat),
            at: now,
        });
        let was_sent = sender.delivery == Delivery::Sent;
        if is_new && was_sent {
            let missing = unanswered.iter().filter(|&&count| count > 0);
            self.counts.unacknowledged += missing.count() as u64;
        }
        if is_new || !was_sent {
            sender.delivery = delivery;
            if delivery == Delivery::Sent {
                self.log.record(place, now);
            }
        }
        if delivery == Delivery::Stopped {
            unanswered.fill(0);
            return false;
        }
        let monitors = unanswered.iter_mut().enumerate();
        for (monitor, count) in monitors.filter(|(_, count)| is_due(**count)) {
            *count = count.saturating_add(is_new.into());
            self.counts.beats += u64::from(is_new);
            self.counts.repeats += u64::from(!is_new);
            match delivery {
                Delivery::Sent => send(monitor, sender.address, &packet),
                _ => self.counts.lost += 1,
            }
        }
        true
    }

    /// Returns a sender's heartbeat. Its epoch leads from an ack back to the sender.
    fn beat(&self, place: usize, seq: u32) -> Message {
        let sender = &self.senders[place];
        let services = &self.service_identities;
        let service = services[sender.service as usize % services.len()];
        let uptime = u64::from(seq).wrapping_mul(BEAT_INTERVAL.as_nanos() as u64);
        let beat = Message::beat(sender.host_identity, service, seq, place as u32 + 1, uptime);
        Message { health: HEALTH, boot: sender.host_identity as u32 | 1, ..beat.with_details() }
    }

    /// Takes an answer to a heartbeat.
    pub(super) fn receive(&mut self, from: SocketAddr, to: Option<IpAddr>, bytes: &[u8]) {
        if let Some(link) = self.verify(from, to, bytes) {
            self.unanswered[link] = 0;
            self.counts.acks += 1;
        } else {
            self.counts.wrong_acks += 1;
        }
    }

    /// Returns the index into `unanswered` if this is exactly the ack of a heartbeat.
    fn verify(&self, from: SocketAddr, to: Option<IpAddr>, bytes: &[u8]) -> Option<usize> {
        let monitor = self.monitors.iter().position(|&known| known == from)?;
        let packet = Packet::from_bytes(bytes).ok()?;
        let Message { epoch, seq, .. } = packet.message().ok()?;
        let place = epoch.checked_sub(1)? as usize;
        let turn = u64::from(seq.checked_sub(1)?) * self.senders.len() as u64 + place as u64;
        if self.senders.get(place)?.address != Address::from(to?) || turn >= self.next_turn {
            return None;
        }
        let beat = self.beat(place, seq);
        let [interval, session] =
            [BEAT_INTERVAL, USUAL_TIMEOUT].map(|time| time.as_millis() as u32);
        let is = |ack: Message| ack.encode(&Key::default()) == packet;
        let is_right = is(beat.ack_expecting(interval, session))
            || self.monitors.len() > 1 && is(beat.ack_elsewhere());
        is_right.then_some(place * self.monitors.len() + monitor)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 18, 0, 0));
    const MONITOR: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 4863);

    /// Returns what is sent during these seconds.
    fn play(schedule: &mut BeatSchedule, seconds: Range<u64>, delivery: Delivery) -> Vec<Message> {
        let mut sent = Vec::new();
        for tick in seconds.start * 100..seconds.end * 100 {
            schedule.send(1 + tick * 10_000_000, &|_| delivery, &mut |_, _, packet| {
                sent.push(packet.message().unwrap());
            });
        }
        sent
    }

    #[test]
    fn heartbeats_are_repeated_until_the_monitor_counts_as_silent() {
        let mut schedule = BeatSchedule::new(&[HOST], 1, vec![MONITOR]);
        let sent = play(&mut schedule, 0..25, Delivery::Sent);
        let copies: Vec<_> = sent.chunk_by(|a, b| a == b).map(<[_]>::len).collect();
        assert_eq!(copies, [6, 6, 6, 1, 1]);
        assert_eq!(schedule.counts.unacknowledged, 4);
    }

    #[test]
    fn lost_heartbeat_is_logged_when_its_repeat_is_sent() {
        let mut schedule = BeatSchedule::new(&[HOST], 1, vec![MONITOR]);
        assert_eq!(play(&mut schedule, 0..1, Delivery::Lost), []);
        assert_eq!(play(&mut schedule, 1..3, Delivery::Sent).len(), 2);
        assert_eq!(play(&mut schedule, 3..20, Delivery::Stopped), []);
        assert_eq!(schedule.log.latest(0) / 1_000_000, 1_680);
    }

    #[test]
    fn only_the_exact_ack_ends_the_repeats() {
        let mut schedule = BeatSchedule::new(&[HOST], 1, vec![MONITOR]);
        let beat = play(&mut schedule, 0..1, Delivery::Sent)[0];
        let bytes = |ack: Message| ack.encode(&Key::default()).to_bytes();
        let right = bytes(beat.ack_expecting(5_000, 15_000));
        let mut wrong_tag = right;
        wrong_tag[63] ^= 1;
        for wrong in [wrong_tag, bytes(beat.ack()), bytes(beat.ack_elsewhere())] {
            schedule.receive(MONITOR, Some(HOST), &wrong);
        }
        schedule.receive(MONITOR, Some(MONITOR.ip()), &right);
        schedule.receive((MONITOR.ip(), 1).into(), Some(HOST), &right);
        assert_eq!(play(&mut schedule, 1..2, Delivery::Sent), [beat]);
        schedule.receive(MONITOR, Some(HOST), &right);
        assert_eq!(play(&mut schedule, 2..5, Delivery::Sent), []);
        assert_eq!((schedule.counts.acks, schedule.counts.wrong_acks), (1, 5));
    }
}
