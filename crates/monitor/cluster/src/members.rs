//! Which monitors of a cluster are there, and what each says of itself.
//!
//! Monitors are numbered in the order of their names, so that all of them use the same numbers.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use heartprobe_metrics::Unfit;

use super::{
    fleet_digest::FleetDigest,
    gossip::Presence,
    quorum::{Quorum, VotingRules},
};

/// All monitors of a cluster, by their numbers.
pub type Members = Arc<[MemberStatus]>;

/// The stream of votes from another monitor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteStream {
    /// Votes are heard.
    Heard,
    /// Nothing comes: the connection may be broken.
    Silent,
    /// The monitor closed it, as a process does when it ends.
    Closed,
}

/// What is known of a monitor.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct MemberStatus {
    /// Whether it takes part: the gossip finds it, or its votes are heard. This monitor itself always does.
    pub is_live: bool,
    /// Its stream of votes to this monitor.
    pub stream: VoteStream,
    /// What the gossip says of it.
    pub presence: Presence,
    /// Whether its datagrams arrive here, and not only at other monitors.
    pub is_direct: bool,
    /// Where it was reached last.
    pub address: Option<SocketAddr>,
    /// Whether it can judge its targets, as far as it is known.
    pub is_fit: bool,
    /// Whether it hears a majority of the monitors.
    pub hears_majority: bool,
    /// Why it cannot judge.
    pub reasons: Vec<Unfit>,
    /// By how many seconds its clock is ahead of this monitor's; `None` until it has said so.
    pub clock_offset: Option<i64>,
    /// What its targets are called; `None` until it is known.
    pub fleet: Option<Arc<FleetDigest>>,
    /// How long a host that has died stays `up` there. Each monitor knows only its own.
    pub warm_up: Duration,
    /// Whether it has said that it is newer than 0.11.0, and so needs no [carrier](crate::topic).
    pub reads_plain_topics: bool,
}

impl Default for MemberStatus {
    fn default() -> Self {
        Self {
            is_live: false,
            stream: VoteStream::Silent,
            presence: Presence::Missing,
            is_direct: false,
            address: None,
            is_fit: true,
            hears_majority: true,
            reasons: Vec::new(),
            clock_offset: None,
            fleet: None,
            warm_up: Duration::ZERO,
            reads_plain_topics: false,
        }
    }
}

/// The first byte of a message in which a monitor describes itself. No ballot begins with it.
const STATUS: u8 = 0xff;

/// The bit of a monitor that hears no majority. Such a monitor is not sound.
const IN_MINORITY: u8 = 1 << 6;

/// The bit that monitors of 0.11.0 always set, and later ones never.
const NEEDS_CARRIER: u8 = 1 << 7;

impl VotingRules {
    /// Tells whether enough monitors are heard, this one included, so that a target can be dead.
    pub fn has_quorum(self, members: &[MemberStatus]) -> bool {
        let needed = (self.monitors / 2 + 1).max(self.quorum.size(self.observers));
        let heard = members.iter().filter(|member| member.is_heard());
        heard.count() >= needed.into()
    }
}

impl MemberStatus {
    /// Returns whether its votes count. With a link down, it still judges the hosts on other links.
    /// Its other votes are stale, though, so they must be marked and open to a veto.
    pub fn may_vote(&self, quorum: Quorum) -> bool {
        self.is_fit || self.reasons == [Unfit::LinkDown] && quorum == Quorum::Majority
    }

    /// Returns whether it may lead, and take a shard.
    pub const fn is_sound(&self) -> bool {
        self.is_fit && self.hears_majority
    }

    /// Tells whether its votes arrive. Those of this monitor itself always do.
    pub fn is_heard(&self) -> bool {
        self.stream == VoteStream::Heard
    }

    /// Tells whether it has been stopped by its operator.
    pub fn has_left(&self) -> bool {
        !self.is_live && self.presence == Presence::Left
    }

    /// Sets what the gossip says of it.
    pub fn set_presence(&mut self, presence: Presence) {
        self.presence = presence;
        self.update_live();
    }

    /// Notes that its votes are heard.
    pub fn open_stream(&mut self) {
        self.stream = VoteStream::Heard;
        self.clock_offset = None;
        if self.presence == Presence::Left {
            // It is back, and the gossip does not know yet.
            self.presence = Presence::Missing;
        }
        self.update_live();
    }

