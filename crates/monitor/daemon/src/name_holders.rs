//! Saves which discovered host [holds each name](heartprobe_fleet::NameHolders), for the next run.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_os::threads;
use heartprobe_storage::{
    failure_log::{FailureLog, Messages},
    file::SavedFile,
};
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::sleep};

const FILE: SavedFile = SavedFile {
    name: "name-holders.json.gz",
    content: "holders of names",
    loss: "a name that several hosts share means the first listed",
    format: 1,
    most_bytes: 64 << 20,
};

const MESSAGES: Messages = Messages {
    failure: "cannot save the holders of names in",
    advice: "trying again, until then a restart may give a shared name to another host",
    recovery: "the holders of names are saved again",
};

/// The shortest time between two saves, each of which reads all targets.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct Saved {
    format: u32,
    keys: Vec<u64>,
}

/// A fleet, and the earlier holders to keep.
type Update = (Arc<Fleet>, Arc<[u64]>);

/// Follows the fleet until it is dropped.
pub(super) struct SavedHolders {
    /// The holders of the last run, until all discovery sources are read.
    pub(super) earlier: Arc<[u64]>,
    fleets: watch::Sender<Update>,
}

impl SavedHolders {
    pub(super) async fn start(folder: &Path) -> Self {
        let saved =
            FILE.read_in_time(folder, |json| FILE.parse_json(&json, |saved: &Saved| saved.format));
        let earlier: Arc<[u64]> = saved.await.map(|saved| saved.keys.into()).unwrap_or_default();
        let (fleets, changes) = watch::channel(Update::default());
        tokio::spawn(save(folder.to_owned(), earlier.clone(), changes));
        Self { earlier, fleets }
    }

    pub(super) fn follow(&mut self, fleet: &Arc<Fleet>) {
        // The holder of a name may be in a list that is still unread.
        if fleet.unread.is_empty() {
            self.earlier = Arc::default();
        }
        self.fleets.send_replace((fleet.clone(), self.earlier.clone()));
    }
}

async fn save(folder: PathBuf, mut on_disk: Arc<[u64]>, mut fleets: watch::Receiver<Update>) {
    let failures = FailureLog::new(&MESSAGES);
    while failures.is_failing() || fleets.changed().await.is_ok() {
        let (fleet, earlier) = fleets.borrow_and_update().clone();
        let path = folder.clone();
        let before = on_disk.clone();
        let written = threads::run(move || {
            threads::lower_priority();
            let saved =
                Saved { format: FILE.format, keys: fleet.whole().name_holders_with(&earlier) };
            if *saved.keys != *before {
                FILE.replace_json(&path, &saved)?;
            }
            Ok(saved.keys)
        });
        let written = written.await.flatten().map(|keys| on_disk = keys.into());
        failures.record(&folder, &written);
        sleep(SAVE_INTERVAL).await;
    }
}
