//! Decides when the state is saved.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError, Weak},
    time::{Duration, Instant},
};

use heartprobe_cluster::faults::{FaultSource, Faults};
use heartprobe_fleet::Fleet;
use heartprobe_live::exposition::Exporter;
use heartprobe_storage::{
    disk,
    failure_log::{FailureLog, Messages},
};
use tokio::time::sleep;

use super::{
    SavedCounters, SavedState, SavedVerdicts, added::AddedTargets, counters::SessionSaver,
};

/// How often verdicts are checked for changes.
const VERDICTS_INTERVAL: Duration = Duration::from_secs(1);

/// How often verdicts are saved without a change: the time of the file shows until when the monitor ran.
const REFRESH_INTERVAL: Duration = Duration::from_mins(5);

/// In a large fleet some verdict always changes. After a kill, the history shows which of the saved
/// verdicts are outdated, and those targets are judged again.
const LARGE_FLEET_PAUSE: Duration = Duration::from_secs(9);

/// How often the changes by beats are saved.
const COUNTERS_INTERVAL: Duration = Duration::from_secs(10);

/// Saving a large fleet is slow. The pause after a save is this multiple of its duration, which limits the CPU time spent.
const VERDICTS_PAUSE: u32 = 9;
const COUNTERS_PAUSE: u32 = 19;

/// The longest such pause. Without it, one write to a frozen disk would stop saves for a long time.
const MAX_PAUSE: Duration = Duration::from_mins(1);

const MESSAGES: Messages = Messages {
    failure: "cannot save verdicts in",
    advice: "after a restart all targets are pending until they are judged again, and counters start at 0. Choose another \
             folder with --storage.path",
    recovery: "verdicts are saved again",
};

/// Writes one of the files.
trait Save: FnOnce(&Exporter, Option<&SavedState>, &Path) -> io::Result<()> + Send + 'static {}

impl<F> Save for F where
    F: FnOnce(&Exporter, Option<&SavedState>, &Path) -> io::Result<()> + Send + 'static
{
}

/// Saves the state of a monitor.
#[derive(Clone)]
pub struct StateSaver {
    /// What is saved.
    pub exporter: Arc<Exporter>,
    /// Where it is saved.
    pub folder: PathBuf,
    /// The state of the last run. Targets of discovery sources that are still unread are carried over from it.
    pub earlier: Weak<SavedState>,
}

impl StateSaver {
    /// Saves the state until it is dropped.
    pub async fn run(self) {
        tokio::join!(self.save_verdicts(), self.save_counters());
    }

    async fn save_verdicts(&self) {
        let live = &self.exporter.live;
        let mut saved = (0, Instant::now());
        let failures = FailureLog::new(&MESSAGES);
        loop {
            sleep(VERDICTS_INTERVAL).await;
            let sequence = live.events.sequence();
            let started = Instant::now();
            // Before the first fleet is probed, the file has what the last run knew.
            if !live.observed.probers.is_ready()
                || saved.0 == sequence && saved.1.elapsed() < REFRESH_INTERVAL
            {
                continue;
            }
            let written = self.save(SavedVerdicts::save).await;
            if written.is_ok() {
                saved = (sequence, started);
            }
            failures.record(&self.folder, &written);
            let fault = written
                .err()
                .map(|error| format!("{} {}: {error}", MESSAGES.failure, self.folder.display()));
            live.extensions.board::<Faults>().set(FaultSource::SavedState, fault);
            sleep(pause_after(started.elapsed(), VERDICTS_PAUSE)).await;
            if live.fleet.load().is_large() {
                sleep(LARGE_FLEET_PAUSE).await;
            }
        }
    }

    async fn save_counters(&self) {
        let live = &self.exporter.live;
        // The first save comes early, to mark the counters of the last run as incomplete.
        let mut pause = VERDICTS_INTERVAL;
        let mut saved: Option<(Arc<Fleet>, AddedTargets)> = None;
        let sessions = Arc::new(Mutex::new(SessionSaver::default()));
        loop {
            sleep(pause).await;
            let started = Instant::now();
            let fleet = live.fleet.load_full();
            // After a kill, only target names and service sessions are restored, so only their changes are worth a save.
            let is_changed = saved.as_ref().is_none_or(|(old, _)| !Arc::ptr_eq(old, &fleet))
                || !fleet.services.is_empty();
            if live.observed.probers.is_ready() && is_changed {
                let known = saved.filter(|_| fleet.is_large() && fleet.services.is_empty());
                let added = known.and_then(|(old, added)| added.with([&old, &fleet]));
                let folder = self.folder.clone();
                // If this fails, verdicts cannot be saved either, and that is logged.
                let written = match added.clone() {
                    Some(added) => disk::in_background(Box::new(move || added.save(&folder))).await,
                    None => self.save_sessions(sessions.clone()).await,
                };
                saved = written.is_ok().then(|| (fleet, added.unwrap_or_default()));
            }
            pause = COUNTERS_INTERVAL.max(pause_after(started.elapsed(), COUNTERS_PAUSE));
        }
    }

    async fn save_sessions(&self, sessions: Arc<Mutex<SessionSaver>>) -> io::Result<()> {
        let save = move |exporter: &Exporter, earlier: Option<&SavedState>, folder: &Path| {
            let mut sessions = sessions.lock().unwrap_or_else(PoisonError::into_inner);
            sessions.save(exporter, earlier, folder)
        };
        self.save(save).await
    }

    /// Saves the last state when the monitor ends. A disk that hangs does not keep it from that.
    pub async fn save_last(&self) {
        if self.exporter.live.observed.probers.is_ready() {
            let verdicts = disk::with_timeout(self.writer(SavedVerdicts::save));
            let counters = disk::with_timeout(self.writer(SavedCounters::save_complete));
            // A failure was logged before.
            let _ = tokio::join!(verdicts, counters);
        }
    }

    async fn save(&self, save: impl Save) -> io::Result<()> {
        disk::in_background(self.writer(save)).await
    }

    fn writer(&self, save: impl Save) -> Box<dyn FnOnce() -> io::Result<()> + Send> {
        let saver = self.clone();
        Box::new(move || save(&saver.exporter, saver.earlier.upgrade().as_deref(), &saver.folder))
    }
}

fn pause_after(save: Duration, factor: u32) -> Duration {
    (save * factor).min(MAX_PAUSE)
}

#[test]
fn frozen_disk_delays_the_next_save_by_at_most_a_minute() {
    let pause = |seconds| pause_after(Duration::from_secs(seconds), COUNTERS_PAUSE).as_secs();
    assert_eq!([1, 120].map(pause), [19, 60]);
}
