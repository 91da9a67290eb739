//! Ended incidents on disk: a line of JSON each, in two files of which the older one is dropped when the newer one is full.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
    sync::Arc,
};

use heartprobe_incident_types::Incident;
use heartprobe_storage::damage::Damage;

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

/// Returns up to `most` wanted incidents, the last to end first. Damaged lines are logged and skipped.
///
/// # Errors
/// If the disk fails.
pub fn find(
    folder: &Path,
    most: usize,
    is_wanted: impl Fn(&Incident) -> bool,
) -> io::Result<Vec<Arc<Incident>>> {
    let mut found = Vec::new();
    visit(folder, &mut |incident| {
        let is_below_limit = found.len() < most;
        found.extend(
            is_below_limit
                .then_some(incident)
                .filter(&is_wanted)
                .map(Arc::new),
        );
        found.len() < most
    })?;
    Ok(found)
}

/// Returns the files that may have lost an incident that ended after `since`, ms since the Unix epoch.
///
/// # Errors
/// If the disk fails.
pub fn damage_since(folder: &Path, since: u64) -> io::Result<Vec<Damage>> {
    visit(folder, &mut |incident| {
        incident.headline.ended >= Some(since)
    })
}

/// Calls `take` for each incident, the last to end first, while that returns `true`. Returns the damage until then.
fn visit(folder: &Path, take: &mut dyn FnMut(Incident) -> bool) -> io::Result<Vec<Damage>> {
    let mut damage = Vec::new();
    for file in FILES.map(|name| folder.join(name)) {
        let text = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            text => text?,
        };
        let mut is_damaged = false;
        let lines = text
            .rsplit(|&byte| byte == b'\n')
            .filter(|line| !line.is_empty());
        let incidents = lines.map(serde_json::from_slice::<Incident>);
        let goes_on = incidents
            .inspect(|read| is_damaged |= read.is_err())
            .flatten()
            .all(|mut incident| {
                incident.headline.upgrade();
                take(incident)
            });
        damage.extend(is_damaged.then(|| Damage::found(file, "ended incidents")));
        if !goes_on {
            break;
        }
    }
    Ok(damage)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::incident;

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
    fn damage_is_named_for_the_time_that_it_may_affect() {
        let folder = tempfile::tempdir().unwrap();
        let ended = [1_000, 2_000, 3_000, 4_000].map(|time| {
            let mut incident = incident(&time.to_string());
            incident.headline.ended = Some(time);
            incident.into()
        });
        append(folder.path(), &ended).unwrap();
        let is_affected = |since| !damage_since(folder.path(), since).unwrap().is_empty();
        assert!(!is_affected(0));
        let file = folder.path().join(FILES[0]);
        let text = fs::read_to_string(&file).unwrap();
        fs::write(file, text.replace("\"2000\"", "junk")).unwrap();
        assert_eq!([0, 2_500, 3_500].map(is_affected), [true, true, false]);
        assert_eq!(ids(folder.path()), ["4000", "3000", "1000"]);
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
