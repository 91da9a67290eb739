//! Compares a host's clock with the monitor's, and measures the delay of each direction, by the
//! host's times in its pongs.
//!
//! A ping leaves at t1 and its pong arrives at t4, by the monitor's monotonic clock. The host
//! receives the ping at t2 and replies at t3, by its real-time clock (RFC 5905, section 8). The
//! parameter `wall` is the offset from the monitor's monotonic clock to its real-time clock.

use core::sync::atomic::Ordering::Relaxed;

use crate::{address::Address, word::AtomicU64};

/// The timestamps of a host's newest pong. There is one for each [`Row`](crate::row::Row).
///
/// Only the receiver of a pong writes it. A reader may combine the words of two pongs, which skews
/// the return delay by the difference of their round-trip times.
///
/// A service gets no pongs. Its entry holds the address that its beats must come from instead.
#[repr(C, align(16))]
#[derive(Debug, Default)]
pub struct HostClock {
    /// t2 - t1, ns modulo 2^64.
    there: AtomicU64,
    /// `{seq: 32, delay_ns: 32}`, see [`Exchange::delay`]; sequence 0: none was received yet.
    exchange: AtomicU64,
}

const _: () = assert!(size_of::<HostClock>() == 16);

/// The timestamps of one ping and its pong, before the monitor's clock offset is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The ping's sequence number.
    pub seq: u32,
    /// t2 - t1, ns modulo 2^64: from the monitor's monotonic clock to the host's real-time clock.
    pub there: u64,
    /// (t4 - t1) - (t3 - t2), ns: the round-trip time without the host's processing time.
    pub delay: u32,
}

impl Exchange {
    /// Creates the exchange for a ping that was sent at `time`; all times are in ns. Returns `None`
    /// if the host's timestamps are missing, later than the year 2262, or further apart than `rtt`.
    #[inline(always)]
    pub fn new(seq: u32, time: u64, received: u64, sent: u64, rtt: u32) -> Option<Self> {
        let held = sent.wrapping_sub(received);
        let is_known = |time: u64| time != 0 && time >> 63 == 0;
        if !is_known(received) || !is_known(sent) || held > rtt as u64 {
            return None;
        }
        Some(Self { seq, there: received.wrapping_sub(time), delay: rtt - held as u32 })
    }

    /// Returns how long the ping took to the host, ns, if both clocks were right. `wall` (ns) added
    /// to the monitor's monotonic clock gives its real-time clock.
    pub fn forward(self, wall: u64) -> i64 {
        self.there.wrapping_sub(wall) as i64
    }

    /// Returns the one-way delay of the pong, ns. See [`Self::forward`].
    pub fn back(self, wall: u64) -> i64 {
        i64::from(self.delay).saturating_sub(self.forward(wall))
    }

    /// Returns the delay of each direction, ns; `None` if one is negative, which proves that the
    /// clocks differ.
    pub fn delays(self, wall: u64) -> Option<[u64; 2]> {
        let [there, back] = [self.forward(wall), self.back(wall)];
        Some([there.try_into().ok()?, back.try_into().ok()?])
    }

    /// Returns how far the host's clock is ahead of the monitor's, ns: ((t2 - t1) + (t3 - t4)) / 2.
    /// The error is at most half of the delay.
    pub fn offset(self, wall: u64) -> i64 {
        let twice = i128::from(self.forward(wall)) - i128::from(self.back(wall));
        (twice / 2) as i64
    }
}

impl HostClock {
    /// Stores the times of the newest pong.
    #[inline(always)]
    pub fn set(&self, exchange: Exchange) {
        self.there.store(exchange.there, Relaxed);
        let word = (exchange.seq as u64) << 32 | exchange.delay as u64;
        self.exchange.store(word, Relaxed);
    }

    /// Returns the times of the newest pong, if any had them.
    pub fn get(&self) -> Option<Exchange> {
        let word = self.exchange.load(Relaxed);
        (word != 0).then(|| Exchange {
            seq: (word >> 32) as u32,
            there: self.there.load(Relaxed),
            delay: word as u32,
        })
    }

