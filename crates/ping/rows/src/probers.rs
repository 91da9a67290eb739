//! The health of the probers: whether their threads run, how busy they are, and which fleet they have taken over.

use std::{
    sync::atomic::{
        AtomicBool, AtomicU8, AtomicU64,
        Ordering::{Acquire, Relaxed, Release},
    },
    time::{Duration, Instant},
};

use probe_common::ports::MOST_PROBERS;
use tokio::sync::{Notify, watch};

const PROBERS: usize = MOST_PROBERS as usize;

/// The version of a prober that does not exist.
const NONE: u64 = u64::MAX;

/// A prober hangs if its loop has not turned for this long.
pub const PROBER_STALL: Duration = Duration::from_secs(5);

/// The publisher hangs if its loop has not turned for this long. It applies a fleet of a million targets in one turn.
const PUBLISHER_STALL: Duration = Duration::from_secs(10);

/// The health of all probers. Each prober writes its own, and everyone can read it.
#[derive(Debug)]
pub struct ProberHealth {
    started: Instant,
    /// When each prober last turned, ns since `started`; 0: not yet.
    turned: [AtomicU64; PROBERS],
    /// When the publisher last turned, ns since `started`.
    publisher_turned: AtomicU64,
    /// Each prober's utilisation from 0 to 1, as the bits of an `f64`.
    busy: [AtomicU64; PROBERS],
    /// For each prober, the number of probers that it has divided the fleet among. It has released the targets of the others.
    shared: [AtomicU8; PROBERS],
    /// The version of the newest fleet that each prober has taken over completely; 0: it has none yet.
    settled_by: [AtomicU64; PROBERS],
    /// The version of the newest fleet that readers see.
    published: AtomicU64,
    /// The minimum of `settled_by` and `published`.
    settled: watch::Sender<u64>,
    /// Whether probers and readers have ever had a fleet.
    has_fleet: AtomicBool,
    loading: AtomicBool,
    /// Probers use this to request a fresh reading of this machine's links.
    pub link_checks: Notify,
}

impl Default for ProberHealth {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            turned: Default::default(),
            publisher_turned: AtomicU64::new(0),
            busy: Default::default(),
            shared: Default::default(),
            settled_by: [const { AtomicU64::new(NONE) }; PROBERS],
            published: AtomicU64::new(0),
            settled: watch::Sender::new(0),
            has_fleet: AtomicBool::new(false),
            loading: AtomicBool::new(false),
            link_checks: Notify::new(),
        }
    }
}

impl ProberHealth {
    /// Returns how long this monitor has run.
    pub fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// Notes a turn of a prober's loop, which must turn at least twice a second.
    pub fn turn(&self, prober: u8) {
        let now = self.started.elapsed().as_nanos() as u64;
        self.turned[usize::from(prober)].store(now.max(1), Relaxed);
    }

    /// Notes a turn of the publisher's loop, which must turn at least once a second.
    pub fn turn_publisher(&self) {
        let now = self.started.elapsed().as_nanos() as u64;
        self.publisher_turned.store(now, Relaxed);
    }

    /// Returns which thread hangs at `now`, so that verdicts are stale.
    pub fn stall(&self, now: Instant) -> Option<String> {
        let turned = self.started + Duration::from_nanos(self.publisher_turned.load(Relaxed));
        let threads = [
            ("prober loop", self.idle_for(now), PROBER_STALL),
            ("publisher", now.saturating_duration_since(turned), PUBLISHER_STALL),
        ];
        let (name, idle, _) = threads.into_iter().find(|(_, idle, limit)| idle >= limit)?;
        Some(format!("{name} stalled for {} s", idle.as_secs()))
    }

    /// Returns the time since the last turn of the slowest prober; before the first turn, since the start.
    fn idle_for(&self, now: Instant) -> Duration {
        let turned = self.turned.iter().map(|turned| turned.load(Relaxed));
        let longest_ago = turned.filter(|&turned| turned != 0).min();
        let turned = self.started + Duration::from_nanos(longest_ago.unwrap_or(0));
        now.saturating_duration_since(turned)
    }

    /// Sets a prober's utilisation, from 0 to 1.
    pub fn set_busy(&self, prober: u8, share: f64) {
        self.busy[usize::from(prober)].store(share.to_bits(), Relaxed);
    }

    /// Returns each prober's utilisation, from 0 to 1.
    pub fn busy(&self) -> impl Iterator<Item = f64> {
        let probers = self.settled_by.iter().zip(&self.busy);
        let existing = probers.filter(|(version, _)| version.load(Relaxed) != NONE);
        existing.map(|(_, busy)| f64::from_bits(busy.load(Relaxed)))
    }

