//! Saves incidents across restarts. Their saver has its own thread, so a hanging disk delays an incident only briefly.

mod open_file;

use std::{
    io,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};

use heartprobe_incidents::{
    Changes, Incident, SavedIncidents, Tracker,
    register::{Journal, RegisterState},
};
use heartprobe_live::incidents::{RECENT, archive};
use heartprobe_os::clock;
use heartprobe_storage::{
    Owner, PATIENCE, Reading, Saver,
    file::{ReadError, SavedFile, StateFile},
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

const ENDED: StateFile =
    StateFile { name: "ended.jsonl", content: "ended incidents", loss: "they are not listed" };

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
    /// Whether the disk has yet to return the open ones, and the register.
    pub is_unread: bool,
    /// The last ones that ended, the oldest first.
    pub ended: Vec<Arc<Incident>>,
}

/// The reads of [`EarlierIncidents`]. They are separate, so that an archive that hangs does not
/// cost the open incidents.
pub struct IncidentReading {
    open: Reading<IncidentFiles>,
    ended: Reading<RecentIncidents>,
    began: Instant,
    open_result: Option<Stored>,
    ended_result: Option<Vec<Arc<Incident>>>,
}

/// What the disk has returned of the open incidents.
type Stored = Option<OpenIncidents>;

/// The archive is only read here. [`IncidentFiles`] appends to it, before it drops an open incident.
struct RecentIncidents;

impl Owner for RecentIncidents {
    type Stored = Vec<Arc<Incident>>;

    fn save(&mut self, _folder: &Path, _is_last: bool) -> io::Result<()> {
        Ok(())
    }

    fn pause(&self, _took: Duration) -> Duration {
        Duration::MAX
    }
}

impl IncidentReading {
    pub async fn start(folder: &Path) -> Self {
        let began = Instant::now();
        let read_open = |folder: &Path| {
            let mut open = open_file::read(folder);
            if let Some((open, register)) = open.as_mut().zip(register_file::read(folder)) {
                open.incidents.set_register(register);
            }
            open
        };
        let read_ended = |folder: &Path| {
            // An unreadable archive cannot be appended to either, and the saver reports that.
            let mut ended = archive::find(folder, 0, RECENT, |_| true).unwrap_or_default();
            ended.reverse();
            ended
        };
        let (open, ended) = tokio::join!(
            Saver::open(FILE.state(), folder, read_open).wait(),
            Saver::open(ENDED, folder, read_ended).wait()
        );
        Self { open, ended, began, open_result: None, ended_result: None }
    }

    /// Takes in the reads that have ended, and returns whether both have.
    pub fn poll(&mut self) -> bool {
        self.open_result = self.open_result.take().or_else(|| self.open.take());
        self.ended_result = self.ended_result.take().or_else(|| self.ended.take());
        self.open_result.is_some() && self.ended_result.is_some()
    }

