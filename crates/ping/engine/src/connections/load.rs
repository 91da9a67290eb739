//! How busy a thread is.

use std::{
    sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed},
    thread::available_parallelism,
    time::Duration,
};

use heartprobe_time::{Moment, nanos};

/// The time over which the load is averaged.
const PERIOD: Duration = Duration::from_secs(1);

/// What a thread tells its pool.
#[derive(Default)]
pub(super) struct Load {
    /// The share of the last period in which it did not sleep.
    percent: AtomicU32,
    /// How many cores it may use. The prober cannot tell, because it may be bound to one.
    cores: AtomicUsize,
}

impl Load {
    pub(super) fn percent(&self) -> u32 {
        self.percent.load(Relaxed)
    }

    pub(super) fn cores(&self) -> usize {
        self.cores.load(Relaxed)
    }
}

/// Measures the load of the thread that owns it.
pub(super) struct LoadMeter<'a> {
    load: &'a Load,
    began: Moment,
    /// For how long the thread has slept since then, ns.
    slept: u64,
}

impl<'a> LoadMeter<'a> {
    pub(super) fn new(load: &'a Load, now: Moment) -> Self {
        load.cores.store(available_parallelism().map_or(1, usize::from), Relaxed);
        Self { load, began: now, slept: 0 }
    }

    pub(super) const fn add_sleep(&mut self, nanos: u64) {
        self.slept += nanos;
    }

    /// Publishes the load if a period has ended.
    pub(super) fn update(&mut self, now: Moment) {
        let length = now.since(self.began);
        if length >= nanos(PERIOD) {
            let busy = length.saturating_sub(self.slept);
            self.load.percent.store((100 * busy / length) as u32, Relaxed);
            self.began = now;
            self.slept = 0;
        }
    }
}
