//! When a job is expected.

use std::{fmt, time::Duration};

use heartprobe_time::calendar::{Recurrence, TimeZone};
use heartprobe_values::duration::show;

/// How early a run may be by the monitor's clock.
const EARLY: Duration = Duration::from_mins(1);

/// Cron treats a larger step of the clock as a correction, and then also repeats jobs with fixed times.
const CORRECTION: Duration = Duration::from_hours(3);

/// When a job starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rhythm {
    /// This long after its last start.
    Every(Duration),
    /// By the calendar.
    Cron(Recurrence),
}

/// What is expected of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobSchedule {
    /// When it starts.
    pub rhythm: Rhythm,
    /// The zone of times in messages.
    pub zone: TimeZone,
    /// How late the first report of a run may be.
    pub grace: Duration,
    /// How long after its start a run must have ended.
    pub max_duration: Duration,
    /// How many runs in a row must fail before the job has failed.
    pub failed_after: usize,
}

impl JobSchedule {
    /// Returns the first scheduled start after `time`.
    pub fn after(&self, time: u64) -> u64 {
        match &self.rhythm {
            Rhythm::Every(period) => time.saturating_add(period.as_millis() as u64),
            Rhythm::Cron(cron) => cron.after(time).unwrap_or(u64::MAX),
        }
    }

    /// Returns when a job is due whose last run was reported first and last at these times.
    pub(crate) fn after_run(&self, first: u64, last: u64) -> u64 {
        if let Rhythm::Every(_) = self.rhythm {
            return self.after(first).max(last);
        }
        // If the sender's clock is ahead, the run was the one that is about to be due by this clock.
        let due = self.after(last);
        if due - last <= self.tolerance(due) { self.after(due) } else { due }
    }

    /// Returns when a run is due that was `due` before the clock was stepped to `now`; `None` if the calendar plays no part.
    pub(crate) fn after_step(&self, due: u64, step: i64, now: u64) -> Option<u64> {
        let Rhythm::Cron(cron) = &self.rhythm else {
            return None;
        };
        Some(if due <= now.saturating_sub_signed(step) {
            // A late run stays as late as it was.
            due.saturating_add_signed(step)
        } else if step > 0 {
            due.max(self.after(now))
        } else if cron.is_fixed_time() && step.unsigned_abs() <= CORRECTION.as_millis() as u64 {
            due
        } else {
            // Not every scheduler repeats the time that it has just served.
            due.min(self.after(self.after(now)))
        })
    }

    /// Returns how early the run may be that is due at a time.
    pub(crate) fn tolerance(&self, due: u64) -> u64 {
        (self.after(due).saturating_sub(due) / 4).min(EARLY.as_millis() as u64)
    }
}

impl fmt::Display for Rhythm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Every(period)
                if period.as_secs() >= 86_400 && period.as_millis() % 86_400_000 == 0 =>
            {
                write!(f, "every {}d", period.as_secs() / 86_400)
            }
            Self::Every(period) => write!(f, "every {}", show(*period)),
            Self::Cron(cron) => cron.fmt(f),
        }
    }
}