    /// Returns whether the tracker has waited long enough, and logs what it will lack.
    pub fn gives_up(&self) -> bool {
        if self.began.elapsed() < PATIENCE {
            return false;
        }
        if self.open_result.is_none() {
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

    /// Returns what has been read so far, and starts to save.
    pub fn finish(
        self,
        max_archive_bytes: Arc<OnceLock<u64>>,
    ) -> (EarlierIncidents, IncidentStorage) {
        let queue = Queue::default();
        let saver = self.open.keep(IncidentFiles {
            queue: queue.clone(),
            max_archive_bytes,
            unsaved: None,
            file: OpenFile::default(),
            journal: None,
        });
        let storage = IncidentStorage {
            saver,
            queue,
            saved: None,
            revision: 0,
            due: Instant::now() + INTERVAL,
        };
        let earlier = EarlierIncidents {
            is_unread: self.open_result.is_none(),
            open: self.open_result.flatten(),
            ended: self.ended_result.unwrap_or_default(),
        };
        (earlier, storage)
    }
}

/// What one write saves.
struct Batch {
    register: RegisterState,
    open: OpenIncidents,
    /// `None` in the last batch of a run.
    outline: Option<IncidentOutline>,
}

/// What the tracker and its saver pass to each other.
#[derive(Clone, Default)]
struct Queue(Arc<Mutex<Queued>>);

#[derive(Default)]
struct Queued {
    batch: Option<Batch>,
    /// The incidents that the archive lacks.
    ended: Vec<Arc<Incident>>,
    /// The incidents of the last run, if they were read after the tracker had started.
    late: Option<SavedIncidents>,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Queued> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct IncidentFiles {
    queue: Queue,
    max_archive_bytes: Arc<OnceLock<u64>>,
    unsaved: Option<Batch>,
    file: OpenFile,
    journal: Option<Journal>,
}

impl Owner for IncidentFiles {
    type Stored = Stored;

    const IS_URGENT: bool = true;

    fn restore(&mut self, stored: Stored) {
        self.queue.lock().late = stored.map(|open| open.incidents);
    }

    fn save(&mut self, folder: &Path, is_last: bool) -> io::Result<()> {
        let mut queued = self.queue.lock();
        // Their file must stay until the tracker has ended them.
        if queued.late.is_some() {
            return Ok(());
        }
        self.unsaved = queued.batch.take().or(self.unsaved.take());
        let ended = std::mem::take(&mut queued.ended);
        drop(queued);
        // After a crash in between, an incident that is in both files has ended.
        let max_bytes = self.max_archive_bytes.get().copied().unwrap_or(u64::MAX);
        if !ended.is_empty()
            && let Err(error) = archive::append(folder, &ended, max_bytes)
        {
            self.queue.lock().ended.splice(..0, ended);
            return Err(error);
        }
        if let Some(Batch { register, open, outline }) = &self.unsaved {
            self.file.write(folder, open, outline.clone())?;
            register_file::write(folder, &mut self.journal, register)?;
        }
        self.unsaved = None;
        self.file.settle(is_last)
    }

    fn pause(&self, _took: Duration) -> Duration {
        INTERVAL
    }
}

/// Decides when the incidents of a tracker are saved.
pub struct IncidentStorage {
    saver: Saver,
    queue: Queue,
    /// The open incidents of the last batch; `None` before the first, or if it had paths.
    saved: Option<Vec<Arc<Incident>>>,
    /// The tracker's revision at the last batch.
    revision: u64,
    /// When the next batch is due, if anything has changed by then.
    due: Instant,
}

impl IncidentStorage {
    /// Notes that the file already has these open incidents.
    pub fn set_saved(&mut self, open: Vec<Arc<Incident>>) {
        self.saved = Some(open);
    }

    /// Passes the incidents of the last run to `end` if they have been read late, and archives and
    /// returns its result.
    pub fn end_late(
        &self,
        end: impl FnOnce(SavedIncidents) -> Vec<Arc<Incident>>,
    ) -> Vec<Arc<Incident>> {
        let mut queued = self.queue.lock();
        let ended = queued.late.take().map_or_default(end);
        queued.ended.extend(ended.iter().cloned());
        ended
    }

    /// Saves what a step has changed, if that is due.
    pub fn save(
        &mut self,
        tracker: &Tracker,
        changes: &Changes,
        is_large: bool,
        paths: &dyn Fn() -> SavedPaths,
    ) {
        let mut queued = self.queue.lock();
        queued.ended.extend(changes.ended.iter().cloned());
        let excess = queued.ended.len().saturating_sub(RECENT);
        queued.ended.drain(..excess);
        drop(queued);
        let is_urgent = !changes.opened.is_empty() || !changes.ended.is_empty();
        if is_urgent {
            self.saved = None;
        } else if Instant::now() < self.due {
            return;
        }
        if !self.enqueue(tracker, paths, false) {
            return;
        }
        self.due = Instant::now() + if is_large { LARGE_FLEET_INTERVAL } else { INTERVAL };
        if is_urgent {
            self.saver.flush(WRITE_TIMEOUT);
        } else {
            self.saver.wake();
        }
    }

    /// Saves the last state when the monitor ends.
    pub fn save_last(&mut self, tracker: &Tracker, paths: &dyn Fn() -> SavedPaths) {
        // The next run continues the tracker's clock.
        self.saved = None;
        self.enqueue(tracker, paths, true);
        self.saver.close_blocking(2 * WRITE_TIMEOUT);
    }

    /// Makes the present state the next batch. Returns `false` if nothing has changed.
    fn enqueue(
        &mut self,
        tracker: &Tracker,
        paths: &dyn Fn() -> SavedPaths,
        is_last: bool,
    ) -> bool {
        let open = tracker.open();
        let paths = paths();
        let is_same = std::mem::replace(&mut self.revision, tracker.revision()) == self.revision;
        if is_same
            && !tracker.is_counting()
            && paths.is_empty()
            && self.saved.as_ref() == Some(&open)
        {
            return false;
        }
        let outline = (!is_last).then(|| IncidentOutline::of(self.revision, &open));
        // Paths change with each ping, and the file must not keep the last of them.
        self.saved = paths.is_empty().then_some(open);
        let open = OpenIncidents {
            format: FILE.format,
            written: Some(clock::realtime()),
            incidents: tracker.save(),
            paths,
        };
        let batch = Batch { register: tracker.register(), open, outline };
        self.queue.lock().batch = Some(batch);
        true
    }
}
