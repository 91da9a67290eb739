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
    fs, io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_os::clock;
use heartprobe_storage::{
    Owner, Reading, Saver,
    file::{self, ReadError, SavedFile},
    supplement::{Supplement, SupplementWriter},
};
use serde::{Deserialize, Serialize};

use crate::{
    JobRecord, ListeningCoverage,
    board::{JobBoard, REFRESH_INTERVAL, SavedJobs, SeenRecords},
    compat,
    roster::Roster,
};

const ALL: SavedFile = SavedFile {
    name: "jobs.json.gz",
    content: "runs of jobs",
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
const COVERAGE: Supplement = Supplement { name: "jobs-listened", base: &ALL };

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

pub(super) async fn read(folder: &Path) -> Reading<KeptJobs> {
    Saver::open(ALL.state(), folder, read_files).wait().await
}

fn read_files(folder: &Path) -> Option<SavedJobs> {
    let all = ALL.read(folder, |content| parse(&content));
    let recent =
        RECENT.read(folder, |content| (!content.is_empty()).then(|| parse(&content)).transpose());
    let mut all = all?;
    let is_valid = compat::clears_recent_runs(all.boot_id.as_deref());
    if is_valid && let Some(mut recent) = recent.flatten() {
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
    fn new() -> Self {
        Self {
            boot_id: boot_id(),
            seen: SeenRecords::default(),
            changed: BTreeMap::new(),
            is_recent_empty: false,
            saved: None,
        }
    }

    fn save(&mut self, folder: &Path, board: &JobBoard, is_final: bool) -> io::Result<()> {
        let exists = folder.join(ALL.name).exists();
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
        self.save_records(folder, board, exists, is_final, written)?;
        self.saved = Some((version, COVERAGE.writer(folder, written)));
        if is_final {
            COVERAGE.remove(folder);
        }
        Ok(())
    }

    /// Writes all records, or those that have changed. `exists` tells whether [`ALL`] does.
    fn save_records(
        &mut self,
        folder: &Path,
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
            result = ALL.replace(folder, &|file| file.write_all(&all));
            if result.is_ok() {
                self.changed.clear();
                if !self.is_recent_empty {
                    write_recent(folder, &[])?;
                    self.is_recent_empty = true;
                }
                // Senders by UDP are answered from the version, without asking the saver.
                return file::sync_folder(folder);
            }
            if !exists {
                return result;
            }
        }
        let recent = self.encode(board.current_coverage(), &self.changed, is_final, written)?;
        let recent = write_recent(folder, &recent);
        self.is_recent_empty = false;
        recent.map_err(|error| result.err().unwrap_or(error))?;
        file::sync_folder(folder)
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
}

fn write_recent(folder: &Path, content: &[u8]) -> io::Result<()> {
    file::replace_padded(&folder.join(RECENT.name), &file::pack(content)?, RESERVE)
}

/// Saves every change at once. Reports that arrive during a save share the next one.
pub(super) struct KeptJobs {
    roster: Arc<Roster>,
    files: JobFiles,
    saved: Option<Instant>,
}

impl KeptJobs {
    pub(super) fn new(roster: Arc<Roster>) -> Self {
        Self { roster, files: JobFiles::new(), saved: None }
    }
}

impl Owner for KeptJobs {
    type Stored = Option<SavedJobs>;

    const IS_URGENT: bool = true;

    fn restore(&mut self, stored: Option<SavedJobs>) {
        self.roster.restore(stored, clock::unix_millis());
    }

    fn save(&mut self, folder: &Path, is_last: bool) -> io::Result<()> {
        let board = &self.roster.board;
        let version = board.version();
        let is_fresh = |saved: Instant| board.is_empty() || saved.elapsed() < REFRESH_INTERVAL;
        if !is_last && board.saves.result(version).is_some() && self.saved.is_some_and(is_fresh) {
            return Ok(());
        }
        let began = Instant::now();
        let written = self.files.save(folder, board, is_last);
        board.saves.finish(version, written.is_ok());
        self.saved = written.is_ok().then_some(began);
        written
    }

    fn pause(&self, _took: Duration) -> Duration {
        if self.roster.board.is_empty() { IDLE_INTERVAL } else { POLL_INTERVAL }
    }
}

#[cfg(test)]
mod tests;
