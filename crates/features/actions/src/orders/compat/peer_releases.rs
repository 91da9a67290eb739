//! Which release each monitor of the cluster runs.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use heartprobe_incidents::Release;

/// A bit for each monitor that is known to run 0.3.0 or later.
#[derive(Debug, Default)]
pub(crate) struct PeerReleases(AtomicU64);

impl PeerReleases {
    /// Returns the oldest release that a monitor may run.
    pub(crate) fn of(&self, monitor: usize) -> Release {
        match self.0.load(Relaxed) >> monitor & 1 {
            0 => Release::V0_2,
            _ => Release::V0_3,
        }
    }

    pub(crate) fn set(&self, monitor: usize, release: Release) {
        match release {
            Release::V0_2 => self.0.fetch_and(!(1 << monitor), Relaxed),
            Release::V0_3 => self.0.fetch_or(1 << monitor, Relaxed),
        };
    }
}
