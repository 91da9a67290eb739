//! Ended incidents on disk, a line of JSON each. The files rotate like logs: `ended.jsonl` is the
//! newest, then `ended.1.jsonl`, and so on. Times are in ms since the Unix epoch.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufRead as _, BufReader},
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use heartprobe_incident_types::Incident;
use heartprobe_storage::{append::append_durably, damage::Damage};
use heartprobe_time::calendar::{self, TimeZone};

/// The name of its folder, in the storage folder.
pub const FOLDER: &str = "incidents";

/// This many files are kept, however low the size limit is.
const MIN_FILES: u64 = 2;

/// An incident whose line is damaged is assumed to have lasted at most this long.
const MAX_LOST_LENGTH: u64 = 30 * 86_400_000;

/// The size at which a file is full, bytes.
const FILE_SIZE: u64 = 10 << 20;

fn path(folder: &Path, number: u64) -> PathBuf {
    match number {
        0 => folder.join("ended.jsonl"),
        _ => folder.join(format!("ended.{number}.jsonl")),
    }
}

/// Returns the files by their numbers.
fn files(folder: &Path) -> io::Result<BTreeMap<u64, PathBuf>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        entries => entries?,
    };
    let numbered = |file: PathBuf| {
        let number = file.file_name()?.to_str()?.split('.').nth(1)?.parse().unwrap_or(0);
        (file == path(folder, number)).then_some((number, file))
    };
    Ok(entries.filter_map(|entry| numbered(entry.ok()?.path())).collect())
}

/// Makes room for a new file.
fn rotate(folder: &Path, max_bytes: u64) -> io::Result<()> {
    let last = (max_bytes / FILE_SIZE).max(MIN_FILES) - 1;
    let files = files(folder)?;
    // A rotation that failed halfway has left a free number, and must not drop another file.
    let free = (1..last).find(|number| !files.contains_key(number));
    for (&number, file) in files.range(..free.unwrap_or(last)).rev() {
        fs::rename(file, path(folder, number + 1))?;
    }
    files.range(last + 1..).try_for_each(|(_, file)| fs::remove_file(file))
}

/// More zeros than this at the end of a line are damage, bytes.
const MAX_UNWRITTEN: usize = 8 << 10;

/// Appends incidents, and drops the oldest ones beyond about `max_bytes`.
///
/// # Errors
/// If the disk fails.
pub fn append(folder: &Path, incidents: &[Arc<Incident>], max_bytes: u64) -> io::Result<()> {
    let newest = path(folder, 0);
    fs::create_dir_all(folder)?;
    if fs::metadata(&newest).is_ok_and(|file| file.len() >= FILE_SIZE) {
        rotate(folder, max_bytes)?;
    }
    let mut lines = Vec::new();
    for incident in incidents {
        // Before the record, so that one that a crash cut off does not spoil the next.
        lines.push(b'\n');
        serde_json::to_writer(&mut lines, &**incident)?;
    }
    append_durably(&newest, &lines)
}

/// Returns up to `most` wanted incidents, the last to end first. None is wanted that ended before
/// `since`. Damaged lines are logged and skipped.
///
/// # Errors
/// If the disk fails.
pub fn find(
    folder: &Path,
    since: u64,
    most: usize,
    is_wanted: impl Fn(&Incident) -> bool,
) -> io::Result<Vec<Arc<Incident>>> {
    let mut found = Vec::new();
    visit(folder, since, &mut |line| {
        found.extend(line.ok().filter(&is_wanted).map(Arc::new));
        found.len() < most
    })?;
    found.truncate(most);
    Ok(found)
}

/// Returns the files that may have lost an incident of this period.
///
/// # Errors
/// If the disk fails.
pub fn damage_in(folder: &Path, period: &Range<u64>) -> io::Result<Vec<Damage>> {
    let mut damage = Vec::new();
    visit(folder, period.start, &mut |line| match line {
        Ok(Incident { headline, .. }) => {
            if headline.ended > Some(period.end.saturating_add(MAX_LOST_LENGTH)) {
                damage.clear();
            }
            headline.ended >= Some(period.start)
        }
        Err(file) => {
            if !damage.contains(file) {
                damage.push(file.clone());
            }
            true
        }
    })?;
    Ok(damage)
}

/// Returns a notice if incidents that ended after `since` may have been dropped for lack of space.
///
/// # Errors
/// If the disk fails.
pub fn describe_dropped(folder: &Path, since: u64) -> io::Result<Option<String>> {
    // Nothing records a drop, so any archive that has rotated may have had one.
    let Some((1.., oldest)) = files(folder)?.pop_last() else {
        return Ok(None);
    };
    let first = BufReader::new(File::open(oldest)?)
        .split(b'\n')
        .map_while(Result::ok)
        .find_map(|line| serde_json::from_slice::<Incident>(&line).ok()?.headline.ended);
    Ok(first.filter(|&first| since < first).map(|first| {
        format!(
            "incidents that ended before {} may be missing, because --storage.retention.size limits how many are kept",
            calendar::format(first, &TimeZone::UTC, "%F %H:%M UTC")
        )
    }))
}

