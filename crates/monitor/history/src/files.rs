//! The files of the history: a new one begins whenever the last one is full, and the oldest are removed when there are too many.

mod tail;

use std::{
    fmt,
    fs::{self, File, Metadata, Permissions},
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    ops::Range,
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use heartprobe_os::{
    clock::{self, MIN_STEP_MS},
    files::{replace_with, set_aside},
    simulation, threads,
};
use heartprobe_storage::{damage::Damage, faults};
use heartprobe_time::Moment;

use super::{
    record::{Record, decode, finished_length},
    skim::{self, Skimmed},
};

/// The extension of event files. The stem is the file's start in [steady time](super::clock).
const EXTENSION: &str = "events";

/// How many files the history has when it is full.
const FILES: u64 = 16;

/// How often an idle recorder marks the history as complete.
pub(super) const MARK_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest time between two syncs. Each one writes a whole block again.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// If a file was not marked for this long, recording has stopped, ms.
pub(super) const STALE: u64 = 3 * MARK_INTERVAL.as_millis() as u64;

/// A file of the history.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryFile {
    /// When it was begun, in [steady time](super::clock).
    pub begun: u64,
    path: PathBuf,
    /// Whether a later file exists. If not, the last record may be half written.
    is_closed: bool,
}

/// Returns the files in a folder, oldest first. A folder that does not exist has none.
///
/// # Errors
/// If the folder cannot be read.
pub fn files(folder: &Path) -> io::Result<Vec<HistoryFile>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let file = |entry: io::Result<fs::DirEntry>| {
        let path = entry.ok()?.path();
        let is_ours = path.extension()? == EXTENSION;
        let begun = path.file_stem()?.to_str()?.parse().ok()?;
        is_ours.then_some(HistoryFile { begun, path, is_closed: true })
    };
    let mut files: Vec<_> = entries.filter_map(file).collect();
    files.sort();
    if let Some(last) = files.last_mut() {
        last.is_closed = false;
    }
    Ok(files)
}

/// A file, and how the wall clock was set while it was written.
#[derive(Debug)]
pub struct DatedFile {
    pub file: HistoryFile,
    /// The times that the wall clock showed, ms since the Unix epoch. The last file has no end.
    pub time: Range<u64>,
    /// Wall-clock time plus this skew is steady time.
    pub skew: u64,
}

/// Returns the files in a folder with their times, oldest first.
///
/// # Errors
/// If the disk fails.
pub fn dated_files(folder: &Path) -> io::Result<Vec<DatedFile>> {
    let mut dated: Vec<DatedFile> = Vec::new();
    for file in files(folder)? {
        let mut skew = dated.last().map_or(0, |before| before.skew);
        let mut start = file.begun.saturating_sub(skew);
        if let Some(Record::Start { at, known_until }) = file.first_record()? {
            if let Some(before) = dated.last_mut() {
                before.time.end = known_until;
            }
            if file.begun >= at.saturating_add(skew + MIN_STEP_MS) {
                skew = file.begun - at;
            }
            start = start.min(at);
        }
        dated.push(DatedFile { file, time: start..u64::MAX, skew });
    }
    Ok(dated)
}

impl fmt::Display for HistoryFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.display().fmt(f)
    }
}

