//! The targets that a large fleet has gained since its counters were saved. After a kill, the next
//! run must not take them for hosts that have never answered.

use std::{io, path::Path};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_storage::file::{self, SavedFile};
use serde::{Deserialize, Serialize};

const FILE: SavedFile = SavedFile {
    name: "added.json.gz",
    content: "newest targets",
    loss: "they count as new",
    format: 1,
    most_bytes: 64 << 20,
};

/// After this many changed targets, all counters are saved again.
const MAX_CHANGES: usize = 50_000;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct AddedTargets {
    format: u32,
    pub targets: Vec<TargetId>,
    #[serde(skip)]
    changes: usize,
}

impl AddedTargets {
    pub fn read(folder: &Path) -> Self {
        let parse = |json: Vec<u8>| FILE.parse_json(&json, |saved: &Self| saved.format);
        FILE.read(folder, parse).unwrap_or_default()
    }

    /// Adds the changes between two fleets; `None` if all counters must be saved instead.
    pub fn with(mut self, [old, new]: [&Fleet; 2]) -> Option<Self> {
        let changed = new.changes_since(old)?;
        self.format = FILE.format;
        self.changes += changed.len();
        (self.changes <= MAX_CHANGES).then(|| {
            let targets = changed.into_iter().filter_map(|number| new.target(number));
            self.targets.extend(targets.map(|target| new.id_of(target)));
            self
        })
    }

    pub fn save(&self, folder: &Path) -> io::Result<()> {
        FILE.replace_json(folder, self)
    }

    /// Removes the file after the counters were saved. If it stays, it only names known targets.
    pub fn remove(folder: &Path) {
        let _ = file::remove(&folder.join(FILE.name));
    }
}
