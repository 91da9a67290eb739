//! One target's row: a cache line that the kernel and the daemon share. A service's row is the
//! same, see [`session`].
//!
//! Each word has one writer at a time, except the windows, which are only changed by atomic
//! operations:
//!
//! | field | written by | when |
//! | --- | --- | --- |
//! | address, port, class | the daemon | when the target is added or its address changes |
//! | sent, a window's bit cleared | the transmitting engine | before it sends a ping |
//! | route: the hop in it | the daemon | when routes change |
//! | route: the round in it | the prober | when a target gets other ports |
//! | pong, a window's bit set, received, health, boot | the receiver (XDP or socket) | for a pong that counts |
//!
//! Benign race: two pongs of one target on two CPUs may each write `pong`. Either value is
//! complete, because it is one word.

pub mod session;

use core::sync::atomic::Ordering::Relaxed;

use crate::{
    address::Address,
    index::{ClassIndex, HopIndex},
    wire::valid_health,
    word::{AtomicU16, AtomicU32, AtomicU64},
};

/// The maximum number of pings in flight per target. It is the width of the bitmaps, which work
/// like the anti-replay window of RFC 4303 §3.4.3.
pub const WINDOW: u32 = u64::BITS;

/// A target's row: 64 bytes, aligned to them.
#[repr(C, align(64))]
#[derive(Debug, Default)]
pub struct Row {
    address: [AtomicU64; 2],
    /// `{seq: 32, rtt_ns: 32}` of the newest pong.
    pong: AtomicU64,
    /// Bit `seq % 64` is set when ping `seq` was answered.
    answered: AtomicU64,
    /// Bit `seq % 64` is set when the pong of ping `seq` was late. Without the same bit in
    /// `answered`, it marks an abandoned ping.
    late: AtomicU64,
    port: AtomicU16,
    class: AtomicU16,
    sent: AtomicU32,
    received: AtomicU32,
    health: AtomicU32,
    boot: AtomicU32,
    /// `{round: 8, unused: 6, hop: 18}`: the round of its ports, and the number of the next hop,
    /// 0 = not known.
    route: AtomicU32,
}

const _: () = assert!(size_of::<Row>() == 64 && align_of::<Row>() == 64);

/// The bits of `Row::route` with the number of the next hop, and with the round of ports.
const HOP: u32 = (1 << 18) - 1;
const ROUND: u32 = 0xff << 24;

/// The answer to one ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PingAnswer {
    /// No pong within the timeout, so far.
    None,
    /// A pong in time.
    Good,
    /// A pong within the timeout, but after `late_after`.
    Late,
}

impl Row {
    /// Assigns the row to a new target and clears everything else, except how many pongs earlier
    /// runs of the monitor received.
    pub fn assign(&self, address: Option<(Address, u16)>, class: ClassIndex) {
        self.set_address(address);
        self.set_class(class);
        for word in [&self.pong, &self.answered, &self.late] {
            word.store(0, Relaxed);
        }
        for half in [&self.sent, &self.boot] {
            half.store(0, Relaxed);
        }
        self.health.store(u32::MAX, Relaxed);
    }

    /// Frees the row. Without an address, no pong of a removed target can match it.
    pub fn clear(&self) {
        self.assign(None, ClassIndex::default());
        self.set_received(0);
    }

    /// Closes the unanswered pings, which then count neither as answered nor as missed. Call it
    /// before changing where or how the target is pinged.
    pub fn abandon_pings(&self) {
        self.late.fetch_or(!self.answered.load(Relaxed), Relaxed);
    }

    #[inline(always)]
    pub(crate) fn is_abandoned(&self, seq: u32) -> bool {
        self.late.load(Relaxed) & !self.answered.load(Relaxed) & bit(seq) != 0
    }

    /// Sets another address. The counters stay.
    pub fn set_address(&self, address: Option<(Address, u16)>) {
        let (address, port) = address.unwrap_or_default();
        self.port.store(port, Relaxed);
        self.set_words(address.0);
    }

    fn set_words(&self, words: [u64; 2]) {
        for (to, word) in self.address.iter().zip(words) {
            to.store(word, Relaxed);
        }
    }

    #[inline(always)]
    fn words(&self) -> [u64; 2] {
        let [a, b] = &self.address;
        [a.load(Relaxed), b.load(Relaxed)]
    }

    /// Sets the class (group and policy) of the target.
    pub fn set_class(&self, class: ClassIndex) {
        self.class.store(class.0, Relaxed);
    }

    /// Returns the target's class.
    #[inline(always)]
    pub fn class(&self) -> ClassIndex {
        ClassIndex(self.class.load(Relaxed))
    }

    /// Returns the target's address and port; `None` as long as its name does not resolve, and if
    /// there is no target.
    #[inline(always)]
    pub fn address(&self) -> Option<(Address, u16)> {
        let address = Address(self.words());
        if address.is_unspecified() {
            return None;
        }
        Some((address, self.port.load(Relaxed)))
    }

