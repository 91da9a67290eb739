//! A service's row: the same cache line, in which the receiver writes beats. `ServiceWords` says
//! what its words mean.
//!
//! The receiver only accepts beats of the open session. Only the daemon opens and closes sessions,
//! so the kernel needs no memory of earlier senders.
//!
//! Benign race: two beats of one service on two CPUs may move the window at the same time. Then one
//! of them may be counted twice or not at all.

use core::sync::atomic::Ordering::{Relaxed, Release};

use super::{Row, WINDOW, bit};
use crate::{
    beat::BeatFate,
    wire::Message,
    word::{AtomicU16, AtomicU32, AtomicU64, load_acquire},
};

/// A sender's time is kept in units of 2^8 ns: so its 48 bits last for over two years.
const TIME_SHIFT: u32 = 8;
const TIME_BITS: u32 = 48;

/// The newest beat of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewestBeat {
    /// When it arrived, ns of the monitor's monotonic clock; 0: none has arrived since the row was
    /// assigned.
    pub at: u64,
    /// Its sequence number.
    pub seq: u32,
    /// The session timeout that it asks for, ms; 0 = the monitor's own.
    pub session: u32,
    /// The sender's time, see [`sender_time`].
    pub time: u64,
}

/// Returns a sender's monotonic time (ns) in the units in which [`NewestBeat::time`] has it, see
/// [`is_later`].
#[inline(always)]
pub const fn sender_time(nanos: u64) -> u64 {
    nanos >> TIME_SHIFT & ((1 << TIME_BITS) - 1)
}

/// Converts a result of [`sender_time`] back to ns, rounded down to 2^8 and modulo 2^56.
pub const fn sender_nanos(time: u64) -> u64 {
    time << TIME_SHIFT
}

/// Compares two sender times by serial number arithmetic (RFC 1982), as they wrap after two years.
pub const fn is_later(time: u64, than: u64) -> bool {
    (time.wrapping_sub(than) << (u64::BITS - TIME_BITS)).cast_signed() > 0
}

/// The words of a row that mean something else for a service than for a target.
struct ServiceWords<'a> {
    /// `{seq: 32, session_timeout_ms: 32}` of the newest beat.
    newest: &'a AtomicU64,
    /// Bit `seq % 64` is set when beat `seq` was received.
    window: &'a AtomicU64,
    /// When the newest beat arrived.
    arrival: &'a AtomicU64,
    /// The epoch of the sender whose session is open; 0: none is.
    epoch: &'a AtomicU32,
    /// How many beats were counted.
    beats: &'a AtomicU32,
    /// The [`sender_time`] of the newest beat.
    time_high: &'a AtomicU32,
    time_low: &'a AtomicU16,
}

