//! Finds out which monitors of a cluster are there, by the SWIM protocol of the library `foca`.
//!
//! [`Gossip`] does no I/O and has no clock. It gets messages and the time, and returns messages to send.
//!
//! ```text
//! 8 bytes  the number of the message: each of a monitor has a higher one than those before
//! 8 bytes  the number of the last message that the sender received from the receiver, else 0
//! rest     the message of foca
//! ```
//!
//! A message counts only if its number is new, and if its sender has received a message of this run; a recent one, if the sender
//! was missing. So nobody can replay recorded messages, not even after a restart, and clocks do not have to agree.

mod numbers;
mod run;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    num::{NonZeroU8, NonZeroUsize},
    time::Duration,
};

use foca::{
    AccumulatingRuntime, Config, Foca, Header, Message, NoCustomBroadcast, OwnedNotification,
    PeriodicParams, PostcardCodec, Runtime as _, State, Timer,
};
use heartprobe_time::Moment;
use rand::{SeedableRng as _, rngs::SmallRng};

use self::{
    numbers::{ReceivedNumbers, SentNumbers},
    run::{NOWHERE, Run},
};
use super::{
    SILENCE,
    datagram::{MOST_BYTES, SEAL},
};

/// Between two announcements to a monitor that is missing, ns.
const ANNOUNCE: u64 = 1_000_000_000;
/// After so many announcements without an answer, a monitor finds out whether the others that it knew are gone.
const UNANSWERED: u32 = 3;
/// A timer that is handled later than this shows that this monitor was paused, ns.
const MAX_DELAY: u64 = 500_000_000;
/// An unfit monitor suspects others for so many times longer before it calls them missing.
const CAUTION: u32 = 3;
/// The two numbers before the message of foca, bytes.
const NUMBERS: usize = 16;

/// Whether a monitor takes part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    /// It does not answer, neither this monitor nor others.
    #[default]
    Missing,
    /// It answers this monitor or others.
    Live,
    /// It has been stopped by its operator.
    Left,
}

/// What is known of another monitor.
#[derive(Debug, Default)]
struct GossipPeer {
    presence: Presence,
    /// Where it answered last, or where others reach it.
    address: Option<SocketAddr>,
    /// The run that had this address.
    since: u64,
    /// Where it may be according to the configuration; `None` if it is not configured here.
    configured: Option<Vec<SocketAddr>>,
    received: ReceivedNumbers,
    /// When its last valid message arrived.
    last_message: Option<Moment>,
}

/// Why a message was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    /// It is no message of this protocol.
    Malformed,
    /// It is for another monitor, or was repeated, or is very old.
    Stale,
    /// Another monitor has the name of this one.
    SameName,
}

/// A monitor's part in the gossip.
pub struct Gossip {
    foca: Foca<Run, PostcardCodec, SmallRng, NoCustomBroadcast>,
    runtime: AccumulatingRuntime<Run>,
    config: Config,
    /// By the time when they are due, and a number that keeps their order.
    timers: BTreeMap<(Moment, u64), Timer<Run>>,
    timer_count: u64,
    /// By the identities of their names.
    peers: BTreeMap<u64, GossipPeer>,
    sent: SentNumbers,
    announce_at: Moment,
    /// Whether another monitor knows this run.
    is_known: bool,
    /// How often this run was announced to all others without an answer.
    unanswered: u32,
    outbox: Vec<(SocketAddr, Vec<u8>)>,
}

impl Gossip {
    /// Begins to look for the other monitors of the configuration. All are given by the identities of their names.
    ///
    /// `start` has to be higher than any number that this monitor has used before, such as µs since 1970.
    pub fn new(own: u64, others: &[u64], start: u64, seed: u64) -> Self {
        let run = Run { since: start, ..Run::unknown(own, NOWHERE) };
        let configured = |&name: &u64| {
            let configured = Some(Vec::new());
            (name, GossipPeer { configured, ..GossipPeer::default() })
        };
        let config = config();
        let rng = SmallRng::seed_from_u64(seed);
        Self {
            foca: Foca::new(run, config.clone(), rng, PostcardCodec),
            runtime: AccumulatingRuntime::new(),
            config,
            timers: BTreeMap::new(),
            timer_count: 0,
            peers: others.iter().map(configured).collect(),
            sent: SentNumbers::new(start),
            announce_at: Moment(0),
            is_known: false,
            unanswered: 0,
            outbox: Vec::new(),
        }
    }

