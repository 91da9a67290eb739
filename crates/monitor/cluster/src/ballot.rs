//! What one monitor tells another: a ballot is one message, with any number of votes.
//! Votes need no sequence numbers, because the stream that carries them is ordered.
//!
//! ```text
//! byte 0       bit 0: the receiver knows all of the sender's votes now, else more follow; bit 1: the sender has judged its share
//! byte 1       how many assignments the sender's share has; 0: the sender observes all targets
//!              of each: how many observe a target, how many members it has, and the identity of each, 8 bytes (big endian)
//! 9 bytes each the subject's key (big endian), and its state: 0 to 6 as in `heartprobe_target_state`, 7 = not observed; bit 7: it does
//!              not answer this monitor, but it is alive; of a dead service: it reported a failure; of a pending one: it is
//!              overdue, and this monitor has never heard it
//! ```

use heartprobe_fleet::shares::Assignment;
use heartprobe_verdicts::verdict::State;

use super::{MOST_MONITORS, quorum::HeldState};

/// The opinion of one monitor on a target or a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The target or the service, by its key.
    pub subject: u64,
    /// Its state; `None`: this monitor does not observe it.
    pub state: Option<HeldState>,
}

/// One message. Without votes it says that the sender lives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ballot {
    /// Whether the receiver knows all of the sender's votes now.
    pub is_complete: bool,
    /// What the sender observes.
    pub share: AnnouncedShare,
    /// New votes. What no ballot named is up.
    pub votes: Vec<Vote>,
}

/// What a monitor tells of its share of the fleet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnnouncedShare {
    /// It observes its targets of each of these, the last of which is its own view; all targets if there are none.
    pub by: Vec<Assignment>,
    /// Whether it has judged all of them.
    pub is_judged: bool,
}

/// The size of a vote, bytes.
pub const VOTE: usize = 9;
/// The state that stands for none.
const NOT_OBSERVED: u8 = State::ALL.len() as u8;
/// Added to the state of a target that is alive although it does not answer.
const ALIVE: u8 = 1 << 7;

impl AnnouncedShare {
    /// The most assignments that a monitor has at a time.
    pub const MOST_ASSIGNMENTS: usize = 8;
}

impl Ballot {
    /// The most votes of one ballot.
    pub const MOST_VOTES: usize = 6_000;
    /// Its largest size, bytes.
    pub const MOST_BYTES: usize =
        2 + AnnouncedShare::MOST_ASSIGNMENTS * (2 + MOST_MONITORS * 8) + Self::MOST_VOTES * VOTE;

    /// Returns the message.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(64 + self.votes.len() * VOTE);
        let flags = u8::from(self.is_complete) | u8::from(self.share.is_judged) << 1;
        bytes.extend([flags, self.share.by.len() as u8]);
        for Assignment { observers, members } in &self.share.by {
            bytes.extend([*observers, members.len() as u8]);
            bytes.extend(members.iter().flat_map(|member| member.to_be_bytes()));
        }
        for vote in &self.votes {
            bytes.extend(vote.subject.to_be_bytes());
            let alive = |held: HeldState| if held.is_alive { ALIVE } else { 0 };
            let state = vote.state.map(|held| held.state as u8 | alive(held));
            bytes.push(state.unwrap_or(NOT_OBSERVED));
        }
        bytes
    }

    /// Returns whether a message is meant as a ballot.
    pub const fn is_in(message: &[u8]) -> bool {
        matches!(message, [0..=3, ..])
    }

    /// Returns the ballot that these bytes are, if they are one. A state of a later release counts
    /// as `unknown`.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[flags, assignments], mut rest) = bytes.split_first_chunk()?;
        let mut by = Vec::new();
        for _ in 0..assignments {
            let (&[observers, count], members) = rest.split_first_chunk()?;
            let (members, votes) = members.split_at_checked(usize::from(count) * 8)?;
            let members = members.as_chunks().0.iter();
            let members = members.map(|&member| u64::from_be_bytes(member)).collect();
            by.push(Assignment { observers, members });
            rest = votes;
        }
        let (votes, rest) = rest.as_chunks::<VOTE>();
        let is_valid = Self::is_in(bytes)
            && by.len() <= AnnouncedShare::MOST_ASSIGNMENTS
            && by.iter().all(|by| by.members.len() <= MOST_MONITORS)
            && rest.is_empty()
            && votes.len() <= Self::MOST_VOTES;
        let vote = |&[subject @ .., state]: &[u8; VOTE]| {
            let state = match state {
                NOT_OBSERVED => None,
                state => Some(HeldState {
                    state: *State::ALL.get(usize::from(state & !ALIVE)).unwrap_or(&State::Unknown),
                    is_alive: state & ALIVE != 0,
                }),
            };
            let subject = u64::from_be_bytes(subject);
            Vote { subject, state }
        };
        is_valid.then(|| Self {
            is_complete: flags & 1 != 0,
            share: AnnouncedShare { by, is_judged: flags & 2 != 0 },
            votes: votes.iter().map(vote).collect(),
        })
    }
}

#[test]
fn state_of_a_later_release_is_an_unknown_vote() {
    let ballot = Ballot::decode(&[1, 0, 0, 0, 0, 0, 0, 0, 0, 5, 99]).unwrap();
    let state = Some(State::Unknown.into());
    assert_eq!(ballot.votes, [Vote { subject: 5, state }]);
}
