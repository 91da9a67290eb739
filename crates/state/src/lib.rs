//! The state of a running monitor, which all other parts read: rows, verdicts, events and maintenance, the [`metrics`] made from them,
//! and their [`history`] on disk. It maps memory and writes the history, and uses no network.
//!
//! Rows and verdicts each have one writer, and are read without a lock. The rest is behind mutexes that no prober takes.

pub mod action_event;
pub mod causes;
pub mod damage;
pub mod disputes;
pub mod engine;
pub mod events;
pub mod flapping;
pub mod histograms;
pub mod history;
pub mod incidents;
pub mod jobs;
pub mod latency;
pub mod leadership;
pub mod maintenance;
pub mod mass_failures;
pub mod mesh;
pub mod metrics;
pub mod orders;
pub mod overview;
pub mod path_quality;
pub mod paths;
pub mod probers;
pub mod readings;
pub mod recent_pings;
pub mod sessions;
pub mod shared_fleet;
pub mod snapshot;
pub mod table;
pub mod targets;
pub mod verdicts;
mod zeroed;