/// Calls `take` for each line, the newest first, while that returns `true`. Lines can be out of
/// order, so only a whole file from before `since` ends the search.
fn visit(
    folder: &Path,
    since: u64,
    take: &mut dyn FnMut(Result<Incident, &Damage>) -> bool,
) -> io::Result<()> {
    for (number, file) in files(folder)? {
        if heartprobe_os::threads::is_abandoned() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let text = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            text => text?,
        };
        let mut damage = None;
        let mut latest = None;
        let mut offset = text.len() + 1;
        for line in text.rsplit(|&byte| byte == b'\n') {
            offset -= line.len() + 1;
            // A power cut can leave zeros in place of the last bytes.
            let zeros =
                line.iter().rev().take(MAX_UNWRITTEN).take_while(|&&byte| byte == 0).count();
            let line = &line[..line.len() - zeros];
            let line = match serde_json::from_slice::<Incident>(line) {
                Ok(mut incident) => {
                    incident.headline.upgrade();
                    latest = latest.max(incident.headline.ended);
                    Ok(incident)
                }
                // It is empty, or was the last record at a power cut.
                Err(error) if error.is_eof() => continue,
                Err(_) => Err(&*damage.get_or_insert_with(|| {
                    Damage::found_at(file.clone(), "ended incidents", offset)
                })),
            };
            if !take(line) {
                return Ok(());
            }
        }
        if number > 0 && latest.is_some_and(|latest| latest < since) {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::incident;

    const DAY: u64 = 86_400_000;

    fn ids(folder: &Path) -> Vec<String> {
        let found = find(folder, 0, 10, |_| true).unwrap();
        found.iter().map(|incident| incident.headline.id.clone()).collect()
    }

    #[test]
    fn record_that_was_cut_off_spoils_no_other() {
        let folder = tempfile::tempdir().unwrap();
        append(folder.path(), &["a", "b"].map(|id| incident(id).into()), 0).unwrap();
        let file = File::options().write(true).open(path(folder.path(), 0)).unwrap();
        file.set_len(file.metadata().unwrap().len() - 5).unwrap();
        append(folder.path(), &[incident("c").into()], 0).unwrap();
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
        append(folder.path(), &ended, 0).unwrap();
        let is_affected = |since| !damage_in(folder.path(), &(since..5_000)).unwrap().is_empty();
        assert!(!is_affected(0));
        let file = path(folder.path(), 0);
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
            append(folder.path(), &[full.into()], 0).unwrap();
        }
        assert_eq!(ids(folder.path()), ["c", "b"]);
    }

    fn ended_on(day: u64) -> Incident {
        let mut incident = incident(&day.to_string());
        incident.headline.ended = Some(day * DAY);
        incident
    }

    #[test]
    fn unfinished_record_is_no_damage() {
        let folder = tempfile::tempdir().unwrap();
        for (day, tail) in (1..).zip([&b"\0\0"[..], b"\n{\"head", b"\n{\"head\0\0"]) {
            append(folder.path(), &[ended_on(day).into()], 0).unwrap();
            append_durably(&path(folder.path(), 0), tail).unwrap();
        }
        assert_eq!(ids(folder.path()), ["3", "2", "1"]);
        assert_eq!(damage_in(folder.path(), &(0..9 * DAY)).unwrap(), []);
    }

    #[test]
    fn damage_does_not_affect_much_earlier_periods() {
        let folder = tempfile::tempdir().unwrap();
        append(folder.path(), &[ended_on(100).into()], 0).unwrap();
        append_durably(&path(folder.path(), 0), b"\njunk").unwrap();
        let damaged = |day| damage_in(folder.path(), &(0..day * DAY)).unwrap().len();
        assert_eq!([60, 90].map(damaged), [0, 1]);
    }

    #[test]
    fn size_limit_decides_what_is_dropped_and_periods_get_a_notice() {
        let folder = tempfile::tempdir().unwrap();
        let add = |day, files| {
            let mut full = ended_on(day);
            full.summary = "x".repeat(FILE_SIZE as usize);
            append(folder.path(), &[full.into()], files * FILE_SIZE).unwrap();
        };
        let notice = |day| describe_dropped(folder.path(), day * DAY).unwrap();
        add(1, 3);
        assert_eq!(notice(0), None);
        for day in 2..=4 {
            add(day, 3);
        }
        assert_eq!(ids(folder.path()), ["4", "3", "2"]);
        assert!(notice(1).unwrap().contains("before 1970-01-03 00:00 UTC"));
        assert_eq!(notice(2), None);
        add(5, 1);
        assert_eq!(ids(folder.path()), ["5", "4"]);
    }
}
