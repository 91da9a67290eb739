//! Records the history of delay and loss, on a thread of its own. It samples what the probers keep anyway, so neither it nor its disk
//! can delay a ping.

mod sampler;

use std::{
    convert::Infallible,
    io,
    path::PathBuf,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, threads};

use self::sampler::Sampler;
use crate::{
    SERIES_SIZE, Store, TIERS,
    board::{LatencyBoard, note_damage},
};

/// The time between two samples, s. A large fleet has enough hosts for fewer of them.
const PERIOD: u64 = 5;
const LARGE_PERIOD: u64 = 20;
const LARGE_FLEET: usize = 50_000;

/// A minute with fewer seconds of samples is a gap: right after a start, only hosts that lost nothing have a verdict.
const LEAST_SAMPLED: u64 = 15;

/// How long the end of the monitor waits for the last minute to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The thread, which writes its last minute and ends when this is dropped.
#[derive(Debug)]
pub struct LatencyRecorder {
    stop: Option<mpsc::Sender<Infallible>>,
    ended: mpsc::Receiver<Infallible>,
}

impl LatencyRecorder {
    /// Records into a folder whose files may have so many bytes.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(live: Arc<Live>, folder: PathBuf, most_bytes: u64) -> io::Result<Self> {
        let _ = live
            .extensions
            .board::<LatencyBoard>()
            .folder
            .set(folder.clone());
        let ((stop, stopped), (running, ended)) = (mpsc::channel(), mpsc::channel());
        let recording = Recording {
            live,
            sampler: Sampler::new((most_bytes / SERIES_SIZE) as usize),
            store: Store::new(folder.clone(), most_bytes),
            folder,
            is_failing: false,
        };
        thread::Builder::new()
            .name("latency".into())
            .spawn(move || {
                let _running = running;
                threads::lower_priority();
                recording.run(&stopped);
            })?;
        Ok(Self {
            stop: Some(stop),
            ended,
        })
    }
}

impl Drop for LatencyRecorder {
    fn drop(&mut self) {
        self.stop = None;
        let _ = self.ended.recv_timeout(CLOSE_TIMEOUT);
    }
}

struct Recording {
    live: Arc<Live>,
    sampler: Sampler,
    store: Store,
    folder: PathBuf,
    is_failing: bool,
}

impl Recording {
    fn run(mut self, stopped: &mpsc::Receiver<Infallible>) {
        // The minute that is being collected, and for how many of its seconds there are samples.
        let mut minute = (0, 0);
        loop {
            let is_large = self.live.fleet.load().targets.len() > LARGE_FLEET;
            let period = if is_large { LARGE_PERIOD } else { PERIOD };
            let nanos = period * 1_000_000_000;
            let wait = Duration::from_nanos(nanos - clock::realtime() % nanos);
            if stopped.recv_timeout(wait) != Err(mpsc::RecvTimeoutError::Timeout) {
                return self.write(minute);
            }
            // A sample stands for the period before it.
            let time = clock::realtime() / 1_000_000_000 - period / 2;
            if minute.0 != TIERS[0].floor(time) {
                self.write(std::mem::replace(&mut minute, (TIERS[0].floor(time), 0)));
            }
            self.sampler.sample(&self.live);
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
        let series = self
            .sampler
            .take(&self.live, (sampled as f64 / TIERS[0].step as f64).min(1.0));
        if sampled < LEAST_SAMPLED {
            return;
        }
        let written = self.store.append(time, &series);
        note_damage(self.store.take_damaged());
        let folder = self.folder.display();
        match (&written, self.is_failing) {
            (Err(error), false) => tracing::warn!(
                "cannot record delay and loss in {folder}: {error}; the graphs have a gap until that is fixed"
            ),
            (Ok(()), true) => tracing::info!("recording delay and loss in {folder} again"),
            _ => {}
        }
        self.is_failing = written.is_err();
    }
}
