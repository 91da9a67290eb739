//! Divides the targets among several probers.
//!
//! Each prober has a part of the rows, and its own schedule, pings in flight, engines and ports, so
//! these need no locks. The first prober hears all beats, so it also has all targets with services.

use heartprobe_fleet::Fleet;
use heartprobe_rows::target_bitmap::TargetBitmap;
use probe_common::index::TargetIndex;

/// Targets with consecutive numbers have the same prober: their rows and states share cache lines.
const BLOCK: u32 = 64;

/// One prober's shard of a fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProberShare {
    /// The prober's number.
    pub prober: u8,
    /// How many probers there are.
    pub of: u8,
}

impl ProberShare {
    /// Returns whether a target belongs to it; `beats` tells whether the target has services. The first prober hears all beats.
    pub(super) fn has(self, target: TargetIndex, beats: bool) -> bool {
        let owner = if beats { 0 } else { target.0 / BLOCK % u32::from(self.of) };
        owner == u32::from(self.prober)
    }
}

/// The targets with services.
#[derive(Debug, Default)]
pub(super) struct BeatTargets(TargetBitmap);

impl BeatTargets {
    /// Finds the targets with services in a fleet. The set stays empty if there is only one prober.
    pub(super) fn of(fleet: &Fleet, share: ProberShare) -> Self {
        if share.of == 1 {
            return Self::default();
        }
        let mut targets = TargetBitmap::default();
        for (_, service) in fleet.services() {
            targets.insert(service.target);
        }
        Self(targets)
    }

    pub(super) fn has(&self, target: TargetIndex) -> bool {
        self.0.contains(target)
    }
}

#[cfg(test)]
mod tests {
    use probe_common::ports::MOST_PROBERS;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_target_has_one_prober(target: u32, beats: bool, of in 1..=MOST_PROBERS) {
            let shares = (0..of).map(|prober| ProberShare { prober, of });
            let owners: Vec<_> = shares.filter(|share| share.has(TargetIndex(target), beats)).collect();
            prop_assert_eq!(owners.len(), 1);
            prop_assert!(!beats || owners[0].prober == 0);
        }
    }
}
