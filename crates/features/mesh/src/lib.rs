//! The mesh: hosts ping each other, and the monitor names the broken path. See `docs/reference/mesh.md`.
//!
//! [`Mesh`] is the monitor's side. It does no I/O and has no clock; the module `driver` gives it sockets and a thread.
//!
//! Agents push reports, and each assignment answers one. Polling would double the monitor's
//! packets, and the echo defeats replays without clocks.

#![forbid(unsafe_code)]

mod api;
mod board;
mod cells;
mod config;
mod direction;
mod driver;
mod evidence;
mod feature;
mod hosts;
mod judge;
mod links;
pub mod matrix;
mod monitor;
mod peers;
mod search;
mod series;
mod settings;
mod suspect;
mod zones;

pub use self::{
    config::MeshSection,
    feature::MeshFeature,
    hosts::{AgentCounts, Liveness},
    judge::WatchedPath,
    monitor::{Mesh, Reach, Received, Tick},
    settings::MeshSettings,
};

#[cfg(test)]
mod tests;
