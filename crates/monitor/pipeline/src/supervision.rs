//! Reacts to threads that have stalled or panicked.

use std::time::{Duration, Instant};

use heartprobe_live::snapshot::Live;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::{
    clock,
    supervisor::{self, Duty, Failure},
};

/// A stall counts only if two checks this far apart find it, because all threads look stalled
/// right after a pause of the process.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The results of the last check of the monitor's threads.
#[derive(Debug, Default)]
pub struct Supervision {
    checked: Option<Instant>,
    suspected: Vec<Failure>,
    confirmed: Vec<Failure>,
    were_verdicts_stale: bool,
}

impl Supervision {
    /// Logs new failures. While one stops pages, the monitor is unfit, so that another one leads.
    /// Each call counts as progress of the calling loop.
    ///
    /// # Errors
    /// If a vital thread has panicked. Only a restart helps then.
    pub fn check(&mut self, live: &Live, metrics: &MonitorMetrics) -> anyhow::Result<()> {
        supervisor::progress();
        let now = Instant::now();
        if self.checked.is_some_and(|checked| now - checked < CHECK_INTERVAL) {
            return Ok(());
        }
        self.checked = Some(now);
        let mut confirmed =
            std::mem::replace(&mut self.suspected, supervisor::failures(clock::monotonic()));
        confirmed.retain(|failure| self.suspected.contains(failure));
        for failure in confirmed.iter().filter(|new| !self.confirmed.contains(new)) {
            anyhow::ensure!(failure.duty != Duty::Vital || !failure.has_panicked, "{failure}");
            tracing::error!("{failure}; unless a disk or server hangs, restart the monitor");
        }
        self.confirmed = confirmed;

        let are_verdicts_stale = live.observed.probers.stall(now).is_some();
        let is_stalled = are_verdicts_stale && self.were_verdicts_stale
            || self.confirmed.iter().any(|failure| failure.duty == Duty::Vital);
        self.were_verdicts_stale = are_verdicts_stale;
        metrics.fitness.set_stalled(is_stalled);
        Ok(())
    }
}
