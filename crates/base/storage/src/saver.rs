//! Owns a piece of saved state, from its reading at the start to its last save.
//!
//! Each saver has a thread, so no writer waits for another. That thread first reads, then hands the
//! result to the [`Owner`], and only then writes. So it cannot replace a file that it has not read,
//! however late the disk answers.

use std::{
    convert::Infallible,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        mpsc::{self, RecvTimeoutError, TryRecvError},
    },
    time::{Duration, Instant},
};

use heartprobe_os::{
    clock,
    hang::HangDetector,
    supervisor::{self, Duty},
    threads,
};
use heartprobe_time::Moment;
use tokio::{sync::oneshot, time::timeout};

use crate::{
    disk::DISK_TIMEOUT,
    faults::{WriteStatus, lock},
    file::{self, StateFile},
};

/// How long pages wait for the incidents and messages of the last run. A shorter wait repeats
/// pages after more starts, and a longer one delays the page for a new outage.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// The shortest pause after a failed save.
const MIN_RETRY: Duration = Duration::from_secs(1);

/// The longest pause. Without it, one write to a frozen disk could stop saves for hours.
const MAX_PAUSE: Duration = Duration::from_mins(1);

/// Says what the bytes of some state are, and how soon they are needed.
pub trait Owner: Send + 'static {
    /// What the last run has left.
    type Stored: Send + 'static;

    /// Whether a page or a request waits for saves. Others run at a low priority.
    const IS_URGENT: bool = false;

    /// Takes in what the last run has left, unless [`Reading::take`] has returned it. That happens
    /// at the start or, after a slow read, at any later time. By default it is outdated by then.
    fn restore(&mut self, _stored: Self::Stored) {}

    /// Writes what has changed since the last success. `is_last` is set when the monitor stops.
    ///
    /// # Errors
    /// If the disk fails. The saver reports that, and calls again.
    fn save(&mut self, folder: &Path, is_last: bool) -> io::Result<()>;

    /// Returns the time until the next call of [`Self::save`], after one that `took` so long.
    fn pause(&self, took: Duration) -> Duration;
}

/// Saves the state of an [`Owner`]. When it is dropped, it saves once more, and nobody waits.
#[derive(Debug)]
pub struct Saver {
    shared: Arc<Shared>,
    wake: mpsc::SyncSender<()>,
    detector: HangDetector,
    /// Closes when the last flush has ended.
    flush: Mutex<Option<mpsc::Receiver<Infallible>>>,
}

#[derive(Debug)]
struct Shared {
    /// The main file or folder.
    path: PathBuf,
    status: WriteStatus,
    requests: Mutex<Requests>,
}

/// Who waits for the next save.
#[derive(Debug, Default)]
struct Requests {
    /// They get its error, if any.
    tasks: Vec<oneshot::Sender<Option<String>>>,
    /// They are dropped when it has ended.
    threads: Vec<mpsc::Sender<Infallible>>,
    is_last: bool,
}

/// A [`Saver`] that has no owner yet, and writes nothing. Its read may still be in progress.
#[must_use]
pub struct Reading<O: Owner> {
    saver: Saver,
    stored: Arc<Mutex<Option<O::Stored>>>,
    /// These two close when the read has ended.
    end_for_task: Option<oneshot::Receiver<Infallible>>,
    end_for_thread: mpsc::Receiver<Infallible>,
    owner: mpsc::Sender<O>,
}

impl Saver {
    /// Starts to `read` what the last run has saved in `folder`, without waiting for it.
    pub fn open<O: Owner>(
        file: StateFile,
        folder: &Path,
        read: impl FnOnce(&Path) -> O::Stored + Send + 'static,
    ) -> Reading<O> {
        let path = folder.join(file.name);
        let status = WriteStatus::new(path.clone(), file.content);
        status.set_unread(true);
        status.begin();
        let shared = Arc::new(Shared { path, status, requests: Mutex::default() });
        let (wake, woken) = mpsc::sync_channel(1);
        let (owner, owners) = mpsc::channel::<O>();
        let (task_waits, end_for_task) = oneshot::channel();
        let (thread_waits, end_for_thread) = mpsc::channel();
        let stored = Arc::new(Mutex::new(None));
        let slot = stored.clone();
        let thread = SaverThread { shared: shared.clone(), folder: folder.to_owned(), woken };
        let run = move || {
            begin_disk_access();
            let began = Instant::now();
            let content = read(&thread.folder);
            *lock(&slot) = Some(content);
            thread.end_read(began);
            drop((task_waits, thread_waits));
            let Ok(mut owner) = threads::receive(&owners, Duration::MAX) else {
                return;
            };
            thread.shared.restore(&mut owner, &slot);
            thread.shared.status.set_unread(false);
            thread.keep(owner);
        };
        let detector = HangDetector::default();
        if let Err(error) = supervisor::spawn("saver", Duty::Auxiliary, detector.observe(run)) {
            shared.status.fail(&format!("cannot start a thread: {error}"));
        }
        let saver = Self { shared, wake, detector, flush: Mutex::default() };
        Reading { saver, stored, end_for_task: Some(end_for_task), end_for_thread, owner }
    }

    /// Returns whether the owner still lacks what the last run saved.
    pub fn is_unread(&self) -> bool {
        self.shared.status.is_unread()
    }

    /// Has the state saved now, without waiting for that.
    pub fn wake(&self) {
        // If the channel is full, the thread is about to save anyway.
        let _ = self.wake.try_send(());
    }

