//! Saves incidents across restarts. A separate thread writes them, so a hanging disk delays an incident only briefly.

mod open_file;

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock, mpsc},
    time::{Duration, Instant},
};

use heartprobe_feature::worker::Worker;
use heartprobe_incidents::{Changes, Incident, SavedIncidents, Tracker, register::RegisterState};
use heartprobe_live::incidents::{RECENT, archive};
use heartprobe_os::{clock, supervisor, threads};
use heartprobe_storage::{
    failure_log::{FailureLog, Messages},
    file::{ReadError, SavedFile},
    reading::Reading,
};
use serde::{Deserialize, Serialize};

use self::open_file::{IncidentOutline, OpenFile};
use super::{register_file, saved_paths::SavedPaths};

const FILE: SavedFile = SavedFile {
    name: "open.json.gz",
    content: "incidents",
    loss: "outages that last get new incidents",
    format: 1,
    most_bytes: SavedIncidents::MAX_JSON_BYTES,
};

const MESSAGES: Messages = Messages {
    failure: "cannot save incidents in",
    advice: "after a restart, outages that last get new ones",
    recovery: "incidents are saved again",
};

/// How long a new or ended incident waits for the disk. If it were scraped and then lost in a crash, its alert would not resolve.
const WRITE_TIMEOUT: Duration = Duration::from_millis(300);

/// How often other changes are saved. A large fleet always has thousands of hosts to write.
const LARGE_FLEET_INTERVAL: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_secs(5);

/// The content of the file.
#[derive(Serialize)]
pub struct OpenIncidents {
    format: u32,
    /// When it was written, ns since the Unix epoch. Its supplement names it by this.
    written: Option<u64>,
    #[serde(flatten)]
    pub incidents: SavedIncidents,
    pub paths: SavedPaths,
}

impl OpenIncidents {
    /// Parses the JSON twice, because deserialising with `flatten` would compile the code for incidents several times over.
    fn parse(json: &[u8]) -> Result<Self, ReadError> {
        #[derive(Deserialize)]
        struct OtherFields {
            format: u32,
            written: Option<u64>,
            #[serde(default)]
            paths: SavedPaths,
        }

        let OtherFields { format, written, paths } =
            FILE.parse_json(json, |other: &OtherFields| other.format)?;
        let incidents = serde_json::from_slice(json).map_err(ReadError::Json)?;
        Ok(Self { format, written, incidents, paths })
    }
}

/// The incidents of the last run.
#[derive(Default)]
pub struct EarlierIncidents {
    pub open: Option<OpenIncidents>,
    /// The last ones that ended, the oldest first.
    pub ended: Vec<Arc<Incident>>,
}

/// The reads of [`EarlierIncidents`]. They are separate, so that an archive that hangs does not
/// cost the open incidents.
#[derive(Default)]
pub struct IncidentReading {
    open: Reading<Option<OpenIncidents>>,
    ended: Reading<Vec<Arc<Incident>>>,
    earlier: EarlierIncidents,
}

impl IncidentReading {
    pub async fn start(folder: &Path) -> Self {
        let paths = [FILE.name, register_file::NAME].map(|name| folder.join(name));
        let archive_folder = folder.to_owned();
        let folder = folder.to_owned();
        let read_open = move || {
            let mut open = open_file::read(&folder);
            if let Some((open, register)) = open.as_mut().zip(register_file::read(&folder)) {
                open.incidents.set_register(register);
            }
            open
        };
        let read_ended = move || {
            // An unreadable archive cannot be appended to either, and the writer logs that.
            let mut ended = archive::find(&archive_folder, 0, RECENT, |_| true).unwrap_or_default();
            ended.reverse();
            ended
        };
        // The archive is only appended to, so it needs no protection.
        let (open, ended) = tokio::join!(
            Reading::start(paths.into(), read_open),
            Reading::start(Vec::new(), read_ended)
        );
        Self { open, ended, earlier: EarlierIncidents::default() }
    }

    /// Takes in the reads that have ended, and returns whether both have.
    pub fn poll(&mut self) -> bool {
        self.open.poll(|open| self.earlier.open = open);
        self.ended.poll(|ended| self.earlier.ended = ended);
        !self.open.is_pending() && !self.ended.is_pending()
    }

    /// Returns whether the tracker has waited long enough, and logs what it will lack.
    pub fn gives_up(&self) -> bool {
        if !self.open.is_overdue() {
            return false;
        }
        if self.open.is_pending() {
            tracing::warn!(
                "continuing without the incidents of the last run: outages that last get new incidents"
            );
        } else {
            tracing::warn!(
                "continuing without the ended incidents: their archive is still being read"
            );
        }
        true
    }

    /// Returns what has been read so far.
    pub fn take(&mut self) -> EarlierIncidents {
        std::mem::take(&mut self.earlier)
    }

    /// Drops the results that have arrived too late, which lets their files be replaced.
    pub fn discard_late(&mut self) {
        self.open.poll(drop);
        self.ended.poll(drop);
    }
}

/// What one write saves.
struct Batch {
    register: RegisterState,
    open: OpenIncidents,
    /// `None` in the last batch of a run.
    outline: Option<IncidentOutline>,
    ended: Vec<Arc<Incident>>,
}

