//! Saves the last runs of jobs, and until when the monitor listened for them.
//!
//! Senders wait for this. So with many jobs, only the records that have changed since the last complete save are written, to a second
//! file. That file is padded, and can be overwritten in place when the disk is full.
//!
//! While no record changes, only the time until which the monitor listened is written, to a
//! [`Supplement`] of the newer file.
//!
//! On a full disk, the monitor uses space that it has reserved for the reports of a few hundred
//! jobs. If that fails too, the sender gets an error and the monitor logs a warning. The report
//! still counts until the next restart.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use flate2::{Compression, write::GzEncoder};

use heartprobe_os::clock;
use heartprobe_storage::{
    disk,
    failure_log::{FailureLog, Messages},
    file::{self, ReadError, SavedFile},
    reading::Reading,
    supplement::{Supplement, SupplementWriter},
    unread,
};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::{
    JobRecord, ListeningCoverage,
    board::{JobBoard, REFRESH_INTERVAL, SavedJobs, SeenRecords},
    compat,
};

const ALL: SavedFile = SavedFile {
    name: "jobs.json.gz",
    content: "jobs",
    loss: "all jobs are pending until their next run is due",
    format: 1,
    most_bytes: 256 << 20,
};

const RECENT: SavedFile = SavedFile {
    name: "jobs-recent.json.gz",
    content: "latest reports of jobs",
    loss: "jobs may show the result of an earlier run",
    ..ALL
};

/// A [`ListeningCoverage`] as JSON.
const COVERAGE: Supplement = Supplement { name: "jobs-listened", most_bytes: 1 << 20 };

const MESSAGES: Messages = Messages {
    failure: "cannot save the runs of jobs in",
    advice: "their senders get an error, and a restart would forget their results. Free some space, or choose another folder \
             with --storage.path",
    recovery: "the runs of jobs are saved again",
};

/// The least size of [`RECENT`], bytes.
const RESERVE: u64 = 128 << 10;

/// Up to this number of records, a complete save takes only milliseconds.
const FEW: usize = 200;

/// How often the board is checked for reports that a prober has recorded, and while there is no job.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Content<R> {
    format: u32,
    /// The kernel's id of the boot, or empty. See [`compat::clears_recent_runs`] for `None`.
    #[serde(default)]
    boot_id: Option<String>,
    /// Whether the monitor wrote it when it stopped.
    #[serde(default)]
    is_final: bool,
    /// When it was written, ns since the Unix epoch. [`COVERAGE`] names its base by this.
    #[serde(default)]
    written: Option<u64>,
    coverage: ListeningCoverage,
    records: BTreeMap<String, R>,
}

fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

fn parse(content: &[u8]) -> Result<Content<JobRecord>, ReadError> {
    ALL.parse_json(content, |content: &Content<JobRecord>| content.format)
}

pub(super) async fn read(folder: &Path) -> Reading<Option<SavedJobs>> {
    let paths = [ALL.name, RECENT.name].map(|name| folder.join(name));
    let folder = folder.to_owned();
    Reading::start(paths.into(), move || read_files(&folder)).await
}

fn read_files(folder: &Path) -> Option<SavedJobs> {
    let all = ALL.read(folder, |content| parse(&content));
    let recent =
        RECENT.read(folder, |content| (!content.is_empty()).then(|| parse(&content)).transpose());
    let mut all = all?;
    let is_valid = compat::clears_recent_runs(all.boot_id.as_deref());
    if let Some(mut recent) = recent.flatten().filter(|_| is_valid) {
        all.records.append(&mut recent.records);
        all = Content { records: all.records, ..recent };
    }
    let newer = all.written.and_then(|base| COVERAGE.read(folder, base));
    let newer = newer.and_then(|json| serde_json::from_slice(&json).ok());
    Some(SavedJobs {
        coverage: newer.unwrap_or(all.coverage),
        records: all.records.into_iter().map(|(id, record)| (id, record.into())).collect(),
        is_same_boot: all.boot_id.is_some_and(|id| !id.is_empty() && id == boot_id()),
        was_killed: !all.is_final,
    })
}

/// The files.
struct JobFiles {
    folder: PathBuf,
    boot_id: String,
    seen: SeenRecords,
    /// The records that have changed since this run last wrote [`ALL`].
    changed: BTreeMap<String, Arc<JobRecord>>,
    /// Whether [`RECENT`] is known to exist without content.
    is_recent_empty: bool,
    /// The [`JobBoard::version`] that is on disk, and the writer of its [`COVERAGE`].
    saved: Option<(u64, SupplementWriter)>,
}

