//! When a job is expected.

use std::{fmt, time::Duration};

use heartprobe_core::{
    calendar::{Recurrence, TimeZone},
    parse::duration::show,
};

/// How early a run may be by the monitor's clock, ms.
const EARLY: u64 = 60_000;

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
}

impl JobSchedule {
    /// Returns the next start after a time at which a run was due, or nothing is known of.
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
        // By a clock that is ahead, the run was the one that is due here in a moment.
        let due = self.after(last);
        if due - last <= self.tolerance(due) {
            self.after(due)
        } else {
            due
        }
    }

    /// Returns how early the run may be that is due at a time.
    pub(crate) fn tolerance(&self, due: u64) -> u64 {
        (self.after(due).saturating_sub(due) / 4).min(EARLY)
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
