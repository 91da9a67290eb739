//! Validates and records beats. The eBPF programs and the daemon's sockets share this code.

pub use crate::beat_fate::BeatFate;
use crate::{
    host::AckPermit,
    row::Row,
    siphash::Key,
    wire::{ACK_WANTED, DETAILS_WANTED, Kind, Message, Packet},
};

/// The socket acknowledges one of this many beats. A sender that has had no ack for a while stops
/// repeating its beats, and would otherwise never recover where raw frames do not reach it.
pub const SOCKET_ACK_PERIOD: u32 = 64;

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
        Self::verify_with_signer(packet, keys).map(|(beat, _)| beat)
    }

    /// Works like [`Self::verify`], and also returns the key that signed the beat.
    #[inline(always)]
    pub fn verify_with_signer<'a>(
        packet: &Packet,
        keys: &'a [Key; 2],
    ) -> Result<(Self, &'a Key), BeatFate> {
        let Ok(message) = packet.message() else {
            return Err(BeatFate::Malformed);
        };
        if !matches!(message.kind, Kind::Beat) || message.epoch == 0 {
            return Err(BeatFate::Malformed);
        }
        let signer = packet.signer(keys).ok_or(BeatFate::Forged)?;
        Ok((Self { message }, signer))
    }

    /// Returns the message.
    #[inline(always)]
    pub const fn message(&self) -> &Message {
        &self.message
    }

    /// Returns whether it asks for an ack, reports a failure, or announces a restart. The daemon
    /// has to see such a beat, unless it [is routine](Self::is_routine).
    #[inline(always)]
    pub const fn is_for_daemon(&self) -> bool {
        let message = &self.message;
        message.wants_ack() || message.reports_failure() || message.announces_restart()
    }

    /// Returns whether eBPF may acknowledge the beat at `now`, if [`Self::apply`] accepts it. It
    /// must ask for nothing but an ack, and follow the newest beat without a gap.
    #[inline(always)]
    pub fn is_routine(&self, row: &Row, permit: AckPermit, now: u64) -> bool {
        let message = &self.message;
        let newest = row.newest_beat();
        message.flags & !DETAILS_WANTED == ACK_WANTED
            && !message.announces_restart()
            && message.seq as u64 == newest.seq as u64 + 1
            && !message.seq.wrapping_add(message.epoch).is_multiple_of(SOCKET_ACK_PERIOD)
            // After the timeout, the daemon may be ending the session at this moment.
            && now < newest.at + permit.timeout as u64 * 1_000_000
    }

    /// Returns the ack of a recorded beat.
    #[inline(always)]
    pub const fn ack(&self, permit: AckPermit) -> Message {
        if self.message.wants_details() {
            self.message.ack_expecting(permit.interval, permit.timeout)
        } else {
            self.message.ack()
        }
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