    /// Sets where another monitor may be, according to the configuration.
    pub fn set_configured(&mut self, name: u64, addresses: Vec<SocketAddr>) {
        self.peers.entry(name).or_default().configured = Some(addresses);
    }

    /// Tells whether another monitor takes part.
    pub fn presence(&self, name: u64) -> Presence {
        self.peers.get(&name).map_or_else(Presence::default, |peer| peer.presence)
    }

    /// Returns whether messages of another monitor arrive here at `now`. Without them it is still live if others reach it.
    pub fn is_direct(&self, name: u64, now: Moment) -> bool {
        // Each round probes all monitors in a new order, so two rounds can lie between two probes of one.
        let rounds = self.config.probe_period * 2 * self.peers.len() as u32;
        let last = self.peers.get(&name).and_then(|peer| peer.last_message);
        last.is_some_and(|last| now.since(last) <= rounds.max(SILENCE).as_nanos() as u64)
    }

    /// Returns where another monitor was reached last.
    pub fn address(&self, name: u64) -> Option<SocketAddr> {
        self.peers.get(&name)?.address
    }

    /// Sets whether this monitor can judge. If not, it gives others more time before it calls them missing.
    pub fn set_fit(&mut self, is_fit: bool) {
        let caution = if is_fit { 1 } else { CAUTION };
        let config = Config {
            suspect_to_down_after: self.config.suspect_to_down_after * caution,
            ..self.config.clone()
        };
        let _ = self.foca.set_config(config);
    }

    /// Handles a message that arrived from an address at `now`. After a pause, all messages that waited have to be handled
    /// before [`Self::turn`].
    ///
    /// # Errors
    /// When the message is dropped.
    pub fn receive(
        &mut self,
        message: &[u8],
        from: SocketAddr,
        now: Moment,
    ) -> Result<(), Dropped> {
        self.postpone_after_pause(now);
        let (&number, rest) = message.split_first_chunk().ok_or(Dropped::Malformed)?;
        let (&echo, rest) = rest.split_first_chunk().ok_or(Dropped::Malformed)?;
        let number = u64::from_be_bytes(number);
        let echo = u64::from_be_bytes(echo);
        let header = postcard::take_from_bytes::<Header<Run>>(rest);
        let (mut header, rest) = header.map_err(|_| Dropped::Malformed)?;
        let sender = header.src;
        if sender.name == self.foca.identity().name {
            return Err(Dropped::SameName);
        }
        if header.dst.name != self.foca.identity().name {
            return Err(Dropped::Stale);
        }
        if !self.sent.can_be_used(echo) {
            return Err(Dropped::Malformed);
        }
        if self.sent.skip_used(echo) {
            self.change_run(false);
        }
        let peer = self.peers.entry(sender.name).or_default();
        let is_new = peer.received.accept(number);
        let is_answer = match peer.presence {
            Presence::Live => self.sent.is_current(echo),
            Presence::Missing | Presence::Left => self.sent.is_recent(echo),
        };
        if !is_new || !is_answer {
            // It may be recorded, or held back. A sender that is there answers, and learns which of its numbers are used up.
            self.test_address(sender.name, from, now);
            return is_new.then_some(()).ok_or(Dropped::Stale);
        }
        peer.last_message = Some(now);
        self.follow_address(sender, from, echo, now);
        header.src.address = self.address(sender.name).unwrap_or(from);
        let mut message = postcard::to_vec(&header).map_err(|_| Dropped::Malformed)?;
        message.extend(rest);
        let handled = self.foca.handle_data(&message, &mut self.runtime);
        self.collect(now);
        handled.map_err(|_| Dropped::Malformed)
    }

