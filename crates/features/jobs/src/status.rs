//! Judges a job. It needs no memory beside the runs and the outages, so no restart can reset it.

use std::time::Duration;

use heartprobe_agent::beats::job::Outcome;
use heartprobe_incident_types::WrittenTime;
use heartprobe_time::calendar;
use heartprobe_values::duration::rounded;
use serde::{Deserialize, Serialize};

use crate::{JobRecord, JobSchedule, ListeningCoverage, Run, excuse::Excuses};

/// Older times are shown with their date.
const SAME_DAY: Duration = Duration::from_hours(20);

/// How often the text of an overrun changes, at most.
const TEXT_INTERVAL: Duration = Duration::from_secs(1);

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JobState {
    /// No run has succeeded yet, and none is overdue.
    Pending,
    /// Its last run succeeded or is tolerated, and the next one is not overdue.
    Ok,
    /// It has started.
    Running,
    /// Its last run failed.
    Failed,
    /// It did not start within the grace time.
    Missed,
    /// It has run for longer than it may.
    Overrun,
    /// A state that a monitor of a later release has reported.
    #[serde(other)]
    Unknown,
}

impl JobState {
    /// All known states.
    pub const ALL: [Self; 6] =
        [Self::Pending, Self::Ok, Self::Running, Self::Failed, Self::Missed, Self::Overrun];

    /// Returns the value of the `state` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Ok => "ok",
            Self::Running => "running",
            Self::Failed => "failed",
            Self::Missed => "missed",
            Self::Overrun => "overrun",
            Self::Unknown => "unknown",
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
    /// The time that the text names.
    pub time: Option<WrittenTime>,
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
    /// When it may next change without a new report or outage.
    pub until: u64,
}

impl JobStatus {
    /// Judges a job at `now`. Of the reports that are missing since its last end, one is excused if an outage may have hidden it.
    pub fn of(
        schedule: &JobSchedule,
        record: &JobRecord,
        coverage: &ListeningCoverage,
        now: u64,
    ) -> Self {
        let [grace, max_duration] =
            [schedule.grace, schedule.max_duration].map(|time| time.as_millis() as u64);
        let excuses = Excuses { schedule, record, coverage };
        let (last, started) = record.latest();
        let counts = |run: &&Run| !record.is_excused(run);
        let open: Vec<_> = started.iter().filter(counts).collect();
        let mut open = &open[..];
        let mut is_excused = false;
        if let [first, rest @ ..] = open
            && let allowed = (first.first()..first.first().saturating_add(max_duration))
            && now >= allowed.end
            && excuses.hides_end(&allowed)
        {
            open = rest;
            is_excused = true;
        }
        let mut due = record.skip_maintenance(schedule, record.due(schedule));
        let mut deadline = due.saturating_add(grace);
        if !is_excused && now >= deadline {
            let usual = last.and_then(Run::duration).and(record.usual_duration());
            // To hide both the start and the end of a run, an outage must be about as long as the run.
            if let Some(end) = excuses.hides_run(due, usual.unwrap_or(0) / 2) {
                due = record.skip_maintenance(schedule, schedule.after(due.max(end)));
                deadline = due.saturating_add(grace);
            } else if let Some(end) = excuses.hides_run(due, 0) {
                // Only the start may be lost, so the end is awaited.
                deadline = deadline.max(end.saturating_add(max_duration));
            }
        }
        let hangs = |started: &u64| {
            let allowed = *started..started.saturating_add(max_duration);
            now >= allowed.end && !excuses.hides_end(&allowed)
        };
        let hung = record.unfinished().filter(counts).map(Run::first).find(hangs);
        let failure = failure(schedule, record);
        let (state, mut fault) = match hung.or(open.first().map(|run| run.first())) {
            Some(started) if now.saturating_sub(started) >= max_duration => {
                let usual =
                    record.usual_duration().map(|usual| format!(", usually {}", rounded(usual)));
                let text =
                    format!("has run for {}{}", rounded(now - started), usual.unwrap_or_default());
                (
                    JobState::Overrun,
                    Some(JobFault { since: started + max_duration, text, time: None }),
                )
            }
            Some(_) => (JobState::Running, failure),
            None if now >= deadline => (JobState::Missed, Some(missed(schedule, last, due, now))),
            None if !started.is_empty() => (JobState::Running, failure),
            None if failure.is_some() => (JobState::Failed, failure),
            None if record.last_success.is_none() => (JobState::Pending, None),
            None => (JobState::Ok, None),
        };
        if let Some((fault, refusal)) = fault.as_mut().zip(record.refusal_since_last_run()) {
            fault.text =
                format!("{}; its last request was refused ({})", fault.text, refusal.reason);
        }
        let unended = record.runs().iter().filter(|run| run.ended.is_none());
        let changes = unended.map(|run| run.first().saturating_add(max_duration));
        let text_changes = match state {
            JobState::Overrun => now + TEXT_INTERVAL.as_millis() as u64,
            _ => due.saturating_add(SAME_DAY.as_millis() as u64),
        };
        let changes = changes.chain([deadline, text_changes]);
        Self {
            state,
            fault,
            due,
            until: changes.filter(|&time| time > now).min().unwrap_or(u64::MAX),
        }
    }
}

/// Returns the fault of a job whose last runs have failed. Failures in maintenance do not count.
fn failure(schedule: &JobSchedule, record: &JobRecord) -> Option<JobFault> {
    let newest_first = record.runs().iter().rev();
    let mut failures = newest_first
        .take_while(|run| !run.has_succeeded())
        .filter(|run| !record.is_excused(run))
        .filter_map(|run| run.ended);
    let (since, outcome) = failures.next()?;
    let text = match outcome {
        Outcome::Exit(status) => format!("failed with status {status}"),
        Outcome::Failed => "reported a failure".to_owned(),
    };
    let text = match schedule.failed_after {
        1 => text,
        least if 1 + failures.count() < least => return None,
        least => format!("{text}; at least {least} runs in a row have failed"),
    };
    Some(JobFault { since, text, time: None })
}

fn missed(schedule: &JobSchedule, last: Option<&Run>, due: u64, now: u64) -> JobFault {
    let has_date = now - due >= SAME_DAY.as_millis() as u64;
    let (lead, format) = if has_date { ("on", "%Y-%m-%d at %H:%M %Z") } else { ("at", "%H:%M %Z") };
    let time = calendar::format(due, &schedule.zone, format);
    // A job that reports only its end may still be running.
    let text = if last.is_some_and(|run| run.started.is_none()) {
        format!("did not report the run due {lead} {time}")
    } else {
        format!("did not start {lead} {time}")
    };
    JobFault { since: due, text, time: Some(WrittenTime { text: time, unix_ms: due, has_date }) }
}
