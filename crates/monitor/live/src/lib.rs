//! The live state of a running monitor: verdicts, events, maintenance and incidents, consistent [snapshots](snapshot) of them, and
//! the [series](exposition) that a scrape reads. It uses no network.
//!
//! Verdicts have one writer, and are read without a lock. The rest is behind mutexes that no prober takes.

#![forbid(unsafe_code)]

pub mod action_reports;
pub mod agent_restarts;
pub mod causes;
pub mod check_failures;
pub mod delivery;
pub mod disputes;
pub mod events;
pub mod exposition;
pub mod extension;
pub mod flapping;
pub mod fleet_cache;
pub mod fleet_changes;
pub mod identity;
pub mod incidents;
pub mod leadership;
pub mod maintenance;
pub mod mass_failures;
pub mod overview;
pub mod parent_windows;
pub mod ranking;
pub mod readings;
pub mod service_counts;
pub mod shared_fleet;
mod silences;
pub mod snapshot;
pub mod state_counts;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod verdicts;