    /// Does what is due at `now`, and returns when to call this again.
    pub fn turn(&mut self, now: Moment) -> Moment {
        self.postpone_after_pause(now);
        while let Some(timer) = self.timers.first_entry().filter(|timer| timer.key().0 <= now) {
            // It only fails for a probe that was interrupted, and then starts the next one.
            let _ = self.foca.handle_timer(timer.remove(), &mut self.runtime);
            self.collect(now);
        }
        if self.announce_at <= now {
            self.announce_at = now + ANNOUNCE;
            self.sent.turn();
            self.unanswered = if self.is_known { 0 } else { self.unanswered + 1 };
            if self.unanswered >= UNANSWERED {
                // With a new identity foca waits for a message before it probes anybody. None comes if all others are gone.
                let nothing = std::iter::empty();
                let _ = self.foca.apply_many(nothing, false, &mut self.runtime);
            }
            self.announce(&self.missing(), now);
            self.warn_suspects(now);
        }
        let timer = self.timers.first_key_value();
        timer.map_or(self.announce_at, |(&(due, _), _)| due.min(self.announce_at))
    }

    /// Tells the others that this monitor has been stopped by its operator.
    pub fn leave(&mut self, now: Moment) {
        let everybody = Config { num_indirect_probes: NonZeroUsize::MAX, ..self.config.clone() };
        let _ = self.foca.set_config(everybody);
        self.change_run(true);
        let _ = self.foca.leave_cluster(&mut self.runtime);
        self.collect(now);
    }

    /// Returns the messages to send, and to where.
    pub fn take_messages(&mut self) -> Vec<(SocketAddr, Vec<u8>)> {
        std::mem::take(&mut self.outbox)
    }

    /// Takes a new identity, which wins over all that this monitor had before.
    fn change_run(&mut self, has_left: bool) {
        let run = Run { since: self.sent.last() + 1, has_left, ..*self.foca.identity() };
        let _ = self.foca.change_identity(run, &mut self.runtime);
        self.is_known = false;
    }

    /// Goes on after a pause as if no time had passed: the others may have answered meanwhile.
    fn postpone_after_pause(&mut self, now: Moment) {
        let first = self.timers.first_key_value();
        let late = first.map_or(0, |(&(due, _), _)| now.since(due));
        if late > MAX_DELAY {
            let timers = std::mem::take(&mut self.timers).into_iter();
            self.timers =
                timers.map(|((due, number), timer)| ((due + late, number), timer)).collect();
        }
    }

    /// Returns the monitors that are missing, at each address where they may be; all if nobody knows this run yet.
    fn missing(&self) -> Vec<Run> {
        let mut missing = Vec::new();
        for (&name, peer) in &self.peers {
            let Some(configured) = &peer.configured else {
                continue;
            };
            if peer.presence != Presence::Live || !self.is_known {
                let last = peer.address.filter(|last| !configured.contains(last));
                let addresses = configured.iter().copied().chain(last);
                missing.extend(addresses.map(|address| Run::unknown(name, address)));
            }
        }
        missing
    }

    /// Follows a monitor to another address once it has answered a test there: somebody may have caught the message and sent it
    /// from elsewhere.
    fn follow_address(&mut self, sender: Run, from: SocketAddr, echo: u64, now: Moment) {
        let peer = self.peers.entry(sender.name).or_default();
        if peer.address == Some(from) {
            return;
        }
        if self.sent.tested(echo, from) {
            peer.address = Some(from);
            peer.since = sender.since;
        } else {
            self.test_address(sender.name, from, now);
        }
    }

    /// Sends a message to a monitor's new address. It is there if it answers from there.
    fn test_address(&mut self, name: u64, address: SocketAddr, now: Moment) {
        self.announce(&[Run::unknown(name, address)], now);
        self.sent.note_test(address);
    }

    /// Asks monitors to let this one take part.
    fn announce(&mut self, to: &[Run], now: Moment) {
        for &run in to {
            let _ = self.foca.announce(run, &mut self.runtime);
        }
        self.collect(now);
    }

