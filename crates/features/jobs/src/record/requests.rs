//! HTTP requests that add no run: repeated ends, and refused requests.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{CLOCK_ERROR, JobRecord};
use crate::{JobSchedule, board::HttpReport};

/// How long a client may retry a request.
const MAX_RETRY_TIME: Duration = Duration::from_mins(10);

/// A request that the monitor has refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Refusal {
    pub time: u64,
    /// The monitor's answer. It has no part of the request, which can hold secrets.
    pub reason: String,
}

impl JobRecord {
    /// Returns the id of the run whose end a request repeats. Some scripts use one `rid` for all
    /// runs, so after half of the job's period the same request is a new run.
    pub(crate) fn repeated_end(
        &self,
        report: &HttpReport,
        schedule: &JobSchedule,
        now: u64,
    ) -> Option<u32> {
        let run = self.runs.iter().rfind(|run| Some(run.name()) == report.name)?;
        let (ended, outcome) = run.ended?;
        let next = schedule.after_run(run.first(), ended);
        let window = (next.saturating_sub(run.first()) / 2).min(MAX_RETRY_TIME.as_millis() as u64);
        (report.outcome == Some(outcome) && now.abs_diff(ended) < window).then_some(run.id)
    }

    /// Notes a refused request. One soon after the last changes nothing, so that monitors whose
    /// clocks differ stop telling each other.
    pub(crate) fn refuse(&mut self, reason: &str, time: u64) {
        let is_older =
            |last: &Refusal| time.saturating_sub(last.time) > CLOCK_ERROR.as_millis() as u64;
        if self.refusal.as_ref().is_none_or(is_older) {
            let reason = reason.to_owned();
            self.refusal = Some(Refusal { time, reason });
        }
    }

    /// Returns the last refused request, unless it is older than the runs that are kept.
    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref().filter(|refusal| refusal.time > self.dropped_at)
    }

    /// Returns the refusal of the job's last request, if that was refused.
    pub(crate) fn refusal_since_last_run(&self) -> Option<&Refusal> {
        self.refusal().filter(|refusal| refusal.time >= self.newest())
    }
}
