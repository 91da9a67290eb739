//! What is wrong with the storage folder: which state cannot be saved, and which is lost.
//!
//! Every writer and reader reports here, and the warning `storage` is made from that. The lists are
//! global, because damage is also found by requests, far from the owner of a file.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::{Duration, Instant},
};

/// A read or write that has lasted this long counts as failed until it ends.
const HANGS_AFTER: Duration = Duration::from_secs(5);

/// How long a loss is reported. Nothing undoes it, so the warning cannot wait for a repair.
const LOSS_REPORTED: Duration = Duration::from_hours(1);

static WRITERS: Mutex<BTreeMap<PathBuf, Weak<Mutex<Writer>>>> = Mutex::new(BTreeMap::new());

/// The content of each damaged or missing file, and when that was found.
static LOSSES: Mutex<BTreeMap<PathBuf, (&str, Instant)>> = Mutex::new(BTreeMap::new());

/// The files that were missing or unusable at the start.
static ABSENT: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
struct Writer {
    content: &'static str,
    /// Why the last write failed.
    error: Option<String>,
    /// When the read or write in progress began.
    busy_since: Option<Instant>,
    /// Whether the owner still lacks what the last run saved.
    is_unread: bool,
}

impl Writer {
    fn fault(&self) -> Option<String> {
        if self.busy_since.is_none_or(|since| since.elapsed() < HANGS_AFTER) {
            self.error.clone()
        } else if self.is_unread {
            Some("the disk has not yet returned what the last run saved".to_owned())
        } else {
            Some("the disk does not answer".to_owned())
        }
    }
}

/// How the writes to one file or folder fare. A [`Saver`](crate::Saver) has one, and so must every
/// writer that appends on its own thread.
#[derive(Debug)]
pub struct WriteStatus {
    path: PathBuf,
    writer: Arc<Mutex<Writer>>,
}

impl WriteStatus {
    /// Registers the writer of `path` until this is dropped. `content` follows the word "the".
    pub fn new(path: PathBuf, content: &'static str) -> Self {
        let writer = Writer { content, error: None, busy_since: None, is_unread: false };
        let writer = Arc::new(Mutex::new(writer));
        lock(&WRITERS).insert(path.clone(), Arc::downgrade(&writer));
        Self { path, writer }
    }

    /// Notes the result of a write. Only the first failure and the recovery are logged.
    pub fn record<T>(&self, result: &Result<T, impl Display>) {
        self.set_error(result.as_ref().err().map(ToString::to_string));
    }

    /// Notes that a write has succeeded.
    pub fn succeed(&self) {
        self.set_error(None);
    }

    /// Notes that a write has failed.
    pub fn fail(&self, error: &dyn Display) {
        self.set_error(Some(error.to_string()));
    }

    fn set_error(&self, error: Option<String>) {
        let mut writer = lock(&self.writer);
        let content = writer.content;
        let was_failing = writer.error.is_some();
        writer.error.clone_from(&error);
        writer.busy_since = None;
        drop(writer);
        let path = self.path.display();
        match error {
            Some(error) if !was_failing => tracing::warn!(%path,
                "cannot save the {content} in {path}: {error}; trying again. Check the disk, or choose another folder with --storage.path"
            ),
            None if was_failing => tracing::info!(%path, "saving the {content} again"),
            _ => {}
        }
    }

    /// Notes that an access to the disk begins, which the next result ends.
    pub fn begin(&self) {
        lock(&self.writer).busy_since = Some(Instant::now());
    }

    pub(crate) fn set_unread(&self, is_unread: bool) {
        lock(&self.writer).is_unread = is_unread;
    }

    pub(crate) fn is_unread(&self) -> bool {
        lock(&self.writer).is_unread
    }
}

/// Returns whether the owner of this file still lacks what the last run saved.
pub fn is_unread(file: &Path) -> bool {
    let writer = lock(&WRITERS).get(file).and_then(Weak::upgrade);
    writer.is_some_and(|writer| lock(&writer).is_unread)
}

/// Returns whether this file was missing or unusable at the start. Only other state can tell
/// whether a missing file is a [loss](report_loss).
pub fn was_absent(file: &Path) -> bool {
    lock(&ABSENT).contains(file)
}

pub(crate) fn note_absent(file: &Path) {
    lock(&ABSENT).insert(file.to_owned());
}

/// Reports that a file is damaged or missing. Returns whether that is news, which the caller logs.
pub fn report_loss(file: &Path, content: &'static str) -> bool {
    let mut losses = lock(&LOSSES);
    let is_new = !losses.contains_key(file);
    if is_new {
        losses.insert(file.to_owned(), (content, Instant::now()));
    }
    is_new
}

/// Names all state that cannot be saved in `folder` at present.
pub fn unsaved(folder: &Path) -> Option<String> {
    let mut contents = BTreeSet::new();
    let mut first_error = None;
    for (path, writer) in &*lock(&WRITERS) {
        let Some(writer) = writer.upgrade() else { continue };
        let writer = lock(&writer);
        if path.starts_with(folder)
            && let Some(error) = writer.fault()
        {
            contents.insert(writer.content);
            first_error.get_or_insert(error);
        }
    }
    let error = first_error?;
    Some(format!("cannot write to {}: {error}; not saved: {}", folder.display(), list(contents)))
}

/// Names the state in `folder` that was found damaged or missing within the last hour.
pub fn lost(folder: &Path) -> Option<String> {
    let mut contents = BTreeSet::new();
    let mut files = Vec::new();
    for (file, (content, found)) in &*lock(&LOSSES) {
        if file.starts_with(folder) && found.elapsed() < LOSS_REPORTED {
            contents.insert(*content);
            files.push(file.display().to_string());
        }
    }
    let first = files.first()?;
    let files = match files.len() {
        1 => format!("{first} is"),
        count => format!("{count} files such as {first} are"),
    };
    Some(format!("lost stored {}: {files} damaged or missing", list(contents)))
}

/// Returns `a, b and c`.
fn list(mut contents: BTreeSet<&str>) -> String {
    let last = contents.pop_last().unwrap_or_default();
    if contents.is_empty() {
        return last.to_owned();
    }
    format!("{} and {last}", Vec::from_iter(contents).join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_lasts_while_any_writer_fails_and_names_them_all() {
        let folder = Path::new("/failing");
        let writers = ["events", "counters", "verdicts"]
            .map(|name| WriteStatus::new(folder.join(name), name));
        for writer in &writers {
            writer.fail(&"full");
        }
        let all = "cannot write to /failing: full; not saved: counters, events and verdicts";
        assert_eq!(unsaved(folder).unwrap(), all);
        assert_eq!(unsaved(Path::new("/other")), None);
        writers[0].succeed();
        writers[2].succeed();
        assert_eq!(unsaved(folder).unwrap(), "cannot write to /failing: full; not saved: counters");
        writers[1].succeed();
        assert_eq!(unsaved(folder), None);
    }

    #[test]
    fn write_that_hangs_is_a_fault() {
        let folder = Path::new("/hanging");
        let status = WriteStatus::new(folder.join("verdicts"), "verdicts");
        lock(&status.writer).busy_since = Instant::now().checked_sub(HANGS_AFTER);
        let expected = "cannot write to /hanging: the disk does not answer; not saved: verdicts";
        assert_eq!(unsaved(folder).unwrap(), expected);
        status.succeed();
        assert_eq!(unsaved(folder), None);
    }
}
