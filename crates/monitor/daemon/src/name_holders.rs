//! Saves which discovered host [holds each name](heartprobe_fleet::NameHolders), for the next run.
//!
//! Each monitor remembers that by itself, and one with an empty storage folder takes the first
//! listed host. With more than 50,000 targets, a namesake that appears while the monitor is stopped
//! can take the name, unless the old host is a parent.

use std::{io, path::Path, sync::Arc, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_storage::{Owner, Saver, file::SavedFile};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

const FILE: SavedFile = SavedFile {
    name: "name-holders.json.gz",
    content: "name holders",
    loss: "a name that several hosts share means the first listed",
    format: 1,
    most_bytes: 64 << 20,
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
    saver: Saver,
    has_fleet: bool,
}

impl SavedHolders {
    pub(super) async fn start(folder: &Path) -> Self {
        let mut reading = Saver::open(FILE.state(), folder, read).wait().await;
        let earlier = reading.take().unwrap_or_default();
        let (fleets, changes) = watch::channel(Update::default());
        let file = HolderFile { fleets: changes, is_due: false, on_disk: Arc::clone(&earlier) };
        Self { earlier, fleets, saver: reading.keep(file), has_fleet: false }
    }

    pub(super) fn follow(&mut self, fleet: &Arc<Fleet>) {
        // The holder of a name may be in a list that is still unread.
        if fleet.unread.is_empty() {
            self.earlier = Arc::default();
        }
        self.fleets.send_replace((fleet.clone(), self.earlier.clone()));
        if !std::mem::replace(&mut self.has_fleet, true) {
            self.saver.wake();
        }
    }
}

fn read(folder: &Path) -> Arc<[u64]> {
    let saved = FILE.read(folder, |json| FILE.parse_json(&json, |saved: &Saved| saved.format));
    saved.map_or_default(|saved| saved.keys.into())
}

struct HolderFile {
    fleets: watch::Receiver<Update>,
    /// Whether the fleet has changed since the last save.
    is_due: bool,
    on_disk: Arc<[u64]>,
}

impl Owner for HolderFile {
    type Stored = Arc<[u64]>;

    /// The names have been given away meanwhile, so the file is merely outdated.
    fn restore(&mut self, stored: Arc<[u64]>) {
        self.on_disk = stored;
    }

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        let update = self.fleets.borrow_and_update();
        self.is_due |= update.has_changed();
        let (fleet, earlier) = update.clone();
        drop(update);
        if !self.is_due {
            return Ok(());
        }
        let saved = Saved { format: FILE.format, keys: fleet.whole().name_holders_with(&earlier) };
        if *saved.keys != *self.on_disk {
            FILE.replace_json(folder, &saved)?;
            self.on_disk = saved.keys.into();
        }
        self.is_due = false;
        Ok(())
    }

    fn pause(&self, _took: Duration) -> Duration {
        SAVE_INTERVAL
    }
}
