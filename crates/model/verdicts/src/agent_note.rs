//! Notes: what an agent tells the monitors besides heartbeats. A note says why a check has not
//! passed, or how far a restart has come. `docs/internals/formats.md` has the format.
//!
//! A note has the form of a heartbeat, and three marks that keep a monitor from taking it for
//! one. The inverted identity of its service makes eBPF pass it on. The flag of jobs makes a daemon
//! without notes refuse it silently. The number 0 makes it a query for monitors that know no jobs.

mod heard;

use std::time::Duration;

use probe_common::wire::Message;

pub use self::heard::{HeardNotes, LastHeartbeat};
use crate::check_failure::{CheckFailure, CheckFailureKind};

/// The flags of a note: those of a job's report and of a query, which nothing else combines.
const NOTE: u8 = 16 | 64;

/// The longest time between two notes about a failure that lasts.
pub const REPEAT_INTERVAL: Duration = Duration::from_secs(15);

/// How many bytes of a failure fit into one note.
const PART_LENGTH: usize = 10;

/// The bytes of a failure before the name of its program: kind, number, and the name's length.
const HEAD_LENGTH: usize = 6;

type PartBytes = [u8; PART_LENGTH];

/// How far a restart has come. The wire has its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartPhase {
    /// Its command has begun.
    Started = 1,
    /// Its command has succeeded.
    Succeeded = 2,
    /// Its command has failed, or has run out of time.
    Failed = 3,
}

impl RestartPhase {
    /// Returns the phase with this number.
    pub fn from_number(number: u8) -> Option<Self> {
        let mut all = [Self::Started, Self::Succeeded, Self::Failed].into_iter();
        all.find(|&phase| phase as u8 == number)
    }
}

/// One phase of a restart by the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestartNote {
    /// Tells the restarts of a service apart. It has 48 bits.
    pub number: u64,
    /// What has happened.
    pub phase: RestartPhase,
    /// How long ago it happened, ms.
    pub age: u32,
}

/// A part of a [`CheckFailure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailurePart {
    /// Changes with the failure, so that parts of different repetitions can be joined.
    revision: u8,
    /// Its position, and that of the last part.
    index: u8,
    last: u8,
    bytes: PartBytes,
}

/// The content of one note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentNote {
    /// A part of the reason why a check has not passed.
    Failure(FailurePart),
    /// News of a restart.
    Restart(RestartNote),
}

impl AgentNote {
    /// Returns the notes of a failure. A sender gives each new failure of a service another
    /// `revision`. The first part comes last.
    pub fn of_failure(failure: &CheckFailure, revision: u8) -> Vec<Self> {
        let CheckFailure { kind, number, program, output } = failure;
        // The fields are public, and their limits keep the positions within four bits.
        let failure = CheckFailure::new(*kind, *number, program.as_bytes(), output.as_bytes());
        let all = [
            &[*kind as u8][..],
            &number.to_be_bytes(),
            &[failure.program.len() as u8],
            failure.program.as_bytes(),
            failure.output.as_bytes(),
        ]
        .concat();
        let chunks = all.chunks(PART_LENGTH);
        let last = chunks.len() as u8 - 1;
        let parts = chunks.enumerate().rev().map(|(index, chunk)| {
            let mut bytes = PartBytes::default();
            bytes[..chunk.len()].copy_from_slice(chunk);
            Self::Failure(FailurePart { revision, index: index as u8, last, bytes })
        });
        parts.collect()
    }

    /// Returns the notes of a failure in two lists: those that a monitor needs to show its kind,
    /// number and program, and those with the rest of its output.
    pub fn of_reason_and_output(failure: &CheckFailure, revision: u8) -> [Vec<Self>; 2] {
        let mut output = Self::of_failure(failure, revision);
        let needed = (HEAD_LENGTH + failure.program.len()).div_ceil(PART_LENGTH);
        [output.split_off(output.len().saturating_sub(needed)), output]
    }

    /// Returns the note as a message. `beat` is a heartbeat of the service, from which the note
    /// takes its identities, epoch, boot and time. A later heartbeat withdraws a failure.
    pub fn encode(&self, beat: &Message) -> Message {
        let payload = match self {
            Self::Failure(part) => {
                let head = [part.index << 4 | part.last, part.revision];
                [&head[..], &part.bytes].concat()
            }
            // No part has an index above the last one.
            Self::Restart(restart) => [
                &[0x10, restart.phase as u8][..],
                &restart.number.to_be_bytes()[2..],
                &restart.age.to_be_bytes(),
            ]
            .concat(),
        };
        let word = |at: usize| u32::from_be_bytes(payload.as_chunks().0[at]);
        Message {
            flags: NOTE,
            seq: 0,
            sent: !beat.sent,
            target: word(0),
            health: word(1),
            session: word(2),
            ..*beat
        }
    }

    /// Returns whether a message in the form of a heartbeat is a note, perhaps of a later release.
    #[inline]
    pub const fn is_in(message: &Message) -> bool {
        message.flags & NOTE == NOTE && message.seq == 0
    }

    /// Returns the identities of the host and the service that a note is about.
    pub const fn identity(message: &Message) -> [u64; 2] {
        [message.received, !message.sent]
    }

    /// Reads a message for which [`Self::is_in`] holds; `None` if its content is unknown.
    pub fn decode(message: &Message) -> Option<Self> {
        let words = [message.target, message.health, message.session].map(u32::to_be_bytes);
        let (&[positions, second], bytes) = words.as_flattened().split_first_chunk()?;
        match (positions >> 4, positions & 15) {
            (index, last) if index <= last => Some(Self::Failure(FailurePart {
                revision: second,
                index,
                last,
                bytes: bytes.try_into().ok()?,
            })),
            (1, 0) => Some(Self::Restart(RestartNote {
                number: u64::from(message.target & 0xffff) << 32 | u64::from(message.health),
                phase: RestartPhase::from_number(second)?,
                age: message.session,
            })),
            _ => None,
        }
    }
}

/// Joins the parts that have arrived. The failure has no output until all are there.
fn join(parts: &[Option<PartBytes>]) -> Option<CheckFailure> {
    let bytes: Vec<u8> = parts.iter().map_while(|part| *part).flatten().collect();
    let (&[kind, ref number @ .., length], text) = bytes.split_first_chunk::<HEAD_LENGTH>()?;
    let (program, output) = text.split_at_checked(length.into())?;
    let is_whole = parts.iter().all(Option::is_some);
    Some(CheckFailure::new(
        CheckFailureKind::from_number(kind),
        u32::from_be_bytes(*number),
        program,
        if is_whole { output } else { &[] },
    ))
}

#[cfg(test)]
mod tests;
