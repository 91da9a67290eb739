//! Decides whether pings leave one by one, or in batches.
//!
//! Without eBPF, a ping carries the time at which it was staged, so its wait for the rest of a
//! batch would count as round-trip time. Batches save enough CPU time only at high rates.

use std::time::Duration;

use heartprobe_time::Moment;

/// Above this many pings a second, they leave in batches.
const MAX_UNBATCHED: usize = 5_000;

/// The pings of the current second, and of the one before.
#[derive(Debug, Default)]
pub(super) struct SendRate {
    until: Moment,
    current: usize,
    previous: usize,
}

impl SendRate {
    /// Counts pings that are about to leave.
    pub(super) fn add(&mut self, pings: usize, now: Moment) {
        if now >= self.until {
            self.until = now + Duration::from_secs(1);
            self.previous = std::mem::take(&mut self.current);
        }
        self.current += pings;
    }

    pub(super) fn is_high(&self) -> bool {
        self.current.max(self.previous) > MAX_UNBATCHED
    }
}

#[test]
fn batches_begin_and_end_with_a_high_rate() {
    let mut rate = SendRate::default();
    let mut now = Moment(0);
    let batched_ticks = [10, 100, 100, 10, 10].map(|pings| {
        let is_batched = |_: &u32| {
            rate.add(pings, now);
            now = now + Duration::from_millis(10);
            rate.is_high()
        };
        (0..100).filter(is_batched).count()
    });
    assert_eq!(batched_ticks, [0, 50, 100, 100, 0]);
}
