//! Keeps what is known of lossy, slow and limited paths over a restart. Otherwise they would look recovered until it is learnt again.

use std::time::Duration;

use heartprobe_fleet::Fleet;
use heartprobe_live::{readings::TargetReading, snapshot::Live};
use heartprobe_rows::path_quality::MtuStatus;
use heartprobe_verdicts::{baseline::RttBaseline, loss::LossHistory};
use serde::{Deserialize, Serialize};

/// Older knowledge is not restored.
const MAX_AGE: Duration = Duration::from_hours(1);

/// A restart that takes no longer than this keeps all lost pings.
const RESTART_TIME: Duration = Duration::from_secs(30);

/// The paths with a gray failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedPaths {
    /// When they were read, ms since the Unix epoch.
    time: u64,
    paths: Vec<SavedPath>,
    /// Whether a loss incident is open, which must not recover only because its pings are old.
    #[serde(skip)]
    pub is_loss_reported: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SavedPath {
    /// The key of its target.
    key: u64,
    loss: u64,
    baseline: u64,
    mtu_limit: Option<u16>,
}

impl SavedPaths {
    /// Returns the paths of these targets of a fleet at `time`, and those of `self` that still wait for their target.
    pub fn with<'a>(
        &self,
        fleet: &Fleet,
        readings: impl Iterator<Item = TargetReading<'a>>,
        time: u64,
    ) -> Self {
        let paths = readings.map(|reading| SavedPath {
            key: fleet.key_of(reading.target),
            loss: reading.loss().0,
            baseline: reading.baseline().to_bits(),
            mtu_limit: reading.mtu().limit(),
        });
        Self {
            time,
            is_loss_reported: self.is_loss_reported,
            paths: paths.chain(self.paths.iter().copied()).collect(),
        }
    }

    pub const fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Gives the targets of a fleet their paths at `time`. Keeps the others as long as an unread list may have them.
    pub fn restore(&mut self, live: &Live, fleet: &Fleet, time: u64) {
        let age = Duration::from_millis(time.abs_diff(self.time));
        let is_fresh = age < MAX_AGE;
        let may_come = fleet.groups.is_empty() || !fleet.unread.is_empty();
        self.paths.retain(|path| {
            let Some(target) = fleet.find_key(path.key).filter(|_| is_fresh) else {
                return is_fresh && may_come;
            };
            // Loss that ended while the monitor was off must not page at its start.
            let gap = fleet
                .target(target)
                .filter(|_| !self.is_loss_reported)
                .map_or(0, |own| {
                    age.saturating_sub(RESTART_TIME)
                        .div_duration_f64(fleet.class_of(own).interval) as u32
                });
            let observed = &live.observed;
            observed
                .target_states
                .restore_loss(target, LossHistory(path.loss).aged(gap));
            observed
                .quality
                .learn(target, |_| RttBaseline::from_bits(path.baseline));
            observed.quality.set_mtu(
                target,
                path.mtu_limit.map_or(MtuStatus::Fine, MtuStatus::Limited),
            );
            false
        });
    }
}