/// Saves the incidents of a tracker. At most one write is in progress.
pub struct IncidentStorage {
    writer: Worker<Batch>,
    /// The ended incidents of each batch that could not be written.
    results: mpsc::Receiver<Result<(), Vec<Arc<Incident>>>>,
    is_writing: bool,
    /// The open incidents of the last write; `None`: it failed, or had paths.
    saved: Option<Vec<Arc<Incident>>>,
    /// The tracker's revision at the last write.
    revision: u64,
    unsaved: Vec<Arc<Incident>>,
    /// When the next write is due, if anything has changed by then.
    due: Instant,
}

impl IncidentStorage {
    /// Starts the writing thread. `saved` holds the open incidents that are already on disk, or is `None` without a file.
    pub fn start(
        folder: PathBuf,
        max_archive_bytes: Arc<OnceLock<u64>>,
        saved: Option<Vec<Arc<Incident>>>,
    ) -> io::Result<Self> {
        let (done, results) = mpsc::channel();
        let writer = Worker::start("incident-store", Duration::ZERO, move |inbox| {
            threads::yield_to_probers();
            let failures = FailureLog::new(&MESSAGES);
            let mut file = OpenFile::default();
            let mut journal = None;
            for Batch { register, open, outline, mut ended } in supervisor::messages(&inbox) {
                let max_bytes = max_archive_bytes.get().copied().unwrap_or(u64::MAX);
                // After a crash in between, an incident that is in both files has ended.
                let written = append_ended(&folder, &mut ended, max_bytes)
                    .and_then(|()| file.write(&folder, &open, outline))
                    .and_then(|()| register_file::write(&folder, &mut journal, &register));
                failures.record(&folder, &written);
                // The tracker may have ended.
                let _ = done.send(written.map_err(|_| ended));
            }
        })?;
        Ok(Self {
            writer,
            results,
            is_writing: false,
            saved,
            revision: 0,
            unsaved: Vec::new(),
            due: Instant::now() + INTERVAL,
        })
    }

    /// Saves what a step has changed, if that is due.
    pub fn save(
        &mut self,
        tracker: &Tracker,
        changes: &Changes,
        is_large: bool,
        paths: &dyn Fn() -> SavedPaths,
    ) {
        self.unsaved.extend(changes.ended.iter().cloned());
        self.unsaved.drain(..self.unsaved.len().saturating_sub(RECENT));
        let is_urgent = !changes.opened.is_empty() || !changes.ended.is_empty();
        if is_urgent {
            // It stays due while an earlier write is in progress.
            self.due = Instant::now();
        }
        self.wait(if is_urgent { WRITE_TIMEOUT } else { Duration::ZERO });
        if Instant::now() >= self.due && self.begin(tracker, paths, false) {
            self.due = Instant::now() + if is_large { LARGE_FLEET_INTERVAL } else { INTERVAL };
            if is_urgent {
                self.wait(WRITE_TIMEOUT);
            }
        }
    }

    /// Saves the last state when the monitor ends.
    pub fn save_last(&mut self, tracker: &Tracker, paths: &dyn Fn() -> SavedPaths) {
        self.finish_write();
        // The next run continues the tracker's clock.
        self.saved = None;
        if self.begin(tracker, paths, true) {
            self.finish_write();
        }
    }

    /// Starts a write, unless one is in progress or nothing has changed.
    fn begin(&mut self, tracker: &Tracker, paths: &dyn Fn() -> SavedPaths, is_last: bool) -> bool {
        if self.is_writing {
            return false;
        }
        let open = tracker.open();
        let paths = paths();
        let is_same = std::mem::replace(&mut self.revision, tracker.revision()) == self.revision;
        if is_same
            && !tracker.is_counting()
            && self.unsaved.is_empty()
            && paths.is_empty()
            && self.saved.as_ref() == Some(&open)
        {
            return false;
        }
        let outline = (!is_last).then(|| IncidentOutline::of(self.revision, &open));
        // Paths change with each ping, and the file must not keep the last of them.
        self.saved = paths.is_empty().then_some(open);
        self.is_writing = self.writer.send(Batch {
            register: tracker.register(),
            open: OpenIncidents {
                format: FILE.format,
                written: Some(clock::realtime()),
                incidents: tracker.save(),
                paths,
            },
            outline,
            ended: std::mem::take(&mut self.unsaved),
        });
        self.is_writing
    }

    fn wait(&mut self, timeout: Duration) {
        if self.is_writing
            && let Ok(result) = threads::receive(&self.results, timeout)
        {
            self.record(result);
        }
    }

    /// Waits for the write in progress, unless the disk hangs.
    fn finish_write(&mut self) {
        if self.is_writing
            && let Some(result) = self.writer.receive(&self.results, WRITE_TIMEOUT)
        {
            self.record(result);
        }
    }

    fn record(&mut self, result: Result<(), Vec<Arc<Incident>>>) {
        self.is_writing = false;
        if let Err(ended) = result {
            self.saved = None;
            self.due = self.due.min(Instant::now() + INTERVAL);
            self.unsaved.splice(..0, ended);
        }
    }
}

/// Appends the ended incidents to the archive, and clears them.
fn append_ended(folder: &Path, ended: &mut Vec<Arc<Incident>>, max_bytes: u64) -> io::Result<()> {
    if !ended.is_empty() {
        archive::append(folder, ended, max_bytes)?;
        ended.clear();
    }
    Ok(())
}
