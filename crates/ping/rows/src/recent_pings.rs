//! The results of each target's last scheduled pings, for its jitter and its sparkline. Written by
//! the prober.

use std::{
    sync::atomic::{
        AtomicBool, AtomicU8, AtomicU16, AtomicU32,
        Ordering::{Acquire, Relaxed, Release},
    },
    time::Duration,
};

use probe_common::index::TargetIndex;
use zerocopy::FromZeros;

use super::{packed_rtt::PackedRtt, zeroed::Zeroed};

/// How many pings of a target are kept.
const KEPT: usize = 90;

/// Pings are kept only in fleets up to this size, because each ping takes two bytes.
const MAX_TARGETS: usize = 200_000;

/// The entries of a ring that are no [`PackedRtt`].
const NONE: u16 = 0;
const UNSENT: u16 = 0xeffe;
const OVERDUE: u16 = 0xefff;
/// The low bits are those of the sequence number, by which an overdue reply finds its ping.
const MISSED: u16 = 0xf000;

/// What became of a scheduled ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PingResult {
    /// A reply came within the timeout, after this many ns.
    Answered(u64),
    /// No reply has come.
    Missed,
    /// The ping was missed, and its reply came later.
    Overdue,
    /// This machine could not send the ping, or could not receive at that time.
    Unsent,
}

impl PingResult {
    /// Returns the round-trip time of an answered ping.
    pub const fn rtt(self) -> Option<Duration> {
        match self {
            Self::Answered(nanos) => Some(Duration::from_nanos(nanos)),
            _ => None,
        }
    }

    #[inline]
    fn encode(self, seq: u32) -> u16 {
        match self {
            Self::Answered(nanos) => PackedRtt::new(nanos.max(1)).0,
            Self::Missed => MISSED | seq as u16,
            Self::Overdue => OVERDUE,
            Self::Unsent => UNSENT,
        }
    }

    #[inline]
    fn decode(entry: u16) -> Option<Self> {
        match entry {
            NONE => None,
            UNSENT => Some(Self::Unsent),
            OVERDUE => Some(Self::Overdue),
            MISSED.. => Some(Self::Missed),
            _ => Some(Self::Answered(PackedRtt(entry).nanos())),
        }
    }
}

/// A target's replies to scheduled pings that came after the timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverdueReplies {
    /// How many there were since the monitor started.
    pub count: u32,
    /// The round-trip time of the last one.
    pub last_rtt: Duration,
}

/// The last pings of all targets; none in a large fleet.
#[derive(Debug)]
pub struct RecentPings {
    rings: Zeroed<PingRing>,
    is_off: AtomicBool,
}

#[derive(Debug, FromZeros)]
struct PingRing {
    pings: [AtomicU16; KEPT],
    /// Where the next one is stored, in place of the oldest.
    next: AtomicU8,
    overdue_count: AtomicU32,
    /// A [`PackedRtt`].
    overdue_rtt: AtomicU16,
}

impl PingRing {
    /// Clears the ring. It writes only to used entries, so that untouched pages stay unallocated.
    fn clear(&self) {
        let used = self.pings.iter().filter(|ping| ping.load(Relaxed) != NONE);
        used.for_each(|ping| ping.store(NONE, Relaxed));
        if self.overdue_count.load(Relaxed) != 0 {
            self.overdue_count.store(0, Relaxed);
        }
    }
}

impl RecentPings {
    /// Creates it for `targets` targets.
    pub fn new(targets: usize) -> Self {
        // While a fleet is replaced, the numbers of its targets go up to twice its size.
        Self { rings: Zeroed::new(targets.min(2 * MAX_TARGETS)), is_off: AtomicBool::new(false) }
    }

    /// Turns recording on or off, depending on the size of the fleet.
    pub fn set_fleet_size(&self, targets: usize) {
        let is_off = targets > MAX_TARGETS;
        if self.is_off.swap(is_off, Relaxed) != is_off && is_off {
            // Otherwise these would look recent when the fleet shrinks again.
            self.rings.iter().for_each(PingRing::clear);
        }
    }

    #[inline]
    fn ring(&self, target: TargetIndex) -> Option<&PingRing> {
        let ring = self.rings.get(target.get());
        ring.filter(|_| !self.is_off.load(Relaxed))
    }

    /// Adds the result of ping `seq`. Only for the prober.
    #[inline]
    pub fn add(&self, target: TargetIndex, seq: u32, result: PingResult) {
        if let Some(ring) = self.ring(target) {
            let next = usize::from(ring.next.load(Relaxed));
            ring.pings[next].store(result.encode(seq), Relaxed);
            ring.next.store(((next + 1) % KEPT) as u8, Release);
        }
    }

    /// Marks a missed ping as overdue. Returns `false` if the ring has no such ping, as for a
    /// duplicate or the reply to a retry. Only for the prober.
    pub fn add_overdue(&self, target: TargetIndex, seq: u32, rtt_ns: u64) -> bool {
        let missed = PingResult::Missed.encode(seq);
        if let Some(ring) = self.ring(target)
            && let Some(ping) = ring.pings.iter().find(|ping| ping.load(Relaxed) == missed)
        {
            ping.store(OVERDUE, Relaxed);
            ring.overdue_rtt.store(PackedRtt::new(rtt_ns).0, Relaxed);
            ring.overdue_count.fetch_add(1, Release);
            return true;
        }
        false
    }