impl HistoryFile {
    /// Returns the time up to which the file has every event, ms since the Unix epoch.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn known_until(&self) -> io::Result<u64> {
        known_until(&fs::metadata(&self.path)?)
    }

    /// Calls `take` for each intact record, and reports any damage. A file that was just removed counts as empty.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn visit(&self, mut take: impl FnMut(Record)) -> io::Result<Option<Damage>> {
        self.visit_for(&(0..u64::MAX), None, |entry| {
            if let Skimmed::Record(record) = entry {
                take(record);
            }
        })
    }

    /// Returns its intact records. With `hosts`, it leaves out most events of other targets.
    pub(super) fn records(&self, hosts: Option<&[Box<str>]>) -> io::Result<Vec<Record>> {
        Ok(skim::records(&mut self.read()?, hosts))
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            bytes => bytes,
        }
    }

    /// Works like [`Self::visit`], but reports only damage that affects `window`, ms since the Unix
    /// epoch. Damage lasts from the record before it until the next start, which restates all states.
    /// With `hosts`, most events of other targets come only with their time.
    ///
    /// # Errors
    /// If it cannot be read.
    pub(super) fn visit_for(
        &self,
        window: &Range<u64>,
        hosts: Option<&[Box<str>]>,
        mut take: impl FnMut(Skimmed),
    ) -> io::Result<Option<Damage>> {
        let mut bytes = self.read()?;
        if !self.is_closed {
            bytes.truncate(finished_length(&bytes));
        }
        let is_cut_off = bytes.last().is_some_and(|&byte| byte != 0);
        // Whether a record since the last start is lost, and whether earlier losses affect the window.
        let mut latest = 0;
        let mut has_lost = false;
        let mut is_damaged = false;
        skim::visit(&mut bytes, hosts, |entry| {
            match &entry {
                Skimmed::Damaged => {
                    has_lost |= latest < window.end;
                    return;
                }
                Skimmed::Other(time) => latest = latest.max(*time),
                Skimmed::Record(Record::Event(event)) => latest = event.time.max(latest),
                Skimmed::Record(Record::Start { at, .. }) => {
                    is_damaged |= std::mem::take(&mut has_lost) && *at > window.start;
                    latest = *at;
                }
            }
            take(entry);
        });
        is_damaged |= has_lost || is_cut_off && latest < window.end;
        Ok(is_damaged.then(|| Damage::found(self.path.clone(), "events and outages")))
    }

    fn first_record(&self) -> io::Result<Option<Record>> {
        /// More than a [`Record::Start`] takes, bytes.
        const LENGTH: u64 = 64;
        let mut bytes = Vec::new();
        match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => BufReader::new(file?.take(LENGTH)).read_until(0, &mut bytes)?,
        };
        Ok(decode(&mut bytes).0.pop())
    }

    /// Returns whether it has content, but not one record that this version can read.
    fn is_unusable(&self) -> io::Result<bool> {
        let mut file = BufReader::new(File::open(&self.path)?);
        let mut frame = Vec::new();
        let mut has_content = false;
        while file.read_until(0, &mut frame)? > 0 {
            if !decode(&mut frame).0.is_empty() {
                return Ok(false);
            }
            // A power cut can leave a new file with nothing but zeros.
            has_content |= frame != [0];
            frame.clear();
        }
        Ok(has_content)
    }
}

/// Writes to the last file.
#[derive(Debug)]
pub struct HistoryWriter {
    folder: PathBuf,
    /// How many bytes all files may have.
    most: u64,
    /// A running sync shares it.
    file: Arc<File>,
    /// Where it is.
    path: PathBuf,
    /// The size of the file's opening restatement of open problems, and the file's current size, bytes.
    sizes: [u64; 2],
    /// Whether all records would survive a power cut.
    is_synced: bool,
    next_sync: Moment,
}

impl HistoryWriter {
    /// Continues the last file in `folder`, or begins the first one at the steady time `now`. Returns until when the history is complete, ms since the
    /// Unix epoch; 0: there was none. Files of another format are set aside, or they would be cut short and later removed.
    ///
    /// # Errors
    /// If the folder cannot be written to.
    pub fn open(folder: &Path, most: u64, now: u64) -> io::Result<(Self, u64)> {
        fs::create_dir_all(folder)?;
        for file in files(folder)? {
            if file.is_unusable().unwrap_or(false) {
                let aside = set_aside(&file.path)?;
                faults::report_loss(&file.path, "events and outages");
                tracing::warn!(
                    "{file} is damaged or of another version: it is set aside as {}, and the history lacks its events",
                    aside.display()
                );
            }
        }
        let last = files(folder)?.pop();
        let path = match &last {
            Some(last) => last.path.clone(),
            None => path(folder, now),
        };
        let file = open_as_owner(&path)?;
        let known_until = match &last {
            Some(last) => tail::repair(&file, &path, last.begun, last.known_until()?)?,
            None => 0,
        };
        let writer = Self {
            folder: folder.to_owned(),
            most,
            sizes: [0, file.metadata()?.len()],
            file: file.into(),
            path,
            is_synced: true,
            next_sync: Moment(0),
        };
        Ok((writer, known_until))
    }

