//! The file in which 0.9.0 keeps all steps.
//!
//! A monitor writes a copy there when it stops, so that a downgrade shows the history. It takes in
//! whatever that file has in addition, after an upgrade. The file of steps stays the original,
//! because 0.9.0 drops the steps and fields that it does not know.

use std::{collections::HashSet, io, path::Path, sync::Arc};

use heartprobe_storage::file::SavedFile;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::board::{log::ActionLog, record::ActionRecord};

pub const FILE: SavedFile = SavedFile {
    name: "action-history.json.gz",
    content: "history of actions",
    loss: "hosts and incidents may no longer show their earlier actions",
    format: 1,
    most_bytes: 256 << 20,
};

#[derive(Serialize, Deserialize)]
struct SavedActions<R> {
    format: u32,
    records: Vec<R>,
}

#[derive(Deserialize)]
struct RecordId {
    id: u64,
}

fn read<R: DeserializeOwned>(folder: &Path) -> Vec<R> {
    let saved =
        FILE.read(folder, |json| FILE.parse_json(&json, |saved: &SavedActions<R>| saved.format));
    saved.map(|saved| saved.records).unwrap_or_default()
}

/// Adds the records that the log lacks. Returns whether the file has all records of the log.
pub fn merge_copy(folder: &Path, log: &ActionLog) -> bool {
    // Usually nothing is new, and the ids alone take far less memory.
    let copied = read::<RecordId>(folder).into_iter();
    let copied: HashSet<_> = copied.map(|record| record.id).collect();
    let known = log.numbered().into_iter();
    let known: HashSet<_> = known.map(|(_, record)| record.id).collect();
    if !copied.is_subset(&known) {
        for record in read::<ActionRecord>(folder) {
            log.add(record);
        }
    }
    known.is_subset(&copied)
}

pub fn write_copy(folder: &Path, records: &[(u64, Arc<ActionRecord>)]) -> io::Result<()> {
    let mut records: Vec<_> = records.iter().map(|(_, record)| &**record).collect();
    records.sort_by_key(|record| record.time);
    let format = FILE.format;
    FILE.replace_json(folder, &SavedActions { format, records })
}
