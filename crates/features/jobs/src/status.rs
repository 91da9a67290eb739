//! Judges a job. It needs no memory beside the runs and the outages, so no restart can reset it.

use std::time::Duration;

use heartprobe_agent::beats::job::Outcome;
use heartprobe_time::calendar;
use heartprobe_values::duration::rounded;
use serde::{Deserialize, Serialize};

use crate::{Coverage, JobRecord, JobSchedule, Run, excuse::Excuses};

/// Older times are shown with their date.
const SAME_DAY: Duration = Duration::from_hours(20);

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JobState {
    /// No run has ended yet, and none is overdue.
    Pending,
    /// Its last run succeeded, and the next one is not overdue.
    Ok,
    /// It has started.
    Running,
    /// Its last run failed.
    Failed,
    /// It did not start within the grace time.
    Missed,
    /// It has run for longer than it may.
    Overrun,
}

impl JobState {
    /// All states.
    pub const ALL: [Self; 6] = [
        Self::Pending,
        Self::Ok,
        Self::Running,
        Self::Failed,
        Self::Missed,
        Self::Overrun,
    ];

    /// Returns the value of the `state` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Ok => "ok",
            Self::Running => "running",
            Self::Failed => "failed",
            Self::Missed => "missed",
            Self::Overrun => "overrun",
        }
    }
}

/// What is wrong with a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobFault {
    /// Since when.
    pub since: u64,
    /// The rest of a sentence about the job, such as `failed with status 3`.
    pub text: String,
}

/// A job at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobStatus {
    /// Its state.
    pub state: JobState,
    /// What is wrong. A failure lasts while the next run is running.
    pub fault: Option<JobFault>,
    /// When the first run is or was due that has not reported.
    pub due: u64,
}

impl JobStatus {
    /// Judges a job at `now`. Of the reports that are missing since its last end, one is excused if an outage may have hidden it.
    pub fn of(schedule: &JobSchedule, record: &JobRecord, coverage: &Coverage, now: u64) -> Self {
        let [grace, max_duration] =
            [schedule.grace, schedule.max_duration].map(|time| time.as_millis() as u64);
        let excuses = Excuses {
            schedule,
            record,
            coverage,
        };
        let (last, mut open) = record.latest();
        let mut is_excused = false;
        if let [first, rest @ ..] = open
            && let allowed = (first.first()..first.first().saturating_add(max_duration))
            && now >= allowed.end
            && excuses.hides_end(&allowed)
        {
            (open, is_excused) = (rest, true);
        }
        let mut due = record.due(schedule);
        let mut deadline = due.saturating_add(grace);
        if !is_excused && now >= deadline {
            let usual = last.and_then(Run::duration).and(record.usual_duration());
            // To hide both the start and the end of a run, an outage must be about as long as the run.
            if let Some(end) = excuses.hides_run(due, usual.unwrap_or(0) / 2) {
                due = schedule.after(due.max(end));
                deadline = due.saturating_add(grace);
            } else if let Some(end) = excuses.hides_run(due, 0) {
                // Only the start may be lost, so the end is awaited.
                deadline = deadline.max(end.saturating_add(max_duration));
            }
        }
        let failure = last.and_then(failure);
        let (state, fault) = match open.first().map(Run::first) {
            Some(started) if now.saturating_sub(started) >= max_duration => {
                let usual = record
                    .usual_duration()
                    .map(|usual| format!(", usually {}", rounded(usual)));
                let text = format!(
                    "has run for {}{}",
                    rounded(now - started),
                    usual.unwrap_or_default()
                );
                (
                    JobState::Overrun,
                    Some(JobFault {
                        since: started + max_duration,
                        text,
                    }),
                )
            }
            Some(_) => (JobState::Running, failure),
            None if now >= deadline => (
                JobState::Missed,
                Some(JobFault {
                    since: due,
                    text: missed(schedule, last, due, now),
                }),
            ),
            None if is_excused => (JobState::Running, failure),
            None if failure.is_some() => (JobState::Failed, failure),
            None if last.is_none() => (JobState::Pending, None),
            None => (JobState::Ok, None),
        };
        Self { state, fault, due }
    }
}

fn failure(run: &Run) -> Option<JobFault> {
    let (since, outcome) = run.ended?;
    let text = match outcome {
        Outcome::SUCCESS => return None,
        Outcome::Exit(status) => format!("failed with status {status}"),
        Outcome::Failed => "reported a failure".to_owned(),
    };
    Some(JobFault { since, text })
}

fn missed(schedule: &JobSchedule, last: Option<&Run>, due: u64, now: u64) -> String {
    let format = if now - due < SAME_DAY.as_millis() as u64 {
        "at %H:%M %Z"
    } else {
        "on %Y-%m-%d at %H:%M %Z"
    };
    let time = calendar::format(due, &schedule.zone, format);
    // A job that reports only its end may still be running.
    if last.is_some_and(|run| run.started.is_none()) {
        format!("did not report the run due {time}")
    } else {
        format!("did not start {time}")
    }
}
