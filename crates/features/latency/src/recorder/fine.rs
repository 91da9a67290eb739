//! Records each sample as a step of its own, so that the demo has graphs within its first minute.
//! A real monitor does not, because it would write twelve times as much.

use std::{
    io,
    sync::{Arc, atomic::Ordering::Relaxed, mpsc::RecvTimeoutError},
    time::Duration,
};

use heartprobe_feature::worker::Worker;
use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, supervisor};
use heartprobe_storage::faults::WriteStatus;

use super::{CLOSE_TIMEOUT, CONTENT, sampler::Sampler};
use crate::{FINE_TIER, Store, board::LatencyBoard};

const STEP_NANOS: u64 = FINE_TIER.step * 1_000_000_000;

/// Adds steps of five seconds to the history of a monitor whose feature [`Latency`](crate::Latency)
/// has started, until the worker is dropped.
pub fn record_fine_steps(live: Arc<Live>) -> io::Result<Worker> {
    let board = live.extensions.board::<LatencyBoard>();
    let folder = board.folder.get().ok_or(io::ErrorKind::NotFound)?.clone();
    board.has_fine_steps.store(true, Relaxed);
    Worker::start("latency-fine", CLOSE_TIMEOUT, move |stopped| {
        // With a board of its own, because the metrics show whole minutes.
        let mut sampler = Sampler::new(Arc::default(), usize::MAX);
        let store = Store::new(folder.clone(), u64::MAX);
        let status = WriteStatus::new(folder.join("fine"), CONTENT);
        let wait = || Duration::from_nanos(STEP_NANOS - clock::realtime() % STEP_NANOS);
        while supervisor::receive(&stopped, wait()) == Err(RecvTimeoutError::Timeout) {
            // A sample stands for the step before it.
            let time = (clock::realtime() - STEP_NANOS / 2) / STEP_NANOS * FINE_TIER.step;
            sampler.sample(&live, clock::monotonic().0 / 1_000_000);
            let counts = sampler.counts(1.0);
            status.record(&store.append_fine(time, &sampler.take(1.0), &counts));
        }
    })
}
