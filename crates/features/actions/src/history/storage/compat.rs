//! Reads the file in which 0.9.0 keeps all steps, and 0.10.0 a copy of them.

use std::path::Path;

use heartprobe_storage::file::SavedFile;
use serde::Deserialize;

use crate::board::{log::ActionLog, record::ActionRecord};

pub const FILE: SavedFile = SavedFile {
    name: "action-history.json.gz",
    content: "history of actions",
    loss: "hosts and incidents may no longer show their earlier actions",
    format: 1,
    most_bytes: 256 << 20,
};

#[derive(Deserialize)]
struct SavedActions {
    format: u32,
    records: Vec<ActionRecord>,
}

/// Adds the records that the log lacks. Returns whether the file was read.
pub fn merge(folder: &Path, log: &ActionLog) -> bool {
    let parse = |json: Vec<u8>| FILE.parse_json(&json, |saved: &SavedActions| saved.format);
    let Some(saved) = FILE.read(folder, parse) else {
        return false;
    };
    for record in saved.records {
        log.add(record);
    }
    true
}
