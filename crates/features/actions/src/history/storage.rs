//! Keeps the log of actions over a restart.

mod compat;
mod step_file;
#[cfg(test)]
mod tests;

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_os::memory;
use heartprobe_storage::{
    disk,
    failure_log::{FailureLog, Messages},
    file,
    reading::Reading,
};
use tokio::time::{Instant, sleep};

use self::step_file::StepFile;
use crate::board::{ActionBoard, log::ActionLog};

const MESSAGES: Messages = Messages {
    failure: "cannot save the history of actions in",
    advice: "trying again",
    recovery: "the history of actions is saved again",
};

/// The shortest time between two saves.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// The time between two attempts while the disk fails.
const RETRY: Duration = Duration::from_secs(10);

/// What earlier runs have saved.
pub struct SavedSteps {
    log: ActionLog,
    written: Written,
}

/// What the files hold.
#[derive(Default)]
struct Written {
    steps: StepFile,
    /// Whether [`compat::FILE`] was read. It is removed once `steps` has its records.
    has_old_file: bool,
}

/// Reads the records of earlier runs.
pub async fn read(folder: &Path) -> Reading<SavedSteps> {
    let paths = [step_file::NAME, compat::FILE.name].map(|name| folder.join(name));
    let folder = folder.to_owned();
    let read = move || {
        let log = ActionLog::default();
        let steps = StepFile::read(&folder, &log);
        let has_old_file = compat::merge(&folder, &log);
        memory::trim();
        let written = Written { steps, has_old_file };
        SavedSteps { log, written }
    };
    Reading::start(paths.into(), read).await
}

/// Saves the log of a board.
#[derive(Clone)]
pub struct HistoryStorage {
    board: Arc<ActionBoard>,
    folder: PathBuf,
    /// Locked during a write, because one may still be under way when the monitor stops.
    written: Arc<Mutex<Written>>,
}

impl HistoryStorage {
    pub fn new(board: Arc<ActionBoard>, folder: PathBuf) -> Self {
        Self { board, folder, written: Arc::default() }
    }

    fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the records of earlier runs to the log. Call it before [`Self::keep`].
    pub fn restore(&self, saved: SavedSteps) {
        if self.board.log.merge(&saved.log) {
            *self.written() = saved.written;
        }
    }

    /// Returns a function that saves the current records. It needs no lock of the log, so it may
    /// run at a low priority.
    fn writer(&self) -> impl FnOnce() -> io::Result<()> + use<> {
        let storage = self.clone();
        let records = self.board.log.numbered();
        move || {
            let folder = &storage.folder;
            let mut written = storage.written();
            written.steps.save(folder, &records)?;
            if std::mem::take(&mut written.has_old_file) {
                // If it stays, the next run finds no new record in it.
                let _ = file::remove(&folder.join(compat::FILE.name));
            }
            Ok(())
        }
    }

    /// Saves each new record, until it is dropped.
    pub async fn keep(self) {
        let mut arrivals = self.board.log.follow();
        let failures = FailureLog::new(&MESSAGES);
        let mut saved = self.written().steps.newest();
        loop {
            let is_new = |&last: &u64| last != saved;
            let Ok(newest) = arrivals.wait_for(is_new).await.map(|last| *last) else {
                return;
            };
            let began = Instant::now();
            let written = disk::in_background(Box::new(self.writer())).await;
            failures.record(&self.folder, &written);
            if written.is_ok() {
                saved = newest;
                // Limit saving to a twentieth of the time.
                sleep((began.elapsed() * 19).clamp(MIN_PAUSE, RETRY)).await;
            } else {
                sleep(RETRY).await;
            }
        }
    }

    /// Saves the log when the monitor stops.
    pub async fn save_last(self) {
        // An earlier save has logged the failure.
        let _ = disk::with_timeout(self.writer()).await;
    }
}
