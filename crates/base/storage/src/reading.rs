//! Reads what the last run has saved, on a disk that may be slow or may hang.
//!
//! A file that is not read in time is not a missing file. The read continues on its thread, and
//! the file [cannot be written](crate::unread) until its owner has taken in the result. An owner
//! whose state is of use only before the first ping calls [`Reading::in_time`] instead.

use std::{
    convert::Infallible,
    path::PathBuf,
    sync::mpsc,
    time::{Duration, Instant},
};

use heartprobe_os::{hang::HangDetector, supervisor, threads};
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::{disk::DISK_TIMEOUT, unread};

/// How long pages wait for the incidents and messages of the last run. A shorter wait repeats
/// pages after more starts, and a longer one delays the page for a new outage.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// A read that may still be in progress. Dropping it leaves a late file protected for good.
#[derive(Debug)]
#[must_use]
pub struct Reading<T> {
    /// The files and folders that are read.
    paths: Vec<PathBuf>,
    progress: Progress<T>,
    began: Instant,
}

#[derive(Debug)]
enum Progress<T> {
    InTime(T),
    /// If the thread could not start or has panicked, the read stays late.
    Late(oneshot::Receiver<T>),
    Taken,
}

/// A read whose result has been taken in.
impl<T> Default for Reading<T> {
    fn default() -> Self {
        Self::new(Vec::new(), Instant::now(), Progress::Taken)
    }
}

impl<T> Reading<T> {
    fn new(paths: Vec<PathBuf>, began: Instant, progress: Progress<T>) -> Self {
        if let Progress::Late(_) = progress {
            for path in &paths {
                unread::protect(path);
                let path = path.display();
                tracing::warn!(%path, "still reading {path}: it is not replaced until the disk answers");
            }
        }
        Self { paths, progress, began }
    }

    /// Returns whether the result has yet to be taken in.
    pub const fn is_pending(&self) -> bool {
        !matches!(self.progress, Progress::Taken)
    }

    /// Returns whether the read began at least [`PATIENCE`] ago.
    pub fn is_overdue(&self) -> bool {
        self.began.elapsed() >= PATIENCE
    }

    /// Passes the result to `take_in` if the read has ended, and then allows writes.
    pub fn poll<R>(&mut self, take_in: impl FnOnce(T) -> R) -> Option<R> {
        match std::mem::replace(&mut self.progress, Progress::Taken) {
            Progress::InTime(saved) => Some(take_in(saved)),
            Progress::Late(mut result) => match result.try_recv() {
                Ok(saved) => Some(self.end_late(saved, take_in)),
                Err(TryRecvError::Empty) => {
                    self.progress = Progress::Late(result);
                    None
                }
                // A receiver must not be awaited again once it has reported its end.
                Err(TryRecvError::Closed) => {
                    self.progress = Progress::Late(oneshot::channel().1);
                    None
                }
            },
            Progress::Taken => None,
        }
    }

    /// Works like [`Self::poll`], but waits for the read without a limit.
    pub async fn finish(mut self, take_in: impl FnOnce(T)) {
        match std::mem::replace(&mut self.progress, Progress::Taken) {
            Progress::InTime(saved) => take_in(saved),
            Progress::Late(result) => match result.await {
                Ok(saved) => self.end_late(saved, take_in),
                Err(_) => std::future::pending().await,
            },
            Progress::Taken => {}
        }
    }

    fn end_late<R>(&self, saved: T, take_in: impl FnOnce(T) -> R) -> R {
        let taken = take_in(saved);
        for path in &self.paths {
            unread::release(path);
            let path = path.display();
            let seconds = self.began.elapsed().as_secs();
            tracing::info!(%path, "finished reading {path} after {seconds} s");
        }
        taken
    }
}

