//! Jobs that run on a schedule: what they report, and whether they ran as they should. `docs/jobs.md` describes them.
//!
//! A [`JobStatus`] follows from the [`JobSchedule`], the [`JobRecord`] of the last runs and the monitor's [`Coverage`]. The crate does
//! no I/O and has no clock. Times are in ms since the Unix epoch.

#![forbid(unsafe_code)]

mod coverage;
mod excuse;
mod record;
mod report;
mod schedule;
mod status;
mod wall_clock;

pub use self::{
    coverage::Coverage,
    record::{JobRecord, Run},
    report::{Outcome, RunReport, UNSAVED, is_job_message, job_identity},
    schedule::{JobSchedule, Rhythm},
    status::{JobFault, JobState, JobStatus},
    wall_clock::WallClock,
};

#[cfg(test)]
mod tests;
