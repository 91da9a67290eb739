//! Tells which changes of jobs are on disk, so that no report is confirmed before that.

use std::{
    sync::{
        OnceLock, Weak,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use heartprobe_storage::Saver;

/// How often jobs are saved without a change, to record until when the monitor listened.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The progress of the saver of jobs, in versions of the [`JobBoard`](super::JobBoard).
#[derive(Debug, Default)]
pub struct SaveProgress {
    saved: AtomicU64,
    tried: AtomicU64,
    pub saver: OnceLock<Weak<Saver>>,
}

impl SaveProgress {
    /// Returns whether a version is on disk; `None` until that has been tried. It takes no lock.
    pub fn result(&self, version: u64) -> Option<bool> {
        (self.tried.load(SeqCst) >= version).then(|| self.saved.load(SeqCst) >= version)
    }

    /// Has a version saved, and returns whether that worked within `limit`.
    pub async fn save(&self, version: u64, limit: Duration) -> bool {
        if self.result(version) != Some(true)
            && let Some(saver) = self.saver.get().and_then(Weak::upgrade)
        {
            saver.confirm(limit).await;
        }
        self.result(version) == Some(true)
    }

    /// Notes the result of saving a version.
    pub fn finish(&self, version: u64, is_saved: bool) {
        if is_saved {
            self.saved.store(version, SeqCst);
        }
        self.tried.store(version, SeqCst);
    }
}
