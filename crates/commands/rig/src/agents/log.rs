//! When each service has really sent heartbeats: the truth for the verdicts on services.

use std::{
    sync::atomic::{
        AtomicU64,
        Ordering::{Acquire, Relaxed, Release},
    },
    time::Duration,
};

/// The default time between two heartbeats of a service.
pub const BEAT_INTERVAL: Duration = Duration::from_secs(5);

/// A shorter time between two heartbeats is routine, ns.
const MIN_GAP: u64 = BEAT_INTERVAL.as_nanos() as u64 * 3 / 2;

/// The latest heartbeat and the latest gap of each service, in ns of the monotonic clock. Services
/// are numbered host by host. One thread writes, and any may read.
#[derive(Debug, Default)]
pub struct BeatLog {
    /// The place of each service in the order of turns, so that the sender writes sequentially.
    places: Vec<u32>,
    /// The service at each place.
    order: Vec<u32>,
    latest: Vec<AtomicU64>,
    gaps: Vec<[AtomicU64; 2]>,
}

impl BeatLog {
    /// Creates the log of all services, which take their turns in this order.
    pub fn new(order: impl Iterator<Item = u32>) -> Self {
        let order: Vec<_> = order.collect();
        let services = order.len();
        let mut places = vec![0; services];
        for (place, &service) in (0..).zip(&order) {
            places[service as usize] = place;
        }
        Self {
            places,
            order,
            latest: (0..services).map(|_| AtomicU64::new(0)).collect(),
            gaps: (0..services).map(|_| [0, 0].map(AtomicU64::new)).collect(),
        }
    }

    /// Notes that the heartbeat of the service at `place` is on the wire for the first time.
    pub fn record(&self, place: usize, now: u64) {
        let before = self.latest[place].load(Relaxed);
        if before != 0 && now - before >= MIN_GAP {
            let [from, until] = &self.gaps[place];
            from.store(before, Relaxed);
            until.store(now, Relaxed);
        }
        self.latest[place].store(now, Release);
    }

    /// Returns the time of a service's latest heartbeat; 0 before the first.
    pub fn latest(&self, service: usize) -> u64 {
        self.latest[self.places[service] as usize].load(Acquire)
    }

    /// Returns the services without a heartbeat after this time. It reads the log in order, which
    /// is much faster than asking for each service.
    pub fn silent_since(&self, time: u64) -> impl Iterator<Item = u32> {
        let services = self.order.iter().zip(&self.latest);
        services
            .filter_map(move |(&service, latest)| (latest.load(Acquire) <= time).then_some(service))
    }

    /// Returns the greatest age that a service's latest heartbeat had between two times. Routine
    /// pauses that are over do not count.
    pub fn longest_silence(&self, service: usize, [from, until]: [u64; 2]) -> u64 {
        let current = until.saturating_sub(self.latest(service));
        let [begin, end] =
            self.gaps[self.places[service] as usize].each_ref().map(|at| at.load(Relaxed));
        if end < from {
            return current;
        }
        current.max(end.min(until).saturating_sub(begin))
    }
}
