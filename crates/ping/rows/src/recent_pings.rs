//! The round-trip times of each target's last pings, to show how it went before a host died. Written by the prober.

use std::{
    sync::atomic::{
        AtomicBool, AtomicU8,
        Ordering::{Acquire, Relaxed, Release},
    },
    time::Duration,
};

use probe_common::index::TargetIndex;
use zerocopy::FromZeros;

use super::zeroed::Zeroed;

/// How many pings of a target are kept.
const KEPT: usize = 90;

/// Pings are kept only in fleets up to this size, because each ping takes a byte.
const MOST_TARGETS: usize = 200_000;

/// The encoding of a ping: empty, missed, or a round-trip time from `ANSWERED` upwards.
const NONE: u8 = 0;
const MISSED: u8 = 1;
const ANSWERED: u8 = 2;

/// The low bits of an `f32` that are dropped. The remaining bits give eight steps per doubling.
const SHIFT: u32 = 20;

/// The shortest time that is stored, ns. The longest is about an hour.
const SHORTEST: u64 = 1 << 10;

/// The last pings of all targets; none in a large fleet.
#[derive(Debug)]
pub struct RecentPings {
    rings: Zeroed<PingRing>,
    is_off: AtomicBool,
}

#[derive(Debug, FromZeros)]
struct PingRing {
    pings: [AtomicU8; KEPT],
    /// Where the next one is stored, in place of the oldest.
    next: AtomicU8,
}

impl PingRing {
    /// Clears the ring. It writes only to used entries, so that untouched pages stay unallocated.
    fn clear(&self) {
        let used = self.pings.iter().filter(|ping| ping.load(Relaxed) != NONE);
        used.for_each(|ping| ping.store(NONE, Relaxed));
    }
}

/// Counts one target's pings beyond those that are kept, see [`RecentPings::count_new`].
#[derive(Clone, Copy, Debug, Default)]
pub struct PingCounter {
    /// Pings that were answered or missed. Retries are not among them.
    pub judged: u32,
    /// Pings that were answered.
    pub answered: u32,
    next: u8,
}

impl RecentPings {
    /// Creates it for `targets` targets.
    pub fn new(targets: usize) -> Self {
        // While a fleet is replaced, the numbers of its targets go up to twice its size.
        Self {
            rings: Zeroed::new(targets.min(2 * MOST_TARGETS)),
            is_off: AtomicBool::new(false),
        }
    }

    /// Turns recording on or off, depending on the size of the fleet.
    pub fn set_fleet_size(&self, targets: usize) {
        let is_off = targets > MOST_TARGETS;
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

    /// Adds a ping with its round-trip time, ns; `None`: it was missed. Only for the prober.
    #[inline]
    pub fn add(&self, target: TargetIndex, rtt_ns: Option<u64>) {
        if let Some(ring) = self.ring(target) {
            let next = usize::from(ring.next.load(Relaxed));
            ring.pings[next].store(rtt_ns.map_or(MISSED, encode), Relaxed);
            ring.next.store(((next + 1) % KEPT) as u8, Release);
        }
    }

    /// Returns the round-trip times of a target's last pings, oldest first and accurate to 6 %. `None` is a missed ping.
    pub fn get(&self, target: TargetIndex) -> Vec<Option<Duration>> {
        let Some(ring) = self.ring(target) else {
            return Vec::new();
        };
        let (newer, older) = ring.pings.split_at(ring.next.load(Relaxed).into());
        let pings = older.iter().chain(newer).map(|ping| ping.load(Relaxed));
        pings.filter(|&ping| ping != NONE).map(decode).collect()
    }

    /// Adds a target's pings since the last call to `counter`. Call it before 90 have gathered.
    pub fn count_new(&self, target: TargetIndex, counter: &mut PingCounter) {
        let Some(ring) = self.ring(target) else {
            return;
        };
        let end = ring.next.load(Acquire);
        while counter.next != end {
            let ping = ring.pings[usize::from(counter.next)].load(Relaxed);
            counter.judged = counter.judged.saturating_add((ping != NONE).into());
            counter.answered = counter.answered.saturating_add((ping >= ANSWERED).into());
            counter.next = (counter.next + 1) % KEPT as u8;
        }
    }

    /// Forgets a target, because its number may be reused. Only for the prober.
    pub fn clear(&self, target: TargetIndex) {
        if let Some(ring) = self.ring(target) {
            ring.clear();
        }
    }
}

fn encode(rtt_ns: u64) -> u8 {
    let steps = |nanos: u64| (nanos as f32).to_bits() >> SHIFT;
    ANSWERED + (steps(rtt_ns.max(SHORTEST)) - steps(SHORTEST)) as u8
}

fn decode(ping: u8) -> Option<Duration> {
    let steps = u32::from(ping.checked_sub(ANSWERED)?) + ((SHORTEST as f32).to_bits() >> SHIFT);
    // The middle of a step.
    let nanos = f32::from_bits(steps << SHIFT | 1 << (SHIFT - 1));
    Some(Duration::from_nanos(nanos as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counter_outlasts_the_ring() {
        let (pings, mut counter) = (RecentPings::new(1), PingCounter::default());
        for ping in 1..=400 {
            pings.add(TargetIndex(0), (ping % 4 != 0).then_some(1));
            if ping % 50 == 0 {
                pings.count_new(TargetIndex(0), &mut counter);
            }
        }
        assert_eq!((counter.judged, counter.answered), (400, 300));
    }

    #[test]
    fn last_pings_are_kept_in_order() {
        let (pings, target) = (RecentPings::new(2), TargetIndex(1));
        assert_eq!(pings.get(target), []);
        pings.add(target, Some(7));
        pings.add(target, None);
        let shortest = Duration::from_nanos(1088);
        assert_eq!(pings.get(target), [Some(shortest), None]);
        for _ in 0..KEPT - 1 {
            pings.add(target, Some(5_000_000));
        }
        let kept = pings.get(target);
        assert_eq!((kept.len(), kept[0]), (KEPT, None));
        assert_eq!(pings.get(TargetIndex(0)), []);
        pings.clear(target);
        assert_eq!(pings.get(target), []);
    }

    #[test]
    fn times_are_right_to_6_percent() {
        for rtt_ns in [1_024, 1_500, 99_999, 1_000_000, 123_456_789, 60_000_000_000] {
            let stored = decode(encode(rtt_ns)).unwrap().as_nanos() as f64;
            let error = (stored / rtt_ns as f64 - 1.0).abs();
            assert!(error < 0.063, "{rtt_ns} ns: {stored}");
        }
    }

    #[test]
    fn large_fleets_keep_none() {
        let (pings, target) = (RecentPings::new(1 << 20), TargetIndex(5));
        pings.add(target, Some(1));
        pings.set_fleet_size(MOST_TARGETS + 1);
        pings.add(target, Some(1));
        assert_eq!(pings.get(target), []);
        pings.set_fleet_size(MOST_TARGETS);
        pings.add(target, None);
        assert_eq!(pings.get(target), [None]);
    }
}
