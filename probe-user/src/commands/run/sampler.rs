//! Collects each host's round-trip times for the summary. The monitor keeps only the newest time
//! exactly, so a thread reads it several times per interval. That adds nothing to a ping's cost.

use std::{
    io,
    panic::resume_unwind,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use heartprobe_live::{readings::TargetReading, snapshot::Live};

use super::summary::HostResult;
use crate::commands::rtt_stats::RttStats;

const READS_PER_INTERVAL: u32 = 4;

/// The pause until the monitor has published its fleet.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

pub struct Sampler {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<Vec<HostResult>>,
}

#[derive(Clone, Copy, Default)]
struct Samples {
    /// The sequence number of the last reply that was counted.
    seq: u32,
    times: RttStats,
}

impl Samples {
    fn add_if_new(&mut self, (seq, nanos): (u32, u64)) {
        if seq != 0 && seq != self.seq {
            self.seq = seq;
            self.times.add(nanos);
        }
    }
}

impl Sampler {
    pub fn start(live: Arc<Live>) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::Builder::new()
            .name("sampler".into())
            .spawn(move || {
                let mut hosts = Vec::new();
                while stopped.recv_timeout(sample(&live, &mut hosts))
                    == Err(RecvTimeoutError::Timeout)
                {}
                let snapshot = live.snapshot();
                let results = snapshot.readings(None).map(|reading| {
                    let mut host = hosts.get(reading.index.get()).copied().unwrap_or_default();
                    host.add_if_new(live.observed.pong(reading.index));
                    result(&live, &reading, host.times)
                });
                results.collect()
            })?;
        Ok(Self { stop, thread })
    }

    pub fn finish(self) -> Vec<HostResult> {
        drop(self.stop);
        self.thread
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))
    }
}

/// Adds the new replies, and returns the time until the next call.
fn sample(live: &Live, hosts: &mut Vec<Samples>) -> Duration {
    let fleet = live.fleet.load_full();
    hosts.resize(fleet.targets.len(), Samples::default());
    for (index, _) in fleet.iter() {
        hosts[index.get()].add_if_new(live.observed.pong(index));
    }
    let first = fleet.iter().next();
    first.map_or(FIRST_PAUSE, |(_, target)| {
        fleet.class_of(target).interval / READS_PER_INTERVAL
    })
}

fn result(live: &Live, reading: &TargetReading<'_>, times: RttStats) -> HostResult {
    let row = &live.observed.table.rows()[reading.index];
    let sent = reading.pings();
    // A ping that may still be answered is not lost.
    let is_in_flight = reading.missed() == 0 && row.sent() != row.pong().0;
    let received = reading.pongs();
    HostResult {
        name: reading.target.label().to_string(),
        sent: sent.saturating_sub(is_in_flight.into()).max(received),
        received,
        times,
        cause: reading.cause(),
    }
}
