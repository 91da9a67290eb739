//! Collects each host's pings and round-trip times for the summary. The monitor keeps only the
//! newest time exactly, so a thread reads it several times per interval. That adds nothing to a
//! ping's cost. The monitor's own counters would include retries and earlier runs.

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
use heartprobe_os::threads;
use heartprobe_rows::recent_pings::PingCounter;
use probe_common::index::TargetIndex;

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
    pings: PingCounter,
}

impl Samples {
    fn update(&mut self, live: &Live, host: TargetIndex) {
        live.observed.recent_pings.count_new(host, &mut self.pings);
        let (seq, nanos) = live.observed.pong(host);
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
                threads::yield_to_probers();
                let mut hosts = Vec::new();
                while stopped.recv_timeout(sample(&live, &mut hosts))
                    == Err(RecvTimeoutError::Timeout)
                {}
                let snapshot = live.snapshot();
                let results = snapshot.readings(None).map(|reading| {
                    let mut host = hosts.get(reading.index.get()).copied().unwrap_or_default();
                    host.update(&live, reading.index);
                    result(&live, &reading, &host)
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
        hosts[index.get()].update(live, index);
    }
    let first = fleet.iter().next();
    first.map_or(FIRST_PAUSE, |(_, target)| {
        fleet.class_of(target).interval / READS_PER_INTERVAL
    })
}

fn result(live: &Live, reading: &TargetReading<'_>, host: &Samples) -> HostResult {
    let (sent, received) = if host.pings.judged > 0 {
        (host.pings.judged, host.pings.answered)
    } else {
        // The run was shorter than a timeout, or the fleet is too large to keep recent pings.
        let row = &live.observed.table.rows()[reading.index];
        let is_in_flight = reading.missed() == 0 && row.sent() != host.seq;
        (
            row.sent().saturating_sub(is_in_flight.into()),
            host.times.count() as u32,
        )
    };
    HostResult {
        name: reading.target.label().to_string(),
        sent,
        received,
        times: host.times,
        cause: reading.cause(),
    }
}
