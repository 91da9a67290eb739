//! The distribution of a target's round-trip times, for targets whose class has one. Written by the prober.

use std::{
    array,
    sync::{
        OnceLock,
        atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use probe_common::index::TargetIndex;

use super::zeroed::Chunked;

/// How many bounds there are: from 10 µs to 2 s.
const BOUNDS: usize = 54;

/// The upper bounds of the buckets, ns: ten in each decade (the preferred numbers R10 of ISO 3), so at least three for each
/// doubling. All bounds of a group's histogram are among them.
pub const TARGET_RTT_BOUNDS_NS: [u32; BOUNDS] = {
    let decade = [100, 125, 160, 200, 250, 315, 400, 500, 630, 800];
    let mut bounds = [0; BOUNDS];
    let mut place = 0;
    while place < BOUNDS {
        bounds[place] = decade[place % 10] * 100 * 10_u32.pow(place as u32 / 10);
        place += 1;
    }
    bounds
};

/// The histograms of all targets that have one.
#[derive(Debug)]
pub struct RttHistograms(Chunked<OnceLock<Box<RttTally>>>);

#[derive(Debug)]
struct RttTally {
    /// The sequence number of the newest pong that was counted.
    newest: AtomicU32,
    /// One for each bound, and the last for all above.
    buckets: [AtomicU32; BOUNDS + 1],
    sum_ns: AtomicU64,
}

/// The round-trip times of one target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RttHistogram {
    /// Pongs by bucket, each counted in one; the last is for all above the greatest bound.
    pub buckets: [u32; BOUNDS + 1],
    /// The sum of the times, ns.
    pub sum_ns: u64,
}

impl RttTally {
    fn new() -> Self {
        Self {
            newest: AtomicU32::new(0),
            buckets: array::from_fn(|_| AtomicU32::new(0)),
            sum_ns: AtomicU64::new(0),
        }
    }
}

impl RttHistograms {
    /// The memory that each of them takes, bytes.
    pub const BYTES_EACH: usize = size_of::<RttTally>();

    /// Creates it for `targets` targets. It takes no memory for those without a histogram.
    pub fn new(targets: usize) -> Self {
        Self(Chunked::new(targets))
    }

    /// Counts the newest pong of a target, given by its sequence number and its time (ns), unless it was counted before. Only for
    /// the prober.
    pub fn observe(&self, target: TargetIndex, (seq, rtt_ns): (u32, u64)) {
        let tally = self.create(target);
        if tally.newest.swap(seq, Relaxed) == seq {
            return;
        }
        let bucket = TARGET_RTT_BOUNDS_NS.partition_point(|&bound| u64::from(bound) < rtt_ns);
        tally.buckets[bucket].fetch_add(1, Relaxed);
        tally.sum_ns.fetch_add(rtt_ns, Relaxed);
    }

    /// Continues the histogram of an earlier run. To be called before the target is probed.
    pub fn set(&self, target: TargetIndex, histogram: &RttHistogram) {
        let tally = self.create(target);
        for (count, &earlier) in tally.buckets.iter().zip(&histogram.buckets) {
            count.store(earlier, Relaxed);
        }
        tally.sum_ns.store(histogram.sum_ns, Relaxed);
    }

    /// Returns the histogram of a target; an empty one before its first pong.
    pub fn get(&self, target: TargetIndex) -> RttHistogram {
        self.tally(target).map_or(RttHistogram::EMPTY, |tally| RttHistogram {
            buckets: tally.buckets.each_ref().map(|count| count.load(Relaxed)),
            sum_ns: tally.sum_ns.load(Relaxed),
        })
    }

    /// Forgets a target, because its number may be reused. Only for the prober.
    pub fn clear(&self, target: TargetIndex) {
        if let Some(tally) = self.tally(target) {
            let counts = tally.buckets.iter().chain([&tally.newest]);
            counts.for_each(|count| count.store(0, Relaxed));
            tally.sum_ns.store(0, Relaxed);
        }
    }

    /// Returns the histogram of a target, and allocates it if necessary.
    fn create(&self, target: TargetIndex) -> &RttTally {
        let tally = self.0.get_or_create(target.get());
        tally.get_or_init(|| Box::new(RttTally::new()))
    }

    fn tally(&self, target: TargetIndex) -> Option<&RttTally> {
        Some(self.0.get(target.get())?.get()?)
    }
}

impl RttHistogram {
    /// The histogram of a target without pongs.
    pub const EMPTY: Self = Self { buckets: [0; BOUNDS + 1], sum_ns: 0 };

    /// Returns the upper bound of the bucket that contains this quantile (0 to 1); `None` without pongs, or above the highest bound.
    pub fn quantile(&self, share: f64) -> Option<Duration> {
        let all: u64 = self.buckets.iter().copied().map(u64::from).sum();
        let wanted = ((all as f64 * share).ceil() as u64).max(1);
        let mut sum = 0;
        let mut bounds = self.buckets.iter().zip(TARGET_RTT_BOUNDS_NS);
        let (_, bound) = bounds.find(|&(&count, _)| {
            sum += u64::from(count);
            sum >= wanted
        })?;
        Some(Duration::from_nanos(bound.into()))
    }
}

#[cfg(test)]
mod tests {
    use probe_common::maps::RTT_BOUNDS_NS;

    use super::*;

    #[test]
    fn bounds_are_fine_enough_and_include_those_of_groups() {
        assert_eq!(TARGET_RTT_BOUNDS_NS.first(), RTT_BOUNDS_NS.first());
        assert_eq!(TARGET_RTT_BOUNDS_NS.last(), RTT_BOUNDS_NS.last());
        assert!(RTT_BOUNDS_NS.iter().all(|bound| TARGET_RTT_BOUNDS_NS.contains(bound)));
        for bounds in TARGET_RTT_BOUNDS_NS.windows(4) {
            assert!(bounds.is_sorted() && bounds[3] <= 2 * bounds[0], "{bounds:?}");
        }
    }

    #[test]
    fn each_pong_is_counted_once() {
        let histograms = RttHistograms::new(100);
        let target = TargetIndex(99);
        let empty = histograms.get(target);
        assert_eq!(empty.quantile(0.5), None);
        for pong in [(1, 10_000), (1, 10_000), (2, 10_001), (3, 1 << 35), (4, 9)] {
            histograms.observe(target, pong);
        }
        let histogram = histograms.get(target);
        assert_eq!(histogram.buckets[..2], [2, 1]);
        assert_eq!(histogram.buckets[BOUNDS], 1);
        assert_eq!(histogram.sum_ns, 20_010 + (1 << 35));
        let quantiles = [0.0, 0.5, 0.75, 1.0].map(|share| histogram.quantile(share));
        let [first, second] = [10_000, 12_500].map(|bound| Some(Duration::from_nanos(bound)));
        assert_eq!(quantiles, [first, first, second, None]);
        assert_eq!(histograms.get(TargetIndex(98)), empty);
        histograms.clear(target);
        assert_eq!(histograms.get(target), empty);
    }
}