    /// Returns a target's last pings, oldest first.
    pub fn get(&self, target: TargetIndex) -> impl DoubleEndedIterator<Item = PingResult> {
        let halves =
            self.ring(target).map(|ring| ring.pings.split_at(ring.next.load(Acquire).into()));
        let (newer, older) = halves.unwrap_or_default();
        older.iter().chain(newer).filter_map(|ping| PingResult::decode(ping.load(Relaxed)))
    }

    /// Returns the mean absolute difference between the consecutive round-trip times of a target's
    /// last pings, as `Javg` of mtr; `None` with fewer than two.
    pub fn jitter(&self, target: TargetIndex) -> Option<Duration> {
        let mut previous = None;
        let mut sum = 0;
        let mut count = 0;
        for result in self.get(target) {
            if let PingResult::Answered(nanos) = result
                && let Some(previous) = previous.replace(nanos)
            {
                sum += nanos.abs_diff(previous);
                count += 1;
            }
        }
        u64::checked_div(sum, count).map(Duration::from_nanos)
    }

    /// Returns a target's overdue replies, if it has had any.
    pub fn overdue(&self, target: TargetIndex) -> Option<OverdueReplies> {
        let ring = self.ring(target)?;
        let count = ring.overdue_count.load(Acquire);
        let last_rtt = Duration::from_nanos(PackedRtt(ring.overdue_rtt.load(Relaxed)).nanos());
        (count > 0).then_some(OverdueReplies { count, last_rtt })
    }

    /// Forgets a target, because its number may be reused. Only for the prober.
    pub fn clear(&self, target: TargetIndex) {
        if let Some(ring) = self.ring(target) {
            ring.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        PingResult::{Answered, Missed, Overdue, Unsent},
        *,
    };

    #[test]
    fn last_pings_are_kept_in_order() {
        let pings = RecentPings::new(2);
        let target = TargetIndex(1);
        let results = [Answered(7), Unsent, Missed];
        for result in results {
            pings.add(target, u32::MAX, result);
        }
        assert!(pings.get(target).eq(results));
        for _ in 0..KEPT - 1 {
            pings.add(target, 1, Answered(u64::MAX));
        }
        assert_eq!(pings.get(target).next(), Some(Missed));
        assert_eq!(pings.get(target).filter_map(PingResult::rtt).count(), KEPT - 1);
        assert_eq!(pings.get(TargetIndex(0)).count(), 0);
        pings.clear(target);
        assert_eq!(pings.get(target).count(), 0);
    }

    #[test]
    fn jitter_is_right_on_short_and_long_paths() {
        // The shortest time and the spread, µs.
        for (base, spread) in
            [(200, 30), (21_000, 10), (134_000, 2_400), (600_000, 100), (600_000, 27_000)]
        {
            let pings = RecentPings::new(1);
            let target = TargetIndex(0);
            let time = |ping| base * 1_000 + heartprobe_fleet::mix(ping) % (spread * 1_000);
            let times: Vec<u64> = (0..45).map(time).collect();
            for &time in &times {
                pings.add(target, 1, Answered(time));
                pings.add(target, 1, Missed);
            }
            let sum: u64 = times.windows(2).map(|pair| pair[0].abs_diff(pair[1])).sum();
            let error = pings.jitter(target).unwrap().abs_diff(Duration::from_nanos(sum / 44));
            assert!(error < Duration::from_micros(base) / 5_000, "{base} µs: {error:?}");
        }
    }

    #[test]
    fn overdue_reply_counts_once_and_only_for_a_missed_ping() {
        let pings = RecentPings::new(1);
        let target = TargetIndex(0);
        for (seq, result) in [(1, Answered(7)), (2, Missed), (4, Missed)] {
            pings.add(target, seq, result);
        }
        let counted = [1, 2, 2, 3].map(|seq| pings.add_overdue(target, seq, 1 << 31));
        assert_eq!(counted, [false, true, false, false]);
        assert!(pings.get(target).eq([Answered(7), Overdue, Missed]));
        let OverdueReplies { count, last_rtt } = pings.overdue(target).unwrap();
        assert_eq!((count, last_rtt.as_nanos()), (1, 1 << 31));
        pings.clear(target);
        assert_eq!(pings.overdue(target), None);
    }

    #[test]
    fn large_fleets_keep_none() {
        let pings = RecentPings::new(1 << 20);
        let target = TargetIndex(5);
        pings.add(target, 1, Answered(1));
        pings.set_fleet_size(MAX_TARGETS + 1);
        pings.add(target, 2, Answered(1));
        assert_eq!(pings.get(target).count(), 0);
        pings.set_fleet_size(MAX_TARGETS);
        pings.add(target, 3, Missed);
        assert!(pings.get(target).eq([Missed]));
    }
}
