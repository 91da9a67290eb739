//! What the configuration says about the mesh.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_fleet::{Fleet, Probe, Target, matchers::LabelMatchers};

/// The key `mesh`.
#[derive(Clone, Debug, PartialEq)]
pub struct MeshSettings {
    /// How many peers each agent gets.
    pub peers: u32,
    /// The time between two pings of a peer.
    pub interval: Duration,
    /// The hosts that take part; `None`: all that have a reflector.
    pub selector: Option<LabelMatchers>,
    /// The fraction of lost pings above which a path has an incident.
    pub loss_threshold: f32,
    /// The monitor's UDP port; 0: any.
    pub port: u16,
}

impl MeshSettings {
    /// The valid numbers of peers.
    pub const PEERS: RangeInclusive<u32> = 4..=32;

    /// Returns whether a target takes part.
    pub fn includes(&self, fleet: &Fleet, target: &Target) -> bool {
        let class = fleet.class_of(target);
        let selector = self.selector.as_ref();
        class.pinged
            && class.probe == Probe::Heartprobe
            && selector.is_none_or(|selector| selector.matches_target(fleet, target))
    }

    /// Returns how many rounds it takes for this time to pass.
    pub(crate) fn rounds(&self, time: Duration) -> u32 {
        (time.as_nanos() as u64).div_ceil(self.interval.as_nanos() as u64) as u32
    }
}

impl Default for MeshSettings {
    fn default() -> Self {
        Self {
            peers: 10,
            interval: Duration::from_secs(1),
            selector: None,
            loss_threshold: 0.005,
            port: 0,
        }
    }
}