    /// Tells each monitor that is suspected so, until it has refuted that or is missing. foca itself tells it only when a
    /// suspicion begins, and forgets the time limit of that when its own identity changes. A member that was unreachable then would
    /// later be missing after one lost probe.
    fn warn_suspects(&mut self, now: Moment) {
        let members = self.foca.iter_membership_state();
        let suspects = members.filter(|member| member.state() == State::Suspect);
        for suspect in suspects {
            // The answer to a ping shows the refutation. Its number does not matter, nor does an old incarnation of the sender.
            let header = Header {
                src: *self.foca.identity(),
                src_incarnation: 0,
                dst: *suspect.id(),
                message: Message::Ping(0),
            };
            let one_update = 1_u16.to_be_bytes();
            if let Ok(message) = postcard::to_vec(&(header, one_update, suspect)) {
                self.runtime.send_to(*suspect.id(), &message);
            }
        }
        self.collect(now);
    }

    /// Takes over what foca wants to be done, and what it knows of the others.
    fn collect(&mut self, now: Moment) {
        while let Some(notification) = self.runtime.to_notify() {
            match notification {
                OwnedNotification::Active => self.is_known = true,
                OwnedNotification::Idle
                | OwnedNotification::Defunct
                | OwnedNotification::Rejoin(_) => self.is_known = false,
                _ => {}
            }
        }
        while let Some((after, timer)) = self.runtime.to_schedule() {
            self.timer_count += 1;
            let due = now + after.as_nanos() as u64;
            self.timers.insert((due, self.timer_count), timer);
        }
        let own = self.foca.identity().name;
        let members = self.foca.iter_membership_state();
        for member in members.filter(|member| member.id().name != own) {
            let run = member.id();
            let peer = self.peers.entry(run.name).or_default();
            peer.received.skip_to(run.since);
            peer.presence = match member.state() {
                _ if run.has_left => Presence::Left,
                State::Alive | State::Suspect => Presence::Live,
                State::Down => Presence::Missing,
            };
            if run.since > peer.since && run.address != NOWHERE {
                peer.address = Some(run.address);
                peer.since = run.since;
            }
        }
        while let Some((to, message)) = self.runtime.to_send() {
            if self.is_false_alarm(&to, &message) {
                continue;
            }
            let peer = self.peers.entry(to.name).or_default();
            // An announcement has no `since`, and tries all addresses.
            let address = peer.address.filter(|_| to.since != 0).unwrap_or(to.address);
            let numbers = [self.sent.next(), peer.received.highest()].map(u64::to_be_bytes);
            self.outbox.push((address, [&numbers.concat(), &message[..]].concat()));
        }
    }

    /// Tells whether a message says to a monitor that it is missing, although it is there: foca 2.0 also sends that to a monitor
    /// that has refuted a suspicion.
    fn is_false_alarm(&self, to: &Run, message: &[u8]) -> bool {
        let header = postcard::take_from_bytes::<Header<Run>>(message);
        let is_alarm = header.is_ok_and(|(header, _)| header.message == Message::TurnUndead);
        is_alarm && self.foca.iter_members().any(|member| member.id() == to)
    }
}

/// A monitor that stops answering is missing after some 5 s, as [`SILENCE`] and two rounds of probes take.
fn config() -> Config {
    let every = |millis, members| {
        Some(PeriodicParams {
            frequency: Duration::from_millis(millis),
            num_members: NonZeroUsize::new(members).unwrap_or(NonZeroUsize::MIN),
        })
    };
    Config {
        probe_period: Duration::from_millis(500),
        probe_rtt: Duration::from_millis(200),
        suspect_to_down_after: SILENCE,
        // Its identity is new when it comes back. An older one could come back only if a clock was set back.
        remove_down_after: Some(Duration::from_mins(1)),
        max_packet_size: NonZeroUsize::new(MOST_BYTES - SEAL - NUMBERS)
            .unwrap_or(NonZeroUsize::MIN),
        max_transmissions: NonZeroU8::new(10).unwrap_or(NonZeroU8::MIN),
        notify_down_members: true,
        periodic_announce: every(10_000, 1),
        periodic_announce_to_down_members: None,
        periodic_gossip: every(200, 3),
        ..Config::simple()
    }
}