impl Row {
    #[inline(always)]
    const fn service(&self) -> ServiceWords<'_> {
        ServiceWords {
            newest: &self.pong,
            window: &self.answered,
            arrival: &self.late,
            epoch: &self.sent,
            beats: &self.received,
            time_high: &self.route,
            time_low: &self.port,
        }
    }

    /// Assigns the row to a new service with these host and service identities.
    pub fn assign_service(&self, identity: [u64; 2]) {
        self.clear();
        self.set_identity(identity);
        self.service().time_high.store(0, Relaxed);
    }

    /// Changes the identity that the service's beats must carry. The counters stay.
    pub fn set_identity(&self, identity: [u64; 2]) {
        self.set_words(identity);
    }

    /// Returns the identities of the host and of the service.
    #[inline(always)]
    pub fn identity(&self) -> [u64; 2] {
        self.words()
    }

    /// Returns the epoch of the sender whose session is open; 0: none is.
    #[inline(always)]
    pub fn session(&self) -> u32 {
        load_acquire(self.service().epoch)
    }

    /// Returns whether a beat asks for another session timeout than the newest one before it.
    #[inline(always)]
    pub fn has_other_timeout(&self, beat: &Message) -> bool {
        let (newest, timeout) = self.pong();
        timeout != beat.session && beat.seq.wrapping_sub(newest) as i32 > 0
    }

    /// Opens the session of a new sender with its first beat. Only the daemon may call it.
    pub fn open_session(&self, first: &Message, now: u64) {
        self.start_session(first, now, 0);
    }

    /// Opens the session of the same sender again after a silence. Earlier beats are not accepted
    /// any more. Only the daemon may call it.
    pub fn resume_session(&self, beat: &Message, now: u64) {
        self.start_session(beat, now, u64::MAX);
    }

    /// Opens a session. `earlier` is the window of the beats before this one.
    fn start_session(&self, beat: &Message, now: u64, earlier: u64) {
        self.close_session();
        self.service().window.store(earlier, Relaxed);
        self.set_newest_beat(beat, now);
        self.service().window.fetch_or(bit(beat.seq), Relaxed);
        self.service().beats.fetch_add(1, Relaxed);
        // Pairs with `session`: a receiver that sees the epoch must also see the new window.
        self.service().epoch.store(beat.epoch, Release);
    }

    /// Ends the session: the next beat is judged by the daemon, which alone may call this.
    pub fn close_session(&self) {
        self.service().epoch.store(0, Relaxed);
    }

    /// Records a beat of the open session that arrived at `now` (ns).
    #[inline(always)]
    pub fn record_beat(&self, beat: &Message, now: u64) -> BeatFate {
        let (newest, _) = self.pong();
        let ahead = beat.seq.wrapping_sub(newest) as i32;
        if ahead > 0 {
            // Clear the bits of skipped sequence numbers, left from the window's last lap.
            let passed = if ahead as u32 >= WINDOW {
                u64::MAX
            } else {
                ((1 << ahead) - 1_u64).rotate_left(newest.wrapping_add(1) % WINDOW)
            };
            self.service().window.fetch_and(!passed, Relaxed);
            self.service().window.fetch_or(bit(beat.seq), Relaxed);
            self.set_newest_beat(beat, now);
        } else if ahead.unsigned_abs() >= WINDOW {
            return BeatFate::Stale;
        } else if self.service().window.fetch_or(bit(beat.seq), Relaxed) & bit(beat.seq) != 0 {
            return BeatFate::Duplicate;
        }
        self.service().beats.fetch_add(1, Relaxed);
        BeatFate::Ok
    }

    /// Stores health and boot from a beat in the row of a target that is not pinged. Only the
    /// daemon may call it.
    pub fn set_health(&self, health: u32, boot: u32) {
        self.health.store(health, Relaxed);
        self.boot.store(boot, Relaxed);
    }

    /// Returns the newest beat.
    #[inline(always)]
    pub fn newest_beat(&self) -> NewestBeat {
        let (seq, session) = self.pong();
        NewestBeat {
            at: self.service().arrival.load(Relaxed),
            seq,
            session,
            time: (self.service().time_high.load(Relaxed) as u64) << 16
                | self.service().time_low.load(Relaxed) as u64,
        }
    }

    /// Returns how many beats are missing, from number `first` on and among the last [`WINDOW`].
    pub fn gaps(&self, first: u32) -> u32 {
        let (newest, _) = self.pong();
        let known = newest.wrapping_sub(first).saturating_add(1).min(WINDOW);
        let asked = u64::MAX >> (WINDOW - known);
        let oldest = newest.wrapping_sub(known).wrapping_add(1);
        (asked.rotate_left(oldest % WINDOW) & !self.service().window.load(Relaxed)).count_ones()
    }

    /// Stores the newest beat.
    #[inline(always)]
    fn set_newest_beat(&self, beat: &Message, now: u64) {
        let newest = (beat.seq as u64) << 32 | beat.session as u64;
        self.service().newest.store(newest, Relaxed);
        self.service().arrival.store(now, Relaxed);
        self.health.store(beat.health, Relaxed);
        self.boot.store(beat.boot, Relaxed);
        let time = sender_time(beat.time);
        self.service().time_high.store((time >> 16) as u32, Relaxed);
        self.service().time_low.store(time as u16, Relaxed);
    }
}

#[cfg(test)]
mod tests;