    /// Sets the only address from which the kernel counts a service's beats; `None`: any. Only the
    /// daemon may call it, and only for the entry of a service.
    pub fn set_beat_source(&self, source: Option<Address>) {
        let Address([high, low]) = source.unwrap_or_default();
        self.there.store(high, Relaxed);
        self.exchange.store(low, Relaxed);
    }

    /// Returns whether [`Self::set_beat_source`] admits this address.
    #[inline(always)]
    pub fn admits_beats_from(&self, source: Address) -> bool {
        let required = Address([self.there.load(Relaxed), self.exchange.load(Relaxed)]);
        required.is_unspecified() || required == source
    }

    /// Clears it.
    pub fn clear(&self) {
        self.exchange.store(0, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns a host whose clock is ahead by `ahead`, by ways of these lengths; all in ns.
    fn exchange(ahead: i64, forward: u32, held: u32, back: u32, wall: u64) -> Option<Exchange> {
        let sent = 5_000_000_000;
        let host = |time: u64| time.wrapping_add(wall).wrapping_add_signed(ahead);
        let arrived = sent + u64::from(forward);
        let answered = arrived + u64::from(held);
        let rtt = forward + held + back;
        Exchange::new(7, sent, host(arrived), host(answered), rtt)
    }

    #[test]
    fn impossible_times_are_ignored() {
        assert_eq!(Exchange::new(1, 0, 0, 0, 9), None);
        assert_eq!(Exchange::new(1, 0, 5, 0, 9), None);
        assert_eq!(Exchange::new(1, 0, 5, 4, 9), None, "sent before received");
        assert_eq!(Exchange::new(1, 0, 5, 15, 9), None, "held for too long");
        assert_eq!(Exchange::new(1, 0, u64::MAX, u64::MAX, 9), None);
        assert_eq!(Exchange::new(1, 0, 5, 14, 9).map(|e| e.delay), Some(0));
        let clock = HostClock::default();
        assert_eq!(clock.get(), None);
        clock.set(Exchange::new(1, 0, 5, 14, 9).unwrap());
        assert_eq!(clock.get(), Exchange::new(1, 0, 5, 14, 9));
        clock.clear();
        assert_eq!(clock.get(), None);
    }

    proptest! {
        #[test]
        fn delays_are_exact_with_correct_clocks(
            forward in 0..1_000_000_000_u32, held in 0..1_000_000_u32, back in 0..1_000_000_000_u32,
        ) {
            let wall = 1_790_000_000_000_000_000;
            let exchange = exchange(0, forward, held, back, wall).unwrap();
            prop_assert_eq!(exchange.delays(wall), Some([forward.into(), back.into()]));
        }

        #[test]
        fn delays_are_never_negative(ahead in -2_000_000_i64..2_000_000, forward in 0..1_000_000_u32, back in 0..1_000_000_u32) {
            let wall = 1_790_000_000_000_000_000;
            let exchange = exchange(ahead, forward, 1_000, back, wall).unwrap();
            let there = i64::from(forward) + ahead;
            let all = i64::from(forward + back);
            prop_assert_eq!(exchange.delays(wall).is_some(), (0..=all).contains(&there));
        }

        /// However unlike the ways, half of their sum bounds the error.
        #[test]
        fn offset_error_is_at_most_half_the_delay(
            ahead in -1_700_000_000_000_000_000..4_000_000_000_000_000_000_i64,
            forward in 0..1_000_000_000_u32, back in 0..1_000_000_000_u32,
        ) {
            let wall = 1_790_000_000_000_000_000;
            let exchange = exchange(ahead, forward, 1_000, back, wall).unwrap();
            let error = exchange.offset(wall) - ahead;
            prop_assert!(error.unsigned_abs() <= u64::from(forward + back) / 2 + 1, "{error}");
        }

        #[test]
        fn any_times_are_accepted_without_panic(seq: u32, time: u64, received: u64, sent: u64, rtt: u32, wall: u64) {
            if let Some(exchange) = Exchange::new(seq, time, received, sent, rtt) {
                let _ = (exchange.forward(wall), exchange.back(wall), exchange.offset(wall));
            }
        }
    }
}
