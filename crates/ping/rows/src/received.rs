//! Counts received messages: for the daemon's sockets here, for the kernel in its own maps. Both are a [`Source`].

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use heartprobe_fleet::MOST_GROUPS;
use probe_common::{
    beat::{BeatFate, BeatFates},
    index::InterfaceIndex,
    maps::{Fate, Fates, Histogram, RTT_BOUNDS_NS},
};

/// Pongs and beats by fate, and round-trip times by group.
#[derive(Clone, Debug, Default)]
pub struct Received {
    /// Pongs: `[fate as usize]`.
    pub fates: Fates,
    /// Beats: `[fate as usize]`.
    pub beats: BeatFates,
    /// By number of the group.
    pub rtt: Vec<Histogram>,
}

impl Received {
    /// Adds the counts of another source.
    pub fn add(&mut self, other: &Self) {
        for (to, count) in self.fates.iter_mut().zip(other.fates) {
            *to += count;
        }
        for (to, count) in self.beats.iter_mut().zip(other.beats) {
            *to += count;
        }
        if self.rtt.len() < other.rtt.len() {
            self.rtt.resize_with(other.rtt.len(), Histogram::default);
        }
        for (to, histogram) in self.rtt.iter_mut().zip(&other.rtt) {
            to.add(histogram);
        }
    }
}

/// Counts received messages.
pub trait Source: Send + Sync {
    /// Returns the counts since the start.
    fn received(&self) -> Received;

    /// Returns the acks since the last call that the monitor's metrics have not counted.
    fn take_acks(&self) -> u64 {
        0
    }

    /// Resets the round-trip times of a group, because its number is reused.
    fn forget_group(&self, group: u32);
}

/// How many groups' counters are allocated together, on first use.
const CHUNK: usize = 64;

/// Counts messages that arrive at the daemon's sockets.
#[derive(Debug)]
pub struct ReceiveCounters {
    fates: [AtomicU64; Fate::ALL.len()],
    beats: [AtomicU64; BeatFate::ALL.len()],
    /// By number of the group, in chunks.
    rtt: Box<[OnceLock<Box<[GroupTally; CHUNK]>>]>,
    /// Valid replies by the interface of their arrival, since they were last taken.
    replies: Mutex<BTreeMap<InterfaceIndex, u64>>,
}

#[derive(Debug, Default)]
struct GroupTally {
    buckets: [AtomicU64; RTT_BOUNDS_NS.len() + 1],
    sum_ns: AtomicU64,
}

impl Default for ReceiveCounters {
    /// Creates counters for as many groups as there can be.
    fn default() -> Self {
        Self {
            fates: Default::default(),
            beats: Default::default(),
            rtt: (0..MOST_GROUPS / CHUNK).map(|_| OnceLock::new()).collect(),
            replies: Mutex::default(),
        }
    }
}

impl ReceiveCounters {
    /// Counts a pong that was not accepted.
    pub fn count(&self, fate: Fate) {
        self.fates[fate as usize].fetch_add(1, Relaxed);
    }

    /// Counts valid replies that have reached a socket by this interface.
    pub fn count_replies(&self, interface: InterfaceIndex, count: u64) {
        if count > 0 {
            let mut replies = self.replies.lock().unwrap_or_else(PoisonError::into_inner);
            *replies.entry(interface).or_default() += count;
        }
    }

    /// Returns what [`Self::count_replies`] has counted since the last call.
    pub fn take_replies(&self) -> BTreeMap<InterfaceIndex, u64> {
        std::mem::take(&mut self.replies.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Counts a beat.
    pub fn count_beat(&self, fate: BeatFate) {
        self.beats[fate as usize].fetch_add(1, Relaxed);
    }

    /// Adds what was counted elsewhere, for example by an earlier run.
    pub fn add(&self, received: &Received) {
        let add = |(count, more): (&AtomicU64, u64)| {
            count.fetch_add(more, Relaxed);
        };
        self.fates.iter().zip(received.fates).for_each(add);
        self.beats.iter().zip(received.beats).for_each(add);
        let groups = (0..).zip(&received.rtt);
        for (group, histogram) in groups.filter(|(_, rtt)| **rtt != Histogram::default()) {
            if let Some(counters) = self.of_group(group) {
                counters.buckets.iter().zip(histogram.buckets).for_each(add);
                add((&counters.sum_ns, histogram.sum_ns));
            }
        }
    }

    /// Returns the counters of a group, and allocates them if necessary.
    fn of_group(&self, group: u32) -> Option<&GroupTally> {
        let new = || Box::new(std::array::from_fn(|_| GroupTally::default()));
        let chunk = self.rtt.get(group as usize / CHUNK)?.get_or_init(new);
        chunk.get(group as usize % CHUNK)
    }

    /// Counts the round-trip time of a pong of `group`.
    pub fn observe(&self, group: u32, rtt_ns: u64) {
        if let Some(counters) = self.of_group(group) {
            let bucket = RTT_BOUNDS_NS.partition_point(|&bound| u64::from(bound) < rtt_ns);
            counters.buckets[bucket].fetch_add(1, Relaxed);
            counters.sum_ns.fetch_add(rtt_ns, Relaxed);
        }
    }
}

impl Source for ReceiveCounters {
    fn received(&self) -> Received {
        let load = |count: &AtomicU64| count.load(Relaxed);
        let histogram = |counters: &GroupTally| Histogram {
            buckets: counters.buckets.each_ref().map(load),
            sum_ns: load(&counters.sum_ns),
        };
        let used = self.rtt.iter().rposition(|chunk| chunk.get().is_some());
        let chunks = self.rtt.iter().take(used.map_or(0, |last| last + 1));
        let none = [Histogram::default(); CHUNK];
        let rtt = chunks
            .flat_map(|chunk| chunk.get().map_or(none, |groups| groups.each_ref().map(histogram)));
        Received {
            fates: self.fates.each_ref().map(load),
            beats: self.beats.each_ref().map(load),
            rtt: rtt.collect(),
        }
    }

    fn forget_group(&self, group: u32) {
        let chunk = self.rtt.get(group as usize / CHUNK).and_then(OnceLock::get);
        if let Some(counters) = chunk.map(|chunk| &chunk[group as usize % CHUNK]) {
            let all = counters.buckets.iter().chain([&counters.sum_ns]);
            all.for_each(|count| count.store(0, Relaxed));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn counts_match_those_of_the_kernel(times: Vec<u32>, group in 0..200_u32) {
            let counters = ReceiveCounters::default();
            let mut kernel = Histogram::default();
            for rtt in times {
                counters.observe(group, rtt.into());
                kernel.observe(rtt);
            }
            let of_group = || counters.received().rtt.get(group as usize).copied();
            prop_assert_eq!(of_group().unwrap_or_default(), kernel);
            let next = ReceiveCounters::default();
            next.add(&counters.received());
            prop_assert_eq!(next.received().rtt, counters.received().rtt);
            counters.forget_group(group);
            prop_assert_eq!(of_group().unwrap_or_default(), Histogram::default());
        }
    }
}
