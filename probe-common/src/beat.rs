//! Validates and records beats. The eBPF programs and the daemon's sockets share this code.

pub use crate::beat_fate::BeatFate;
use crate::{
    row::Row,
    siphash::Key,
    wire::{Kind, Message, Packet},
};

/// Counts of beats, indexed by [`BeatFate`].
pub type BeatFates = [u64; BeatFate::ALL.len()];

/// The sender has no open session, or requests another timeout. The daemon must handle the beat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoSession;

/// A beat with a valid tag.
#[derive(Clone, Copy, Debug)]
pub struct Beat {
    message: Message,
}

impl Beat {
    /// Checks everything that needs no row.
    #[inline(always)]
    pub fn verify(packet: &Packet, keys: &[Key; 2]) -> Result<Self, BeatFate> {
        let Ok(message) = packet.message() else {
            return Err(BeatFate::Malformed);
        };
        if !matches!(message.kind, Kind::Beat) || message.epoch == 0 {
            return Err(BeatFate::Malformed);
        }
        if packet.signer(keys).is_none() {
            return Err(BeatFate::Forged);
        }
        Ok(Self { message })
    }

    /// Returns the message.
    #[inline(always)]
    pub const fn message(&self) -> &Message {
        &self.message
    }

    /// Returns whether the daemon has to see it: it asks for an ack, reports a failure, or
    /// announces a restart.
    #[inline(always)]
    pub const fn is_for_daemon(&self) -> bool {
        let message = &self.message;
        message.wants_ack() || message.reports_failure() || message.announces_restart()
    }

    /// Returns the identities of the host and of the service.
    #[inline(always)]
    pub const fn identity(&self) -> [u64; 2] {
        [self.message.received, self.message.sent]
    }

    /// Records the beat in its service's row, if its sender owns the open session. `now` is the
    /// receive time, in ns of the monotonic clock.
    #[inline(always)]
    pub fn apply(&self, row: &Row, now: u64) -> Result<BeatFate, NoSession> {
        // The row may have been given to another service since its number was looked up.
        if row.identity() != self.identity() {
            return Ok(BeatFate::Stranger);
        }
        if row.session() != self.message.epoch || row.has_other_timeout(&self.message) {
            return Err(NoSession);
        }
        Ok(row.record_beat(&self.message, now))
    }
}

#[cfg(test)]
mod tests;
