//! Notices that the monitor keeps restarting. Each run may then end before it finds an outage, but
//! would still feed the watchdog.

use std::{
    io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::clock;
use heartprobe_storage::{
    Owner, Saver,
    file::{self, SavedFile},
};
use serde::{Deserialize, Serialize};

const FILE: SavedFile = SavedFile {
    name: "starts.json.gz",
    content: "start times",
    loss: "a crash loop is noticed later",
    format: 1,
    most_bytes: 1 << 10,
};

/// A shorter run may end before it reports the hosts that it cannot watch.
const MIN_RUN: Duration = Duration::from_mins(2);

/// Short runs are a crash loop once they have gone on for this long.
const CRASH_LOOP_AFTER: Duration = Duration::from_mins(5);

/// The fewest starts of a crash loop. One short run before a long stop is none.
const MIN_STARTS: u32 = 3;

/// The starts since a run last lasted [`MIN_RUN`]. Times are in ms since the Unix epoch.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Starts {
    format: u32,
    count: u32,
    first: u64,
    last: u64,
}

impl Starts {
    fn after(before: Option<Self>, now: u64) -> Self {
        Self {
            format: FILE.format,
            count: before.map_or(1, |starts| starts.count.saturating_add(1)),
            first: before.map_or(now, |starts| starts.first.min(now)),
            last: now,
        }
    }

    fn is_crash_loop(self) -> bool {
        self.count >= MIN_STARTS
            && Duration::from_millis(self.last - self.first) >= CRASH_LOOP_AFTER
    }
}

/// This run. Its file is removed once it has lasted.
struct Run {
    metrics: Arc<MonitorMetrics>,
    began: Instant,
    starts: Starts,
}

impl Owner for Run {
    type Stored = Option<Starts>;

    fn restore(&mut self, before: Option<Starts>) {
        self.starts = Starts::after(before, self.starts.last);
        if self.starts.is_crash_loop() && self.began.elapsed() < MIN_RUN {
            tracing::warn!(
                "the monitor keeps restarting, and may miss outages; the watchdog is not fed until a run lasts two minutes"
            );
            self.metrics.fitness.set_crash_loop(true);
        }
    }

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        if self.began.elapsed() < MIN_RUN {
            FILE.replace_json(folder, &self.starts)
        } else {
            file::remove(&folder.join(FILE.name))
        }
    }

    fn pause(&self, _took: Duration) -> Duration {
        Duration::from_secs(5)
    }
}

fn read(folder: &Path) -> Option<Starts> {
    FILE.read(folder, |json| FILE.parse_json(&json, |starts: &Starts| starts.format))
}

/// Records this start. In a crash loop, stops the watchdog until this run has lasted.
pub async fn check(metrics: Arc<MonitorMetrics>, folder: &Path) -> Saver {
    let run = Run {
        metrics: metrics.clone(),
        began: Instant::now(),
        starts: Starts::after(None, clock::unix_millis()),
    };
    let saver = Saver::open(FILE.state(), folder, read).wait().await.keep(run);
    tokio::spawn(async move {
        tokio::time::sleep(MIN_RUN).await;
        metrics.fitness.set_crash_loop(false);
    });
    saver
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_five_minutes_of_short_runs_stop_the_watchdog() {
        for (seconds_ago, is_alerting) in [
            (&[3, 2, 1][..], true),
            (&[310, 210, 110, 10], false),
            (&[600, 300], false),
            (&[86_400], true),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let now = clock::unix_millis();
            let start = |before, ago: &u64| Some(Starts::after(before, now - ago * 1_000));
            let starts = seconds_ago.iter().fold(None, start);
            FILE.replace_json(folder.path(), &starts).unwrap();
            let metrics = Arc::<MonitorMetrics>::default();
            metrics.fitness.set_tracking(true);
            check(metrics.clone(), folder.path()).await.close().await;
            assert_eq!(metrics.fitness.is_alerting(), is_alerting, "{seconds_ago:?}");
        }
    }
}
