//! Ended incidents on disk: a line of JSON each, in two files of which the older one is dropped when the newer one is full.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
    sync::Arc,
};

use heartprobe_incidents::Incident;

/// The name of its folder, in the storage folder.
pub const FOLDER: &str = "incidents";

/// The newer file first.
const FILES: [&str; 2] = ["ended.jsonl", "ended.1.jsonl"];

/// The size at which a file is full, bytes.
const FILE_SIZE: u64 = 10 << 20;

/// Appends incidents.
///
/// # Errors
/// If the disk fails.
pub fn append(folder: &Path, incidents: &[Arc<Incident>]) -> io::Result<()> {
    let [newer, older] = FILES.map(|name| folder.join(name));
    fs::create_dir_all(folder)?;
    if fs::metadata(&newer).is_ok_and(|file| file.len() >= FILE_SIZE) {
        fs::rename(&newer, older)?;
    }
    let mut lines = Vec::new();
    for incident in incidents {
        // Before the record, so that one that a crash cut off does not spoil the next.
        lines.push(b'\n');
        serde_json::to_writer(&mut lines, &**incident)?;
    }
    File::options()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(newer)?
        .write_all(&lines)
}

/// Returns up to `most` wanted incidents, the last to end first. Damaged lines are skipped.
///
/// # Errors
/// If the disk fails.
pub fn find(
    folder: &Path,
    most: usize,
    is_wanted: impl Fn(&Incident) -> bool,
) -> io::Result<Vec<Arc<Incident>>> {
    let mut found = Vec::new();
    for name in FILES {
        let text = match fs::read(folder.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            text => text?,
        };
        let incidents = text
            .rsplit(|&byte| byte == b'\n')
            .filter_map(|line| serde_json::from_slice(line).ok());
        found.extend(
            incidents
                .filter(&is_wanted)
                .take(most - found.len())
                .map(Arc::new),
        );
        if found.len() == most {
            break;
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::testing::incident;

    fn ids(folder: &Path) -> Vec<String> {
        let found = find(folder, 10, |_| true).unwrap();
        found
            .iter()
            .map(|incident| incident.headline.id.clone())
            .collect()
    }

    #[test]
    fn record_that_was_cut_off_spoils_no_other() {
        let folder = tempfile::tempdir().unwrap();
        append(folder.path(), &["a", "b"].map(|id| incident(id).into())).unwrap();
        let file = File::options()
            .write(true)
            .open(folder.path().join(FILES[0]))
            .unwrap();
        file.set_len(file.metadata().unwrap().len() - 5).unwrap();
        append(folder.path(), &[incident("c").into()]).unwrap();
        assert_eq!(ids(folder.path()), ["c", "a"]);
    }

    #[test]
    fn oldest_file_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        for id in ["a", "b", "c"] {
            let mut full = incident(id);
            full.summary = "x".repeat(FILE_SIZE as usize);
            append(folder.path(), &[full.into()]).unwrap();
        }
        assert_eq!(ids(folder.path()), ["c", "b"]);
    }
}
