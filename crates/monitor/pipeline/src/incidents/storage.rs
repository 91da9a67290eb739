//! Keeps incidents over a restart. A thread of its own writes them, so that a disk that hangs delays none for long.

use std::{
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

use anyhow::Context as _;
use heartprobe_incidents::{Changes, Incident, SavedIncidents, Tracker};
use heartprobe_live::incidents::{RECENT, archive};
use heartprobe_os::threads;
use heartprobe_storage::file::{DISK_TIMEOUT, SavedFile};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::saved_paths::SavedPaths;

const FILE: SavedFile = SavedFile {
    name: "open.json.gz",
    content: "incidents",
    loss: "outages that last get new incidents",
    most_bytes: 256 << 20,
};

/// Increases when older files cannot be understood any more.
const FORMAT: u32 = 1;

/// How long a new or ended incident waits for the disk. If it were scraped and then lost in a crash, its alert would not resolve.
const PATIENCE: Duration = Duration::from_millis(300);

/// How often other changes are saved.
const INTERVAL: Duration = Duration::from_secs(5);

/// The content of the file.
#[derive(Serialize, Deserialize)]
pub struct OpenIncidents {
    format: u32,
    #[serde(flatten)]
    pub incidents: SavedIncidents,
    #[serde(default)]
    pub paths: SavedPaths,
}

/// Returns the open incidents of the last run, and the last ones that ended, the oldest first.
pub async fn read(folder: &Path) -> (Option<OpenIncidents>, Vec<Arc<Incident>>) {
    let open = FILE.read(folder, |content| {
        let saved: OpenIncidents = serde_json::from_slice(&content).context("invalid content")?;
        anyhow::ensure!(
            saved.format == FORMAT,
            "format {}, expected {FORMAT}",
            saved.format
        );
        Ok(saved)
    });
    let own = folder.to_owned();
    let ended = timeout(
        DISK_TIMEOUT,
        threads::run(move || archive::find(&own, RECENT, |_| true)),
    );
    let (open, ended) = tokio::join!(open, ended);
    // An archive that cannot be read cannot be continued either, and that is logged.
    let Ok(Ok(Ok(mut ended))) = ended else {
        return (open, Vec::new());
    };
    ended.reverse();
    (open, ended)
}

struct Job {
    open: OpenIncidents,
    ended: Vec<Arc<Incident>>,
}

/// Saves the incidents of a tracker. At most one write is in progress.
pub struct IncidentStorage {
    jobs: mpsc::Sender<Job>,
    /// The ended incidents of each job that failed.
    results: mpsc::Receiver<Result<(), Vec<Arc<Incident>>>>,
    is_writing: bool,
    /// The open incidents of the last write; `None`: it failed, or had paths.
    saved: Option<Vec<Arc<Incident>>>,
    unsaved: Vec<Arc<Incident>>,
    last: Instant,
}

impl IncidentStorage {
    /// Starts the writing thread. `saved` is what the folder has already, if it has a file.
    pub fn start(folder: PathBuf, saved: Option<Vec<Arc<Incident>>>) -> io::Result<Self> {
        let ((jobs, inbox), (done, results)) = (mpsc::channel::<Job>(), mpsc::channel());
        thread::Builder::new().name("incident-store".into()).spawn(move || {
            threads::lower_priority();
            let mut is_logged = false;
            for Job { open, mut ended } in inbox {
                let written = write(&folder, &open, &mut ended);
                if let Err(error) = &written
                    && !is_logged
                {
                    tracing::warn!("cannot save incidents in {}: {error}; after a restart, outages that last get new ones", folder.display());
                }
                is_logged = written.is_err();
                // The tracker may have ended.
                let _ = done.send(written.map_err(|_| ended));
            }
        })?;
        Ok(Self {
            jobs,
            results,
            is_writing: false,
            saved,
            unsaved: Vec::new(),
            last: Instant::now(),
        })
    }

    /// Saves what a step has changed, if that is due.
    pub fn save(&mut self, tracker: &Tracker, changes: &Changes, paths: &dyn Fn() -> SavedPaths) {
        self.unsaved.extend(changes.ended.iter().cloned());
        self.unsaved
            .drain(..self.unsaved.len().saturating_sub(RECENT));
        if !changes.opened.is_empty() || !changes.ended.is_empty() {
            self.wait(Duration::ZERO);
            if self.begin(tracker, paths) {
                self.wait(PATIENCE);
            }
        } else if self.last.elapsed() >= INTERVAL {
            self.wait(Duration::ZERO);
            self.begin(tracker, paths);
        }
    }

    /// Saves the last state when the monitor ends.
    pub fn save_last(&mut self, tracker: &Tracker, paths: &dyn Fn() -> SavedPaths) {
        self.wait(PATIENCE);
        // Hosts that are still booting are saved too, and change no incident.
        self.saved = None;
        if self.begin(tracker, paths) {
            self.wait(PATIENCE);
        }
    }

    /// Starts a write, unless one is in progress or nothing has changed.
    fn begin(&mut self, tracker: &Tracker, paths: &dyn Fn() -> SavedPaths) -> bool {
        if self.is_writing {
            return false;
        }
        let (open, paths) = (tracker.open(), paths());
        if self.unsaved.is_empty() && paths.is_empty() && self.saved.as_ref() == Some(&open) {
            return false;
        }
        // Paths change with each ping, and the file must not keep the last of them.
        (self.saved, self.last) = (paths.is_empty().then_some(open), Instant::now());
        self.is_writing = self
            .jobs
            .send(Job {
                open: OpenIncidents {
                    format: FORMAT,
                    incidents: tracker.save(),
                    paths,
                },
                ended: std::mem::take(&mut self.unsaved),
            })
            .is_ok();
        self.is_writing
    }

    fn wait(&mut self, patience: Duration) {
        if self.is_writing
            && let Ok(result) = self.results.recv_timeout(patience)
        {
            self.is_writing = false;
            if let Err(ended) = result {
                self.saved = None;
                self.unsaved.splice(..0, ended);
            }
        }
    }
}

/// Writes the ended incidents first, and clears them: after a crash in between, an incident that is in both files has ended.
fn write(folder: &Path, open: &OpenIncidents, ended: &mut Vec<Arc<Incident>>) -> io::Result<()> {
    if !ended.is_empty() {
        archive::append(folder, ended)?;
        ended.clear();
    }
    let content = serde_json::to_vec(open)?;
    FILE.replace(folder, |file| file.write_all(&content))
}