    /// Notes that its votes are not heard any more, because it `has_closed` the stream or because nothing comes.
    pub fn end_stream(&mut self, has_closed: bool) {
        // It may regain a majority unheard, and then two monitors would lead.
        self.hears_majority = true;
        self.reads_plain_topics = false;
        self.stream = if has_closed { VoteStream::Closed } else { VoteStream::Silent };
        self.update_live();
    }

    fn update_live(&mut self) {
        self.is_live = match self.presence {
            // If only the stream is broken, other monitors still reach it.
            Presence::Live => self.stream != VoteStream::Closed,
            Presence::Missing => self.is_heard(),
            Presence::Left => false,
        };
    }

    /// Tells whether a message describes a monitor.
    pub fn is_in(message: &[u8]) -> bool {
        message.first() == Some(&STATUS)
    }

    /// Returns the message in which a monitor describes itself:
    ///
    /// ```text
    /// byte 0  255
    /// byte 1  1 if it is sound, else 0
    /// byte 2  the reasons why not: a bit for each, the first of `Unfit::ALL` is the lowest;
    ///         bit 6: it hears no majority; bits 5 and 7: set only by 0.11.0
    /// byte 3… the digest of its fleet
    /// ```
    pub fn encode(&self) -> Vec<u8> {
        let reasons = self.reasons.iter().fold(0, |bits, &reason| bits | 1 << reason as u8);
        let in_minority = if self.hears_majority { 0 } else { IN_MINORITY };
        let mut message = vec![STATUS, self.is_sound().into(), reasons | in_minority];
        if let Some(fleet) = &self.fleet {
            fleet.encode(&mut message);
        }
        message
    }

    /// Takes over what a monitor says of itself; `false` if the message is invalid.
    pub fn update(&mut self, message: &[u8]) -> bool {
        let &[STATUS, is_fit @ 0..=1, reasons, ref fleet @ ..] = message else {
            return false;
        };
        let Some(fleet) = FleetDigest::decode(fleet) else {
            return false;
        };
        let is_reason = |reason: &Unfit| reasons >> *reason as u8 & 1 == 1;
        self.reasons = Unfit::ALL.into_iter().filter(is_reason).collect();
        self.hears_majority = is_fit == 1 || reasons & IN_MINORITY == 0;
        self.is_fit = is_fit == 1 || !self.hears_majority && self.reasons.is_empty();
        self.fleet = Some(fleet.into());
        self.reads_plain_topics = reasons & NEEDS_CARRIER == 0;
        true
    }
}

/// A set of monitors, by number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct MemberSet(u64);

const _: () = assert!(super::MOST_MONITORS <= u64::BITS as usize);

impl MemberSet {
    /// Returns the monitors that are live and sound.
    pub fn able(members: &[MemberStatus]) -> Self {
        let members = members.iter().enumerate();
        let able = members.filter(|(_, member)| member.is_live && member.is_sound());
        able.map(|(number, _)| number).collect()
    }

    /// Returns the heard monitors that may lack hosts of the monitor `own`, and confirm the others.
    pub fn with_other_lists(members: &[MemberStatus], own: usize) -> Self {
        let differs = |member: &MemberStatus| {
            member.is_heard() && member.fleet.is_some() && member.fleet != members[own].fleet
        };
        (0..members.len()).filter(|&member| differs(&members[member])).collect()
    }

    /// Tells whether a monitor is in the set.
    pub fn contains(self, member: usize) -> bool {
        self.0 >> member & 1 == 1
    }

    /// Returns how many monitors are in the set.
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Returns their numbers in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        (0..u64::BITS as usize).filter(move |&member| self.contains(member))
    }
}

/// Collects numbers below 64.
impl FromIterator<usize> for MemberSet {
    fn from_iter<T: IntoIterator<Item = usize>>(members: T) -> Self {
        let members = members.into_iter();
        Self(members.fold(0, |set, member| set | 1 << member))
    }
}

#[test]
fn monitor_in_a_minority_votes_but_is_not_sound() {
    let message = MemberStatus { hears_majority: false, ..MemberStatus::default() }.encode();
    assert_eq!(message, [STATUS, 0, 0b0100_0000]);
    let mut heard = MemberStatus::default();
    assert!(heard.update(&message) && heard.is_fit && !heard.is_sound());
    assert!(heard.may_vote(Quorum::Majority));
    assert!(heard.update(&[STATUS, 1, 0]) && heard.is_sound());
}

#[test]
fn bits_that_0_11_0_always_sets_are_ignored() {
    let mut heard = MemberStatus::default();
    assert!(heard.update(&[STATUS, 1, 0b1010_0000]));
    assert!(heard.is_sound());
    assert_eq!(heard.reasons, []);
}
