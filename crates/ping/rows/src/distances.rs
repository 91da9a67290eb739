//! How far away each target is, so that a distant host is not late. Written by the prober.
//!
//! A distance is the shortest round-trip time that has been noted. It never grows, so a host that
//! has become slow stays late.

use std::{
    sync::atomic::{AtomicU16, Ordering::Relaxed},
    time::Duration,
};

use heartprobe_fleet::Class;
use probe_common::index::TargetIndex;

use super::{packed_rtt::PackedRtt, zeroed::Zeroed};

/// The entries that are no [`PackedRtt`].
const UNKNOWN: u16 = 0;
const NEAR: u16 = u16::MAX;

/// A distant host is late if it takes this many times as long as at best.
const LATE_FACTOR: u32 = 2;

/// The distances of all targets.
#[derive(Debug)]
pub struct Distances(Zeroed<AtomicU16>);

impl Distances {
    pub(crate) fn new(targets: usize) -> Self {
        Self(Zeroed::new(targets))
    }

    /// Notes a round-trip time of a target; 0 stands for none.
    pub fn note(&self, target: TargetIndex, class: &Class, rtt_ns: u64) {
        if !class.allows_for_distance || rtt_ns == 0 {
            return;
        }
        let entry = &self.0[target];
        let packed = PackedRtt::new(rtt_ns).0;
        let is_shortest = match entry.load(Relaxed) {
            UNKNOWN => true,
            NEAR => Duration::from_nanos(rtt_ns) <= class.late_after,
            shortest => packed < shortest,
        };
        if is_shortest {
            entry.store(packed, Relaxed);
        }
    }

    /// Notes that a target used to reply within `late_after`, unless its distance is known.
    pub fn set_near(&self, target: TargetIndex) {
        let _ = self.0[target].compare_exchange(UNKNOWN, NEAR, Relaxed, Relaxed);
    }

    /// Returns the shortest round-trip time of a target, ns, if that is known.
    pub fn shortest(&self, target: TargetIndex) -> Option<u64> {
        match self.0[target].load(Relaxed) {
            UNKNOWN | NEAR => None,
            shortest => Some(PackedRtt(shortest).nanos()),
        }
    }

    /// Returns the round-trip time above which a reply of this target is late.
    pub fn late_after(&self, target: TargetIndex, class: &Class) -> Duration {
        if !class.allows_for_distance {
            return class.late_after;
        }
        match self.0[target].load(Relaxed) {
            UNKNOWN | NEAR => class.late_after,
            shortest => {
                let shortest = Duration::from_nanos(PackedRtt(shortest).nanos());
                class.late_after.max(shortest * LATE_FACTOR)
            }
        }
    }

    /// Forgets a target, because its number may be reused.
    pub fn clear(&self, target: TargetIndex) {
        self.0[target].store(UNKNOWN, Relaxed);
    }
}

#[test]
fn limit_is_twice_the_shortest_time_unless_it_is_written() {
    let target = TargetIndex(0);
    let limit = |class: &Class, was_near: bool, times: &[u64]| {
        let distances = Distances::new(1);
        if was_near {
            distances.set_near(target);
        }
        for millis in times {
            distances.note(target, class, millis * 1_000_000);
        }
        distances.late_after(target, class).as_micros().div_ceil(1_000)
    };
    let class = Class::default();
    assert_eq!(limit(&class, false, &[0, 900, 300, 700]), 600);
    assert_eq!(limit(&class, false, &[300, 1, 300]), 250);
    assert_eq!(limit(&class, true, &[300]), 250);
    assert_eq!(limit(&class, true, &[200, 300]), 400);
    assert_eq!(limit(&Class { allows_for_distance: false, ..class }, false, &[300]), 250);
}
