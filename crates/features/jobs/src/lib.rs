//! Jobs that run on a schedule, and the URLs at which jobs and services report by HTTP. See `docs/reference/jobs.md`.
//!
//! A [`JobStatus`] follows from the [`JobSchedule`], the [`JobRecord`] of the last runs and the
//! monitor's [`ListeningCoverage`]. These types do no I/O and have no clock. Times are in ms since
//! the Unix epoch.

#![forbid(unsafe_code)]

pub mod api;
mod board;
mod compat;
mod config;
mod coverage;
mod excuse;
mod feature;
mod findings;
mod job;
mod listener;
mod maintenance;
mod record;
mod roster;
mod schedule;
mod series;
mod status;
mod storage;
mod tokens;
mod topic;
mod wall_clock;

pub use self::{
    config::JobSettings,
    coverage::ListeningCoverage,
    feature::Jobs,
    record::{JobRecord, Run},
    schedule::{JobSchedule, Rhythm},
    status::{JobFault, JobState, JobStatus},
    wall_clock::WallClock,
};

#[cfg(test)]
mod tests;