impl<T: Send + 'static> Reading<T> {
    /// Starts to `read` these files or folders, and waits unless the disk hangs for
    /// [`DISK_TIMEOUT`].
    pub async fn start(paths: Vec<PathBuf>, read: impl FnOnce() -> T + Send + 'static) -> Self {
        let detector = HangDetector::default();
        let began = Instant::now();
        let mut result = spawn(detector.observe(read), ());
        let progress = match detector.wait(&mut result, DISK_TIMEOUT).await {
            Ok(Ok(saved)) => Progress::InTime(saved),
            Ok(Err(_)) => Progress::Late(oneshot::channel().1),
            Err(_) => Progress::Late(result),
        };
        Self::new(paths, began, progress)
    }

    /// Works like [`Self::start`], but blocks the calling thread for up to [`PATIENCE`].
    pub fn start_blocking(paths: Vec<PathBuf>, read: impl FnOnce() -> T + Send + 'static) -> Self {
        let (running, ended) = mpsc::channel::<Infallible>();
        let began = Instant::now();
        let mut result = spawn(read, running);
        let _ = supervisor::receive(&ended, PATIENCE);
        let progress = match result.try_recv() {
            Ok(saved) => Progress::InTime(saved),
            Err(TryRecvError::Empty) => Progress::Late(result),
            Err(TryRecvError::Closed) => Progress::Late(oneshot::channel().1),
        };
        Self::new(paths, began, progress)
    }

    /// Returns the result if the read has ended. Otherwise the result will be discarded, and the
    /// files can be written from then on.
    pub fn in_time(mut self) -> Option<T> {
        let saved = self.poll(|saved| saved);
        if self.is_pending() {
            tokio::spawn(self.finish(drop));
        }
        saved
    }
}

/// Runs `read` on a new thread, which drops `running` after it has sent the result.
fn spawn<T: Send + 'static>(
    read: impl FnOnce() -> T + Send + 'static,
    running: impl Send + 'static,
) -> oneshot::Receiver<T> {
    let (done, result) = oneshot::channel();
    if let Err(error) = threads::start(move || drop((done.send(read()), running))) {
        tracing::error!("cannot read what the last run has saved: {error}");
    }
    result
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use crate::file::{remove, replace};

    /// Starts a read of `path` that hangs until the sender is dropped.
    async fn hanging(path: &Path) -> (Reading<u8>, mpsc::Sender<Infallible>) {
        let (disk, answer) = mpsc::channel();
        let read = move || answer.recv().map_or(7, |_| 0);
        (Reading::start(vec![path.to_owned()], read).await, disk)
    }

    #[tokio::test]
    async fn late_folder_is_written_only_after_its_content_is_taken_in() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("actions");
        let file = folder.join("page.json");
        replace(&file, b"old").unwrap();
        let (mut reading, disk) = hanging(&folder).await;
        assert_eq!(reading.poll(|saved| saved), None);
        assert!(replace(&file, b"new").is_err() && remove(&file).is_err());
        replace(&storage.path().join("actions.json"), b"other").unwrap();
        assert_eq!(unread::late_in(storage.path()), Some(folder));

        drop(disk);
        let mut taken = None;
        let take_in = |saved| taken = Some((saved, replace(&file, b"new").is_ok()));
        reading.finish(take_in).await;
        assert_eq!(taken, Some((7, false)));
        assert_eq!(fs::read(&file).unwrap(), b"old");
        replace(&file, b"new").unwrap();
        assert_eq!(unread::late_in(storage.path()), None);
    }

    #[tokio::test]
    async fn discarded_file_is_written_only_after_its_read_has_ended() {
        let storage = tempfile::tempdir().unwrap();
        let file = storage.path().join("verdicts");
        let (reading, disk) = hanging(&file).await;
        assert_eq!(reading.in_time(), None);
        tokio::task::yield_now().await;
        replace(&file, b"new").unwrap_err();
        drop(disk);
        while replace(&file, b"new").is_err() {
            tokio::task::yield_now().await;
        }
    }

    #[test]
    fn unreadable_file_is_set_aside_before_it_is_replaced() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("here");
        let away = storage.path().join("away");
        let file = folder.join("jobs.json");
        replace(&file, b"old").unwrap();
        // The volume is gone for a moment.
        fs::rename(&folder, &away).unwrap();
        unread::set_aside(&file).unwrap_err();
        fs::rename(&away, &folder).unwrap();
        for _ in 0..2 {
            replace(&file, b"new").unwrap();
        }
        assert_eq!(fs::read(folder.join("jobs.unusable")).unwrap(), b"old");
        assert_eq!(fs::read_dir(folder).unwrap().count(), 2);
    }
}
