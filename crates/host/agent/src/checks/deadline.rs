//! Limits the time of a check, and decides who is to blame when that time is over.

use std::time::Duration;

use heartprobe_values::duration::show as show_duration;
use tokio::time::{Instant, timeout_at};

use super::{Failure, Fault};

/// If the agent notices a deadline this much too late, the agent itself did not run.
const PAUSE: Duration = Duration::from_secs(1);

/// How long a check that has failed waits for details.
const MOMENT: Duration = Duration::from_millis(200);

/// When a check must have ended.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    at: Instant,
    limit: Duration,
}

impl Deadline {
    /// Returns the deadline of a check that begins now.
    pub fn after(limit: Duration) -> Self {
        let at = Instant::now() + limit;
        Self { at, limit }
    }

    /// Waits for the service, which has failed if it is too slow.
    pub async fn for_service<T>(
        self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        timeout_at(self.at, work).await.unwrap_or_else(|_| {
            Err(if self.at.elapsed() < PAUSE {
                Fault::TimedOut(self.limit).into()
            } else {
                Failure::Unclear("the agent was paused during the check".into())
            })
        })
    }

    /// Waits for a `helper` of the check, whose slowness says nothing about the service.
    pub async fn for_checker<T>(
        self,
        helper: &str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        timeout_at(self.at, work).await.unwrap_or_else(|_| {
            let limit = show_duration(self.limit);
            let why = format!("no answer from {helper} within {limit}");
            Err(Failure::Unclear(why.as_str().into()))
        })
    }

    /// Gives `work` a moment, but no time beyond the deadline. Its result decides nothing.
    pub async fn briefly(self, work: impl Future<Output = ()>) {
        let _ = timeout_at(self.at.min(Instant::now() + MOMENT), work).await;
    }
}