    /// Saves the present state so that it survives a power cut. Returns why not, if that fails or
    /// takes longer than `limit`.
    pub async fn confirm(&self, limit: Duration) -> Option<String> {
        let result = timeout(limit, self.request(false)).await;
        let hangs = || Some("the disk of --storage.path does not answer".to_owned());
        result.ok().and_then(Result::ok).unwrap_or_else(hangs)
    }

    /// Works like [`Self::confirm`] on a thread. A disk that hangs delays only the first call.
    pub fn flush(&self, limit: Duration) {
        let mut last = lock(&self.flush).take();
        if last.as_ref().is_some_and(|last| last.try_recv() == Err(TryRecvError::Empty)) {
            self.wake();
        } else {
            let _ = supervisor::receive(last.insert(self.request_on_thread(false)), limit);
        }
        *lock(&self.flush) = last;
    }

    /// Saves the last state when the monitor stops. A disk that hangs does not keep it from that.
    pub async fn close(&self) {
        // The thread logs a failure.
        let _ = self.detector.wait(self.request(true), DISK_TIMEOUT).await;
    }

    /// Works like [`Self::close`] on a thread, for a disk that hangs for `limit`.
    pub fn close_blocking(&self, limit: Duration) {
        self.detector.receive(&self.request_on_thread(true), limit);
    }

    fn request(&self, is_last: bool) -> oneshot::Receiver<Option<String>> {
        let (done, result) = oneshot::channel();
        let mut requests = lock(&self.shared.requests);
        requests.tasks.retain(|task| !task.is_closed());
        requests.tasks.push(done);
        requests.is_last |= is_last;
        self.wake();
        result
    }

    fn request_on_thread(&self, is_last: bool) -> mpsc::Receiver<Infallible> {
        let (waits, end) = mpsc::channel();
        let mut requests = lock(&self.shared.requests);
        requests.threads.push(waits);
        requests.is_last |= is_last;
        self.wake();
        end
    }
}

impl<O: Owner> Reading<O> {
    /// Waits for the read, unless the disk hangs for [`DISK_TIMEOUT`].
    pub async fn wait(mut self) -> Self {
        if let Some(end) = self.end_for_task.take()
            && self.saver.detector.wait(end, DISK_TIMEOUT).await.is_err()
        {
            self.warn();
        }
        self
    }

    /// Waits for the read on a thread, for up to [`PATIENCE`].
    pub fn wait_blocking(self) -> Self {
        if supervisor::receive(&self.end_for_thread, PATIENCE) == Err(RecvTimeoutError::Timeout) {
            self.warn();
        }
        self
    }

    fn warn(&self) {
        let path = self.saver.shared.path.display();
        tracing::warn!(%path, "still reading {path}: it is not replaced until the disk answers");
    }

    /// Returns what the last run has left, once, if the read has ended.
    pub fn take(&mut self) -> Option<O::Stored> {
        lock(&self.stored).take()
    }

    /// Saves the state of `owner` from now on, or from the end of the read. If that has ended, the
    /// owner is restored before this returns.
    pub fn keep(self, mut owner: O) -> Saver {
        self.saver.shared.restore(&mut owner, &self.stored);
        // Without a thread, the status has the error.
        let _ = self.owner.send(owner);
        self.saver
    }
}

impl Shared {
    fn restore<O: Owner>(&self, owner: &mut O, slot: &Mutex<Option<O::Stored>>) {
        let stored = lock(slot).take();
        if let Some(stored) = stored {
            owner.restore(stored);
            self.status.set_unread(false);
        }
    }
}

/// The saver's status reports a disk that hangs, so the supervisor must not report it too.
fn begin_disk_access() {
    supervisor::idle_until(Moment(u64::MAX / 2));
}

struct SaverThread {
    shared: Arc<Shared>,
    folder: PathBuf,
    woken: mpsc::Receiver<()>,
}

impl SaverThread {
    fn end_read(&self, began: Instant) {
        self.shared.status.succeed();
        let took = began.elapsed();
        if took >= DISK_TIMEOUT {
            let path = self.shared.path.display();
            tracing::info!(%path, "finished reading {path} after {} s", took.as_secs());
        }
    }

    fn keep<O: Owner>(&self, mut owner: O) {
        if O::IS_URGENT {
            threads::yield_to_probers();
        } else {
            threads::lower_priority();
        }
        let mut is_dropped = false;
        loop {
            let requests = std::mem::take(&mut *lock(&self.shared.requests));
            let is_last = requests.is_last;
            let began = Instant::now();
            self.shared.status.begin();
            begin_disk_access();
            let saved = owner.save(&self.folder, is_last);
            let is_saved = self.answer(requests, saved);
            if is_last || is_dropped {
                return;
            }
            let least = if is_saved { Duration::ZERO } else { MIN_RETRY };
            let pause = owner.pause(began.elapsed()).clamp(least, MAX_PAUSE);
            supervisor::idle_until(clock::monotonic() + pause);
            is_dropped =
                threads::receive(&self.woken, pause) == Err(RecvTimeoutError::Disconnected);
        }
    }

    /// Reports the result of a save, and returns whether it is a success.
    fn answer(&self, requests: Requests, mut saved: io::Result<()>) -> bool {
        // A power cut could undo a renaming. Preventing that costs a write, so somebody must ask.
        if !requests.tasks.is_empty() || !requests.threads.is_empty() {
            saved = saved.and_then(|()| file::sync_folder(&self.folder));
        }
        self.shared.status.record(&saved);
        let path = self.shared.path.display();
        let error = saved.err().map(|error| format!("cannot write {path}: {error}"));
        for task in requests.tasks {
            let _ = task.send(error.clone());
        }
        error.is_none()
    }
}

#[cfg(test)]
mod tests;
