//! What a job reports, and how that travels in a heartbeat (`docs/reference/wire.md`).

use probe_common::{
    siphash::identity,
    wire::{FAILED, Message},
};
use serde::{Deserialize, Serialize};

/// The bits of [`Message::flags`] for the report of a job, and for one of its start.
const JOB: u8 = 16;
const STARTED: u8 = 32;

/// The bit of an ack for a report that the monitor has recorded, but could not write to its disk.
pub const UNSAVED: u8 = 64;

/// The bit of a report whose sender has the run's output, and of each [`OutputPart`]. A monitor that wants the output clears the
/// bit in its ack. Older monitors echo it.
pub const OUTPUT: u8 = 128;

/// How many bytes at the end of a run's output are kept.
pub const OUTPUT_LENGTH: usize = 1_024;

/// How many bytes of output fit into a heartbeat.
const PART_LENGTH: usize = 24;

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// With this exit status; 0 is success.
    Exit(u8),
    /// With a failure that has no status, or with an outcome of a later release.
    #[serde(other)]
    Failed,
}

impl Outcome {
    /// A run that went well.
    pub const SUCCESS: Self = Self::Exit(0);
}

/// The start or the end of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunReport {
    /// Distinguishes the run from other runs of its job; never 0.
    pub run: u32,
    /// When the run began by the sender's clock.
    pub sent: u64,
    /// How it ended; `None`: it has started.
    pub outcome: Option<Outcome>,
    /// How long it took, ms, if the sender knows.
    pub duration: Option<u32>,
    /// A hash of the sender's boot id; 0 if it is not known.
    pub boot: u32,
    /// Whether the sender will send the run's output.
    pub has_output: bool,
}

/// Returns the identity of a job in messages. No service has the same identity, so older monitors refuse the messages.
pub fn job_identity(name: &str) -> u64 {
    identity(&format!("job\0{name}"))
}

/// Returns whether a heartbeat is the report of a job.
pub const fn is_job_message(message: &Message) -> bool {
    message.flags & JOB != 0
}

impl RunReport {
    /// Returns the heartbeat for the identities of a host and a job.
    pub fn encode(&self, [host, job]: [u64; 2]) -> Message {
        let (seq, flags, status) = match self.outcome {
            None => (1, STARTED, 0),
            Some(Outcome::SUCCESS) => (2, 0, 0),
            Some(Outcome::Exit(status)) => (2, FAILED, status),
            Some(Outcome::Failed) => (2, FAILED, 0),
        };
        let beat = Message::beat(host, job, seq, self.run, self.sent.saturating_mul(1_000_000))
            .with_details();
        Message {
            flags: beat.flags | JOB | flags | if self.has_output { OUTPUT } else { 0 },
            boot: self.boot,
            health: status.into(),
            session: self.duration.map_or(0, |duration| duration.max(1)),
            ..beat
        }
    }

    /// Reads a heartbeat for which [`is_job_message`] holds.
    pub fn decode(message: &Message) -> Self {
        let outcome = match u8::try_from(message.health) {
            _ if !message.reports_failure() => Outcome::SUCCESS,
            Ok(status @ 1..) => Outcome::Exit(status),
            _ => Outcome::Failed,
        };
        Self {
            run: message.epoch,
            sent: message.time / 1_000_000,
            outcome: (message.flags & STARTED == 0).then_some(outcome),
            duration: (message.session != 0).then_some(message.session),
            boot: message.boot,
            has_output: message.flags & OUTPUT != 0,
        }
    }
}

/// Appends `bytes` to `tail`, and keeps the last [`OUTPUT_LENGTH`] bytes.
pub fn keep_tail(tail: &mut Vec<u8>, bytes: &[u8]) {
    tail.extend_from_slice(&bytes[bytes.len().saturating_sub(OUTPUT_LENGTH)..]);
    tail.drain(..tail.len().saturating_sub(OUTPUT_LENGTH));
}

/// A part of the output of a failed run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputPart {
    /// The identities of the host and the job.
    pub identity: [u64; 2],
    /// See [`RunReport::run`].
    pub run: u32,
    /// The length of the whole output.
    pub length: usize,
    /// Where in the output the part begins.
    pub offset: usize,
    /// Its bytes.
    pub bytes: Vec<u8>,
}

impl OutputPart {
    /// Splits an output of at most [`OUTPUT_LENGTH`] bytes.
    pub fn split(identity: [u64; 2], run: u32, output: &[u8]) -> impl Iterator<Item = Self> {
        let parts = output.chunks(PART_LENGTH).enumerate();
        parts.map(move |(number, bytes)| Self {
            identity,
            run,
            length: output.len(),
            offset: number * PART_LENGTH,
            bytes: bytes.to_vec(),
        })
    }

    /// Returns its heartbeat. The job's identity is inverted, so that an older monitor cannot mistake the part for a report.
    pub fn encode(&self) -> Message {
        let mut bytes = [0; PART_LENGTH];
        bytes[..self.bytes.len()].copy_from_slice(&self.bytes);
        let words = bytes.as_chunks().0;
        let word = |at: usize| u32::from_be_bytes(words[at]);
        let seq = (self.length << 16 | self.offset) as u32;
        let time = u64::from(word(2)) << 32 | u64::from(word(3));
        let [host, job] = self.identity;
        let beat = Message::beat(host, !job, seq, self.run, time).with_details();
        Message {
            flags: beat.flags | JOB | OUTPUT,
            target: word(0),
            health: word(1),
            boot: word(4),
            session: word(5),
            ..beat
        }
    }

    /// Reads a heartbeat for which [`is_job_message`] holds; `None` if it is not a valid part.
    pub fn decode(message: &Message) -> Option<Self> {
        let length = message.seq as usize >> 16;
        let offset = message.seq as usize & 0xffff;
        if message.flags & OUTPUT == 0 || offset >= length || length > OUTPUT_LENGTH {
            return None;
        }
        let words = [
            message.target,
            message.health,
            (message.time >> 32) as u32,
            message.time as u32,
            message.boot,
            message.session,
        ];
        let mut bytes = words.map(u32::to_be_bytes).concat();
        bytes.truncate(length - offset);
        Some(Self {
            identity: [message.received, !message.sent],
            run: message.epoch,
            length,
            offset,
            bytes,
        })
    }
}
