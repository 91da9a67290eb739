//! Why a missed ping does not count against its host, and how often that has happened.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use probe_common::index::InterfaceIndex;

/// Why this machine may have lost a ping or its pong.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// The interface with this name was down.
    Link(Arc<str>),
    /// The interface with this name is up, but may not have carried packets yet.
    Settling(Arc<str>),
    /// The interface with this index dropped frames.
    Frames(InterfaceIndex),
    /// The buffer of a socket was full.
    Socket,
    /// The monitor was paused.
    Pause,
}

/// Numbers of pings, by the interface that they left by and by their excuse.
pub type ExcuseCounts = BTreeMap<(InterfaceIndex, Excuse), u64>;

/// The scheduled pings that all probers have excused.
#[derive(Debug, Default)]
pub struct ExcusedPings(Mutex<ExcuseCounts>);

impl ExcusedPings {
    /// Adds the counts of a prober.
    pub fn add(&self, counts: ExcuseCounts) {
        for (key, count) in counts {
            let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            *all.entry(key).or_default() += count;
        }
    }

    /// Returns the counts since the last call.
    pub fn take(&self) -> ExcuseCounts {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