    /// Returns the next hop that its pings go to, see [`crate::maps::Hop`].
    #[inline(always)]
    pub fn hop(&self) -> HopIndex {
        HopIndex(self.route.load(Relaxed) & HOP)
    }

    /// Sets the next hop. Only the daemon may call this, because the update assumes a single
    /// writer.
    #[cfg(not(target_arch = "bpf"))]
    pub fn set_hop(&self, hop: HopIndex) {
        self.route.fetch_xor(self.hop().0 ^ hop.0 & HOP, Relaxed);
    }

    /// Returns the round of ports that its pings leave from, see [`crate::ports`].
    #[inline(always)]
    pub fn round(&self) -> u8 {
        (self.route.load(Relaxed) >> ROUND.trailing_zeros()) as u8
    }

    /// Sets the round of ports for the next pings. Only the target's prober may call it.
    pub fn set_round(&self, round: u8) {
        let change = u32::from(self.round() ^ round) << ROUND.trailing_zeros();
        self.route.fetch_xor(change, Relaxed);
    }

    /// Returns the sequence number of the last ping, or 0 before the first.
    #[inline(always)]
    pub fn sent(&self) -> u32 {
        self.sent.load(Relaxed)
    }

    /// Opens the next ping: clears its bit in the windows and returns its sequence number. Send it
    /// at once, or cancel it.
    #[inline(always)]
    pub fn open(&self) -> u32 {
        let seq = self.sent().wrapping_add(1);
        self.answered.fetch_and(!bit(seq), Relaxed);
        // Few pongs are late, and an atomic change costs far more than a read.
        if self.late.load(Relaxed) & bit(seq) != 0 {
            self.late.fetch_and(!bit(seq), Relaxed);
        }
        self.sent.store(seq, Relaxed);
        seq
    }

    /// Cancels the ping that was opened last, because it could not be sent.
    pub fn cancel(&self, seq: u32) {
        self.sent.store(seq.wrapping_sub(1), Relaxed);
    }

    /// Returns whether ping `seq` was sent, is still within the window, and was not abandoned.
    #[inline(always)]
    pub fn is_open(&self, seq: u32) -> bool {
        let sent = self.sent();
        // The sequence number wraps after 497 days at an interval of 10 ms. One ping may then count
        // as missed.
        seq != 0 && seq <= sent && sent - seq < WINDOW && !self.is_abandoned(seq)
    }

    /// Records the pong of an open ping. Returns `false` if the ping was answered before.
    #[inline(always)]
    pub fn record(&self, seq: u32, rtt_ns: u32, late: bool, health: u32, boot: u32) -> bool {
        if self.answered.fetch_or(bit(seq), Relaxed) & bit(seq) != 0 {
            return false;
        }
        if late {
            self.late.fetch_or(bit(seq), Relaxed);
        }
        let (newest, _) = self.pong();
        if newest == 0 || (seq.wrapping_sub(newest) as i32) > 0 {
            self.pong.store((seq as u64) << 32 | rtt_ns as u64, Relaxed);
            self.health.store(health, Relaxed);
            self.boot.store(boot, Relaxed);
        }
        self.received.fetch_add(1, Relaxed);
        true
    }

    /// Sequence number and round-trip time (ns) of the newest pong; sequence 0: none yet.
    #[inline(always)]
    pub fn pong(&self) -> (u32, u32) {
        let word = self.pong.load(Relaxed);
        ((word >> 32) as u32, word as u32)
    }

    /// Returns how many pongs, or beats of a service, were received. Each is counted once.
    pub fn received(&self) -> u32 {
        self.received.load(Relaxed)
    }

    /// Continues the count of an earlier run. To be called before the first pong or beat arrives.
    pub fn set_received(&self, earlier: u32) {
        self.received.store(earlier, Relaxed);
    }

    /// CPU load and memory used from the newest pong, see [`crate::wire::Message::health`]. Values
    /// out of range are unknown.
    pub fn health(&self) -> u32 {
        valid_health(self.health.load(Relaxed))
    }

    /// Returns a hash of the host's boot id from the newest pong, 0 = not known.
    pub fn boot(&self) -> u32 {
        self.boot.load(Relaxed)
    }

    /// Returns the answer to ping `seq`, which must be among the last [`WINDOW`] sent.
    pub fn answer(&self, seq: u32) -> PingAnswer {
        if self.answered.load(Relaxed) & bit(seq) == 0 {
            PingAnswer::None
        } else if self.late.load(Relaxed) & bit(seq) == 0 {
            PingAnswer::Good
        } else {
            PingAnswer::Late
        }
    }
}

#[inline(always)]
const fn bit(seq: u32) -> u64 {
    1 << (seq % WINDOW)
}

#[cfg(test)]
mod tests;
