//! Groups the verdicts on hosts into incidents, one for each cause. `docs/reference/incidents.md` has the rules.
//!
//! [`search`] finds the scope that explains a set of hosts, among the failure [`Domains`] of a fleet. The [`Tracker`] opens and ends
//! incidents. [`loss`] finds scopes that lose pings, and [`replay`] runs the tracker in virtual time. The crate does no I/O and has no clock.

#![forbid(unsafe_code)]

pub mod loss;
pub mod register;
pub mod replay;
mod tracker;

pub use heartprobe_incident_types::*;

pub use self::tracker::{Changes, Role, SavedIncidents, Step, Tracker};

#[cfg(test)]
mod tests;
