//! Certificates that are read again when their files change. One thread polls all files, so that
//! no handshake waits for the disk.

use std::{
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    thread,
    time::Duration,
};

use anyhow::Context as _;
use heartprobe_os::{
    files::{FileStamp, stamp},
    supervisor::{self, Duty},
};

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The new pollers that the thread has not taken yet; `None` until the thread runs.
static NEW: Mutex<Option<Vec<Poller>>> = Mutex::new(None);

/// Polls the files of one value. Returns whether that value is still in use.
type Poller = Box<dyn FnMut() -> bool + Send>;

/// The last valid content of some files.
pub struct Followed<T>(Arc<Mutex<Arc<T>>>);

impl<T> fmt::Debug for Followed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Followed").finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> Followed<T> {
    /// Wraps a value that has no files.
    pub fn fixed(value: T) -> Self {
        Self(Arc::new(Mutex::new(Arc::new(value))))
    }

    /// Calls `read` now, and after each change of `files`.
    pub fn read(
        files: Vec<PathBuf>,
        read: impl Fn() -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<Self> {
        let value = Self::fixed(read()?);
        // A pipe can be read only once.
        if files.iter().all(|file| file.is_file()) {
            let mut new = lock(&NEW);
            if new.is_none() {
                supervisor::spawn("tls-files", Duty::Auxiliary, poll_all)
                    .context("cannot start the thread that reads renewed certificates")?;
            }
            new.get_or_insert_default().push(poller(Arc::downgrade(&value.0), files, read));
        }
        Ok(value)
    }

    pub fn get(&self) -> Arc<T> {
        lock(&self.0).clone()
    }
}

fn poller<T: Send + Sync + 'static>(
    value: Weak<Mutex<Arc<T>>>,
    files: Vec<PathBuf>,
    read: impl Fn() -> anyhow::Result<T> + Send + 'static,
) -> Poller {
    let mut known = None;
    let mut has_failed = false;
    Box::new(move || {
        let Some(value) = value.upgrade() else {
            return false;
        };
        // A file without a stamp is missing, or is being written.
        let stamps: Option<Vec<FileStamp>> = files.iter().map(|file| stamp(file)).collect();
        if stamps.is_some() && stamps != known {
            match read() {
                Ok(new) => {
                    *lock(&value) = Arc::new(new);
                    known = stamps;
                    has_failed = false;
                }
                Err(_) if has_failed => {}
                Err(error) => {
                    has_failed = true;
                    tracing::warn!("{error:#}; keeping the previous certificates");
                }
            }
        }
        true
    })
}

fn poll_all() {
    let mut pollers = Vec::new();
    loop {
        thread::sleep(POLL_INTERVAL);
        supervisor::progress();
        pollers.append(lock(&NEW).get_or_insert_default());
        pollers.retain_mut(|poll| poll());
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use heartprobe_os::clock;

    use super::*;

    #[test]
    fn only_valid_changes_replace_the_value() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("number");
        let value = Followed::fixed(1_u8);
        let followed_file = file.clone();
        let read = move || Ok(fs::read_to_string(&followed_file)?.parse()?);
        let mut poll = poller(Arc::downgrade(&value.0), vec![file.clone()], read);
        for (text, expected) in [("2", 2), ("half-written", 2), ("3", 3)] {
            fs::write(&file, text).unwrap();
            while stamp(&file).is_none() {
                thread::sleep(Duration::from_millis(10));
            }
            assert!(poll());
            assert_eq!(*value.get(), expected);
        }
        drop(value);
        assert!(!poll());
    }

    #[test]
    fn thread_is_supervised_and_reports_progress() {
        Followed::read(Vec::new(), || Ok(())).unwrap();
        let is_stalled = |at| {
            let failures = supervisor::failures(at);
            failures.iter().any(|failure| failure.name == "tls-files")
        };
        let now = clock::monotonic();
        let mut moments = (0..3_600).map(|seconds| now + Duration::from_secs(seconds));
        let stall = moments.find(|&at| is_stalled(at)).unwrap();
        while is_stalled(stall) {
            assert!(clock::monotonic() < stall, "the thread reports no progress");
            thread::sleep(Duration::from_millis(50));
        }
    }
}
