//! Notices that the monitor keeps restarting. Each run may then end before it finds an outage, but
//! would still feed the watchdog.

use std::{path::Path, sync::Arc, time::Duration};

use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::{clock, threads};
use heartprobe_storage::file::{SavedFile, remove};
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

/// Records this start. In a crash loop, stops the watchdog until this run has lasted.
pub async fn check(metrics: Arc<MonitorMetrics>, folder: &Path) {
    let before =
        FILE.read_in_time(folder, |json| FILE.parse_json(&json, |starts: &Starts| starts.format));
    let starts = Starts::after(before.await, clock::unix_millis());
    let file = folder.join(FILE.name);
    let folder = folder.to_owned();
    // The writers of events and verdicts report a failing disk.
    tokio::spawn(threads::run(move || FILE.replace_json(&folder, &starts)));
    if starts.is_crash_loop() {
        tracing::warn!(
            "the monitor keeps restarting, and may miss outages; the watchdog is not fed until a run lasts two minutes"
        );
        metrics.fitness.set_crash_loop(true);
    }
    tokio::spawn(async move {
        tokio::time::sleep(MIN_RUN).await;
        metrics.fitness.set_crash_loop(false);
        let _ = threads::run(move || remove(&file)).await;
    });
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
            check(metrics.clone(), folder.path()).await;
            assert_eq!(metrics.fitness.is_alerting(), is_alerting, "{seconds_ago:?}");
        }
    }
}
