//! The archive: one history of many clusters in PostgreSQL. `docs/reference/archive.md` describes it.
//!
//! The leader of each cluster writes its counts, incidents, outages and daily sums. The local history is the queue, and the database
//! holds the cursor, so nothing piles up in memory while the database is away. Every monitor reads which clusters are silent, and
//! answers questions about all clusters. All of this runs on a thread of its own.

#![forbid(unsafe_code)]

mod api;
mod archiver;
mod board;
mod claim;
mod config;
mod database;
mod error;
mod feature;
mod heartbeat;
mod ownership;
mod schema;
mod servers;
mod tls;
mod types;
mod upload;

pub use self::{
    feature::Archive,
    types::{
        ArchivedIncident, ArchivedIncidents, ClusterList, ClusterState, ClusterSummary, HostCounts,
        IncidentLine,
    },
};
