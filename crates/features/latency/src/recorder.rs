//! Records the history of delay and loss, on a thread of its own. It samples what the probers keep anyway, so neither it nor its disk
//! can delay a ping.

#[cfg(test)]
mod calibration_tests;
mod downtime;
pub mod fine;
mod sampler;
mod scopes;
#[cfg(test)]
mod tests;

use std::{
    convert::Infallible,
    io,
    path::PathBuf,
    sync::{Arc, mpsc},
    time::Duration,
};

use heartprobe_feature::worker::Worker;
use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, supervisor, threads};
use heartprobe_storage::faults::WriteStatus;

use self::sampler::Sampler;
use crate::{
    SERIES_SIZE, Store, TIERS,
    board::{LatencyBoard, note_damage},
};

/// The time between two samples. A large fleet is sampled less often, since its groups have enough hosts.
const PERIOD: Duration = Duration::from_secs(5);
const LARGE_PERIOD: Duration = Duration::from_secs(20);

/// A minute with fewer seconds of samples is a gap: right after a start, only hosts that lost nothing have a verdict.
const MIN_SAMPLED: Duration = Duration::from_secs(15);

/// How long the end of the monitor waits for the last minute to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// What the folder holds, for messages.
const CONTENT: &str = "delay history";

/// Starts recording into at most `most_bytes` of `folder`. The thread writes its last minute when the worker is dropped.
pub fn start(live: Arc<Live>, folder: PathBuf, most_bytes: u64) -> io::Result<Worker> {
    let board = live.extensions.board::<LatencyBoard>();
    let _ = board.folder.set(folder.clone());
    let recording = Recording {
        live,
        sampler: Sampler::new(board, (most_bytes / SERIES_SIZE) as usize),
        store: Store::new(folder.clone(), most_bytes),
        status: WriteStatus::new(folder, CONTENT),
    };
    Worker::start("latency", CLOSE_TIMEOUT, move |stopped| {
        threads::lower_priority();
        recording.run(&stopped);
    })
}

struct Recording {
    live: Arc<Live>,
    sampler: Sampler,
    store: Store,
    status: WriteStatus,
}

impl Recording {
    fn run(mut self, stopped: &mpsc::Receiver<Infallible>) {
        // The minute that is being collected, and for how many of its seconds there are samples.
        let mut minute = (0, 0);
        loop {
            let is_large = self.live.fleet.load().is_large();
            let period = if is_large { LARGE_PERIOD } else { PERIOD }.as_secs();
            let nanos = period * 1_000_000_000;
            let wait = Duration::from_nanos(nanos - clock::realtime() % nanos);
            if supervisor::receive(stopped, wait) != Err(mpsc::RecvTimeoutError::Timeout) {
                return self.write(minute);
            }
            // A sample stands for the period before it.
            let now = clock::realtime();
            let due = clock::monotonic().saturating_sub(now % nanos);
            let time = (now - now % nanos) / 1_000_000_000 - period / 2;
            if minute.0 != TIERS[0].floor(time) {
                self.write(std::mem::replace(&mut minute, (TIERS[0].floor(time), 0)));
            }
            self.sampler.sample(&self.live, due.0 / 1_000_000);
            minute.1 += period;
            if minute.0 != TIERS[0].floor(time + period) {
                self.write(std::mem::take(&mut minute));
            }
        }
    }

    fn write(&mut self, (time, sampled): (u64, u64)) {
        if sampled == 0 {
            return;
        }
        let fraction = (sampled as f64 / TIERS[0].step as f64).min(1.0);
        let rtts = self.sampler.few_rtts();
        let counts = self.sampler.counts(fraction);
        let series = self.sampler.take(fraction);
        if sampled < MIN_SAMPLED.as_secs() {
            return;
        }
        let written = self.store.append_with_counts(time, &series, &counts);
        if written.is_ok() {
            self.store.keep_rtts(rtts);
        }
        note_damage(self.store.take_damaged());
        self.status.record(&written);
    }
}
