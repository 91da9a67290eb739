//! Keeps the log of actions over a restart.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use heartprobe_storage::{
    disk,
    failure_log::{FailureLog, Messages},
    file::SavedFile,
    reading::Reading,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::board::{ActionBoard, record::ActionRecord};

const FILE: SavedFile = SavedFile {
    name: "action-history.json.gz",
    content: "history of actions",
    loss: "hosts and incidents no longer show their earlier actions",
    format: 1,
    most_bytes: 256 << 20,
};

const MESSAGES: Messages = Messages {
    failure: "cannot save the history of actions in",
    advice: "trying again",
    recovery: "the history of actions is saved again",
};

/// The shortest time between two saves.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// The time between two attempts while the disk fails.
const RETRY: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct SavedActions<R> {
    format: u32,
    records: Vec<R>,
}

/// Reads the records of earlier runs, oldest first.
pub async fn read(folder: &Path) -> Reading<Vec<ActionRecord>> {
    let (paths, folder) = (vec![folder.join(FILE.name)], folder.to_owned());
    let read = move || {
        let saved = FILE.read(&folder, |json| {
            FILE.parse_json(&json, |saved: &SavedActions<ActionRecord>| saved.format)
        });
        saved.map(|saved| saved.records).unwrap_or_default()
    };
    Reading::start(paths, read).await
}

/// Returns a function that writes the current records. It needs no lock, so it may run at a low
/// priority.
fn writer(board: &ActionBoard, folder: PathBuf) -> impl FnOnce() -> io::Result<()> + use<> {
    let records = board.log.within((0, 0)..(u64::MAX, u64::MAX));
    move || {
        let saved = SavedActions {
            format: FILE.format,
            records: records.iter().map(|(_, record)| &**record).collect(),
        };
        FILE.replace_json(&folder, &saved)
    }
}

/// Saves the log whenever it has records after the number `saved`, until it is dropped.
pub async fn keep(board: Arc<ActionBoard>, folder: Option<PathBuf>, mut saved: u64) {
    let Some(folder) = folder else {
        return;
    };
    let (mut arrivals, failures) = (board.log.follow(), FailureLog::new(&MESSAGES));
    loop {
        let is_new = |&last: &u64| last != saved;
        let Ok(newest) = arrivals.wait_for(is_new).await.map(|last| *last) else {
            return;
        };
        let began = Instant::now();
        let written = disk::in_background(Box::new(writer(&board, folder.clone()))).await;
        failures.record(&folder, &written);
        if written.is_ok() {
            saved = newest;
            // A full log takes a while, so limit saving to a twentieth of the time.
            sleep((began.elapsed() * 19).clamp(MIN_PAUSE, RETRY)).await;
        } else {
            sleep(RETRY).await;
        }
    }
}

/// Saves the log when the monitor stops.
pub async fn save_last(board: &ActionBoard, folder: PathBuf) {
    // An earlier save has logged the failure.
    let _ = disk::with_timeout(writer(board, folder)).await;
}
