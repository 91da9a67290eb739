//! What a job reports, and how that travels in a heartbeat (`docs/wire.md`).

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

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// With this exit status; 0 is success.
    Exit(u8),
    /// With a failure that has no status.
    Failed,
}

impl Outcome {
    /// A run that went well.
    pub const SUCCESS: Self = Self::Exit(0);
}

/// The start or the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunReport {
    /// Distinguishes the run from other runs of its job; never 0.
    pub run: u32,
    /// When the run began by the sender's clock.
    pub sent: u64,
    /// How it ended; `None`: it has started.
    pub outcome: Option<Outcome>,
    /// How long it took, ms, if the sender knows.
    pub duration: Option<u32>,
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
        let beat = Message::beat(
            host,
            job,
            seq,
            self.run,
            self.sent.saturating_mul(1_000_000),
        )
        .with_details();
        Message {
            flags: beat.flags | JOB | flags,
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
        }
    }
}
