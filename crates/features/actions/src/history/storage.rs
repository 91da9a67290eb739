//! Keeps the log of actions over a restart.

mod compat;
mod step_file;
#[cfg(test)]
mod tests;

use std::{io, path::Path, sync::Arc, time::Duration};

use heartprobe_os::memory;
use heartprobe_storage::{Owner, Reading, Saver, file};

use self::step_file::StepFile;
use crate::board::{ActionBoard, log::ActionLog};

/// The time between two saves. It grows to limit saving to a twentieth of the time.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(10);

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
pub async fn read(folder: &Path) -> Reading<HistoryStorage> {
    Saver::open(step_file::FILE, folder, read_files).wait().await
}

fn read_files(folder: &Path) -> SavedSteps {
    let log = ActionLog::default();
    let steps = StepFile::read(folder, &log);
    let has_old_file = compat::merge(folder, &log);
    memory::trim();
    SavedSteps { log, written: Written { steps, has_old_file } }
}

/// Saves the log of a board.
pub struct HistoryStorage {
    board: Arc<ActionBoard>,
    written: Written,
}

impl HistoryStorage {
    pub fn new(board: Arc<ActionBoard>) -> Self {
        Self { board, written: Written::default() }
    }
}

impl Owner for HistoryStorage {
    type Stored = SavedSteps;

    /// The thread takes the lock of the log, which pages need too, so it must not starve.
    const IS_URGENT: bool = true;

    fn restore(&mut self, saved: SavedSteps) {
        if self.board.log.merge(&saved.log) {
            self.written = saved.written;
        }
    }

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        if self.board.log.newest() != self.written.steps.newest() {
            self.written.steps.save(folder, &self.board.log.numbered())?;
        }
        if std::mem::take(&mut self.written.has_old_file) {
            // If it stays, the next run finds no new record in it.
            let _ = file::remove(&folder.join(compat::FILE.name));
        }
        Ok(())
    }

    fn pause(&self, took: Duration) -> Duration {
        (took * 19).clamp(MIN_PAUSE, MAX_PAUSE)
    }
}