    /// Returns whether it is time for a new file.
    pub const fn is_full(&self) -> bool {
        let [first, now] = self.sizes;
        now - first >= self.most / FILES
    }

    /// Begins a new file with these bytes at the steady time `now`, and removes the oldest ones if there are too many.
    ///
    /// # Errors
    /// If it cannot be written, or others cannot be removed.
    pub fn begin(&mut self, start: &[u8], now: u64) -> io::Result<()> {
        self.sync();
        let room = self.most.saturating_sub(self.most / FILES + start.len() as u64);
        let mut total = 0;
        let all = files(&self.folder)?;
        for old in all.iter().rev() {
            total += fs::metadata(&old.path)?.len();
            if total > room {
                fs::remove_file(&old.path)?;
            }
        }
        // The newest file has to be the last, even within one millisecond.
        let begun = all.last().map_or(now, |last| now.max(last.begun + 1));
        self.path = path(&self.folder, begun);
        self.file = open(&self.path)?.into();
        self.sizes = [start.len() as u64, 0];
        // The last file must restate the open outages, so an empty one cannot stay.
        self.write(start).inspect_err(|_| drop(fs::remove_file(&self.path)))
    }

    /// Writes these records.
    ///
    /// # Errors
    /// If the disk is full or fails. Then the writer has to be opened again.
    pub fn write(&mut self, records: &[u8]) -> io::Result<()> {
        let complete = self.file.metadata()?.modified()?;
        if let Err(error) = self.file.write_all(records) {
            // Even a write that fails sets the modification time, which would close the gap.
            let _ = self.file.set_len(self.sizes[1]);
            let _ = self.file.set_modified(complete);
            return Err(error);
        }
        self.sizes[1] += records.len() as u64;
        self.is_synced &= records.is_empty();
        let is_syncing = Arc::strong_count(&self.file) > 1;
        if !self.is_synced && !is_syncing && clock::monotonic() >= self.next_sync {
            self.sync();
        }
        Ok(())
    }

    /// Syncs on another thread, because a kill loses the events that wait for this one. A disk
    /// that fails here also fails the saves of other state, which report it.
    fn sync(&mut self) {
        if simulation::os().is_none() {
            let file = self.file.clone();
            let _ = threads::start(move || drop(file.sync_data()));
        }
        self.is_synced = true;
        self.next_sync = clock::monotonic() + SYNC_INTERVAL;
    }

    /// Returns whether all records would survive a power cut. If not, a write should follow soon,
    /// even one without records.
    pub const fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// Marks the history as complete until `now`, ms since the Unix epoch. The mark is the modification time, which needs no space.
    ///
    /// # Errors
    /// If the disk fails, or if the file was moved or deleted, so that further records would be lost.
    pub fn mark_complete(&self, now: u64) -> io::Result<()> {
        let id = |file: Metadata| (file.dev(), file.ino());
        if id(fs::metadata(&self.path)?) != id(self.file.metadata()?) {
            return Err(io::Error::other("another file has taken its place"));
        }
        let now: SystemTime = UNIX_EPOCH + Duration::from_millis(now);
        self.file.set_modified(now)
    }
}

fn known_until(file: &Metadata) -> io::Result<u64> {
    let written = file.modified()?.duration_since(UNIX_EPOCH);
    Ok(written.unwrap_or_default().as_millis() as u64)
}

fn open(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.append(true).create(true).mode(0o600).open(path)
}

/// Opens a file whose modification time this process can set. Only the owner may do that, so the
/// file of another user, as after a change of a container's user, is replaced with a copy.
fn open_as_owner(path: &Path) -> io::Result<File> {
    let file = open(path)?;
    let modified = file.metadata()?.modified()?;
    let tried = file.set_modified(modified);
    if !tried.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
        return Ok(file);
    }
    replace_with(path, |copy| {
        copy.set_permissions(Permissions::from_mode(0o600))?;
        io::copy(&mut File::open(path)?, copy)?;
        copy.set_modified(modified)
    })?;
    open(path)
}

fn path(folder: &Path, begun: u64) -> PathBuf {
    folder.join(format!("{begun}.{EXTENSION}"))
}
