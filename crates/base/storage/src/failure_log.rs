//! Logs once that writes fail, and once that they work again. A full disk would otherwise flood the log.

use std::{
    io,
    path::Path,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

/// The log messages about one kind of saved state.
#[derive(Debug)]
pub struct Messages {
    /// What failed. The path and the error follow it: "cannot save verdicts in".
    pub failure: &'static str,
    /// What the failure means for the operator, and what to do about it.
    pub advice: &'static str,
    /// That writes work again.
    pub recovery: &'static str,
}

/// Remembers whether the last write failed.
#[derive(Debug)]
pub struct FailureLog {
    messages: &'static Messages,
    is_failing: AtomicBool,
}

impl FailureLog {
    /// Creates the log of a writer that has not failed yet.
    pub const fn new(messages: &'static Messages) -> Self {
        Self { messages, is_failing: AtomicBool::new(false) }
    }

    /// Logs the result of a write to `path` if it is the first failure, or the first success after a failure.
    pub fn record(&self, path: &Path, result: &io::Result<()>) {
        let Messages { failure, advice, recovery } = self.messages;
        let path = path.display();
        match (result, self.is_failing.swap(result.is_err(), Relaxed)) {
            (Err(error), false) => tracing::warn!(%path, "{failure} {path}: {error}; {advice}"),
            (Ok(()), true) => tracing::info!(%path, "{recovery}"),
            _ => {}
        }
    }

    /// Returns whether the last write failed.
    pub fn is_failing(&self) -> bool {
        self.is_failing.load(Relaxed)
    }
}
