//! The mesh: hosts ping each other, and the monitor names the broken path. `docs/mesh.md` describes it.
//!
//! [`agent::MeshAgent`] is a host's side, and [`Mesh`] the monitor's. They exchange the messages of [`wire`]. The crate does no I/O and
//! has no clock. The monitor's side counts time in rounds: an agent pings each of its peers once in a round.

#![forbid(unsafe_code)]

pub mod agent;
mod cells;
mod direction;
mod evidence;
mod hosts;
mod judge;
mod links;
pub mod matrix;
mod monitor;
mod peers;
mod search;
mod settings;
mod suspect;
pub mod wire;
mod zones;

use heartprobe_core::mix;

pub use self::{
    hosts::{AgentCounts, Liveness},
    judge::WatchedPath,
    monitor::{Mesh, Reach, Received, Tick},
    settings::MeshSettings,
};

/// The rounds between two reports of an agent.
pub const PERIOD: u32 = 10;

/// An assignment expires after so many reports.
const LEASE: u32 = 24;

/// The agent asks for a new one after so many. An assignment costs the monitor as much as five reports, and with more than half a
/// turn there is only one renewal in each.
pub const RENEWAL: u32 = 16;

#[cfg(test)]
mod tests;
