//! A host's side of the mesh, [`agent::MeshAgent`], and the [messages](wire) that it exchanges with monitors. It does no I/O and
//! has no clock.
//!
//! Time is counted in rounds: an agent pings each of its peers once in a round.

#![forbid(unsafe_code)]

pub mod agent;
pub mod wire;

use std::{ops::RangeInclusive, time::Duration};

/// The rounds between two reports of an agent.
pub const PERIOD: u32 = 10;

/// An assignment expires after this many reports.
pub const LEASE: u32 = 24;

/// The agent asks for a new assignment after this many reports. An assignment costs the monitor as much as five reports. The value
/// exceeds half a turn of the peers, so each turn has only one renewal.
pub const RENEWAL: u32 = 16;

/// The valid times between two pings of a peer.
pub const INTERVALS: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(10);

/// No agent sends more pings a second, whatever it is told.
pub const MOST_PINGS: u32 = 64;
