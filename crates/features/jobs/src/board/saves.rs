//! Tells which changes of jobs are on disk, so that no report is confirmed before that.

use std::{
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    time::Duration,
};

use tokio::sync::Notify;

/// How often jobs are saved without a change, to record until when the monitor listened.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The progress of the task that saves jobs, in versions of the [`JobBoard`](super::JobBoard).
#[derive(Debug, Default)]
pub struct SaveProgress {
    saved: AtomicU64,
    tried: AtomicU64,
    wanted: Notify,
    finished: Notify,
}

impl SaveProgress {
    /// Returns whether a version is on disk; `None` until that has been tried. It takes no lock.
    pub fn result(&self, version: u64) -> Option<bool> {
        (self.tried.load(SeqCst) >= version).then(|| self.saved.load(SeqCst) >= version)
    }

    /// Asks for a version to be saved, and returns whether that worked.
    pub async fn save(&self, version: u64) -> bool {
        loop {
            let finished = self.finished.notified();
            if let Some(is_saved) = self.result(version) {
                return is_saved;
            }
            self.wanted.notify_one();
            finished.await;
        }
    }

    /// Waits until somebody asks for a save.
    pub async fn until_wanted(&self) {
        self.wanted.notified().await;
    }

    /// Notes the result of saving a version.
    pub fn finish(&self, version: u64, is_saved: bool) {
        if is_saved {
            self.saved.store(version, SeqCst);
        }
        self.tried.store(version, SeqCst);
        self.finished.notify_waiters();
    }
}