    /// Records that a prober has kept only its shard among `of` probers, and has published its last opinions on the released targets.
    pub fn set_shared(&self, prober: u8, of: u8) {
        self.shared[usize::from(prober)].store(of, Release);
    }

    /// Returns whether all lower-numbered probers have released this prober's shard among `of` probers.
    pub fn have_shared(&self, prober: u8, of: u8) -> bool {
        let before = &self.shared[..usize::from(prober)];
        before.iter().all(|shared| shared.load(Acquire) >= of)
    }

    /// Notes that a prober has taken over the fleet of this version completely; 0: it has none yet.
    pub fn set_settled(&self, prober: u8, version: u64) {
        if self.settled_by[usize::from(prober)].swap(version, Relaxed) != version {
            self.update_settled();
        }
    }

    /// Notes that readers see the fleet of this version, and have been sent its events. Only for the publisher.
    pub fn set_published(&self, version: u64) {
        self.published.store(version, Relaxed);
        self.update_settled();
    }

    fn update_settled(&self) {
        // The channel's lock is held here, so if two threads finish together, the second sees both versions.
        self.settled.send_if_modified(|settled| {
            let versions = self.settled_by.iter().map(|version| version.load(Relaxed));
            let oldest = versions.fold(self.published.load(Relaxed), u64::min);
            self.has_fleet.fetch_or(oldest != 0, Release);
            std::mem::replace(settled, oldest) != oldest
        });
    }

    /// Returns whether all probers have taken over the fleet of this version, and readers see it.
    pub fn has_settled(&self, version: u64) -> bool {
        *self.settled.borrow() >= version
    }

    /// Waits until all probers have taken over the fleet of this version, and readers see it.
    pub async fn until_settled(&self, version: u64) {
        // The sender lives as long as `self`.
        let _ = self.settled.subscribe().wait_for(|&settled| settled >= version).await;
    }

    /// Returns whether probers and readers have a fleet, and the kernel's programs are loaded.
    pub fn is_ready(&self) -> bool {
        self.has_fleet.load(Acquire) && !self.is_loading()
    }

    /// Sets whether the kernel's programs are being loaded.
    pub fn set_loading(&self, loading: bool) {
        self.loading.store(loading, Relaxed);
    }

    /// Returns whether the kernel's programs are being loaded.
    pub fn is_loading(&self) -> bool {
        self.loading.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn ready_requires_a_probed_fleet_and_loaded_programs() {
        let health = ProberHealth::default();
        assert!(!health.is_ready());
        health.set_loading(true);
        health.set_settled(0, 1);
        health.set_published(1);
        assert!(!health.is_ready());
        health.set_loading(false);
        assert!(health.is_ready());
    }

    #[test]
    fn fleet_is_settled_when_all_probers_and_the_readers_have_it() {
        let health = ProberHealth::default();
        let is_settled = |version| health.until_settled(version).now_or_never().is_some();
        health.set_settled(1, 0);
        health.set_settled(0, 1);
        health.set_settled(1, 1);
        assert!(!is_settled(1) && !health.is_ready());
        health.set_published(1);
        assert!(is_settled(1) && health.is_ready());
        health.set_published(2);
        health.set_settled(0, 2);
        assert!(!is_settled(2) && health.is_ready());
        health.set_settled(1, 2);
        assert!(is_settled(2));
    }

    #[test]
    fn idle_time_counts_from_the_last_turn() {
        let health = ProberHealth::default();
        let minute = Duration::from_mins(1);
        assert_eq!(health.idle_for(health.started + minute), minute);
        health.turn(0);
        assert!(health.idle_for(health.started + minute) < minute);
        assert_eq!(health.idle_for(health.started), Duration::ZERO);
    }

    #[test]
    fn hanging_publisher_is_a_stall() {
        let health = ProberHealth::default();
        let later = health.started + PUBLISHER_STALL;
        let nanos = PUBLISHER_STALL.as_nanos() as u64;
        health.turned[0].store(nanos, Relaxed);
        assert_eq!(health.stall(later).unwrap(), "publisher stalled for 10 s");
        health.publisher_turned.store(nanos, Relaxed);
        assert_eq!(health.stall(later), None);
    }

    #[test]
    fn only_existing_probers_are_busy() {
        let health = ProberHealth::default();
        assert_eq!(health.busy().count(), 0);
        health.set_settled(0, 0);
        health.set_settled(1, 0);
        health.set_busy(1, 0.5);
        assert!(health.busy().eq([0.0, 0.5]));
    }
}