impl JobFiles {
    fn new(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            boot_id: boot_id(),
            seen: SeenRecords::default(),
            changed: BTreeMap::new(),
            is_recent_empty: false,
            saved: None,
        }
    }

    fn save(&mut self, board: &JobBoard, is_final: bool) -> io::Result<()> {
        let exists = self.folder.join(ALL.name).exists();
        if board.is_empty() && !exists {
            return Ok(());
        }
        let version = board.version();
        if let Some((saved, writer)) = &mut self.saved
            && *saved == version
            && exists
            && !is_final
        {
            let json = serde_json::to_vec(&board.current_coverage())?;
            if writer.write(&|file| file.write_all(&json)).is_ok() {
                return Ok(());
            }
        }
        self.saved = None;
        let written = clock::realtime();
        self.save_records(board, exists, is_final, written)?;
        self.saved = Some((version, COVERAGE.writer(&self.folder, written)));
        if is_final {
            COVERAGE.remove(&self.folder);
        }
        Ok(())
    }

    /// Writes all records, or those that have changed. `exists` tells whether [`ALL`] does.
    fn save_records(
        &mut self,
        board: &JobBoard,
        exists: bool,
        is_final: bool,
        written: u64,
    ) -> io::Result<()> {
        self.changed.extend(board.changes(&mut self.seen));
        let mut result = Ok(());
        if is_final || !exists || board.count() <= FEW || self.changed.len() > FEW {
            let jobs = board.save();
            let all = self.encode(jobs.coverage, &jobs.records, is_final, written)?;
            result = ALL.replace(&self.folder, &|file| file.write_all(&all));
            if result.is_ok() {
                self.changed.clear();
                if !self.is_recent_empty {
                    self.write_recent(&[])?;
                    self.is_recent_empty = true;
                }
                // Without this, a power failure could undo the renaming.
                return File::open(&self.folder)?.sync_all();
            }
            if !exists {
                return result;
            }
        }
        let recent = self.encode(board.current_coverage(), &self.changed, is_final, written)?;
        let recent = self.write_recent(&recent);
        self.is_recent_empty = false;
        recent.map_err(|error| result.err().unwrap_or(error))?;
        File::open(&self.folder)?.sync_all()
    }

    fn encode(
        &self,
        coverage: ListeningCoverage,
        records: &BTreeMap<String, Arc<JobRecord>>,
        is_final: bool,
        written: u64,
    ) -> serde_json::Result<Vec<u8>> {
        let records = records.iter().map(|(id, record)| (id.clone(), &**record));
        serde_json::to_vec(&Content {
            format: ALL.format,
            boot_id: Some(self.boot_id.clone()),
            is_final,
            written: Some(written),
            coverage,
            records: records.collect(),
        })
    }

    fn write_recent(&self, content: &[u8]) -> io::Result<()> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(content)?;
        let packed = packed.finish()?;
        let path = self.folder.join(RECENT.name);
        // The file may be overwritten in place, which bypasses the check of `replace`.
        unread::check(&path)?;
        file::replace_padded(&path, &packed, RESERVE).or_else(|error| {
            let file = File::options().write(true).open(&path).ok();
            let fits =
                |file: &File| file.metadata().is_ok_and(|about| about.len() >= packed.len() as u64);
            // The reader ignores what a longer content has left at the end.
            let mut file = file.filter(fits).ok_or(error)?;
            file.write_all(&packed)?;
            file.sync_all()
        })
    }
}

/// Saves every change at once, until it is dropped. Reports that arrive during a save share the next one.
pub(super) async fn keep(board: Arc<JobBoard>, folder: PathBuf) {
    let files = Arc::new(Mutex::new(JobFiles::new(&folder)));
    let mut tried = Instant::now();
    let failures = FailureLog::new(&MESSAGES);
    loop {
        let pause = if board.is_empty() { IDLE_INTERVAL } else { POLL_INTERVAL };
        let _ = timeout(pause, board.saves.until_wanted()).await;
        let version = board.version();
        if board.saves.result(version).is_some()
            && (board.is_empty() || tried.elapsed() < REFRESH_INTERVAL)
        {
            continue;
        }
        tried = Instant::now();
        let owned_board = board.clone();
        let files = files.clone();
        let write = move || {
            let mut files = files.lock().unwrap_or_else(PoisonError::into_inner);
            files.save(&owned_board, false)
        };
        let written = disk::in_background(Box::new(write)).await;
        board.saves.finish(version, written.is_ok());
        failures.record(&folder, &written);
    }
}

/// Saves everything when the monitor stops.
pub(super) async fn save_last(board: Arc<JobBoard>, folder: PathBuf) {
    // An earlier save has logged the failure.
    let _ = disk::with_timeout(move || JobFiles::new(&folder).save(&board, true)).await;
}

#[cfg(test)]
mod tests;
