//! Keeps what is known of lossy, slow and limited paths over a restart. Otherwise they would look recovered until it is learnt again.

use std::time::Duration;

use heartprobe_fleet::Fleet;
use heartprobe_live::{readings::TargetReading, snapshot::Live};
use heartprobe_rows::path_quality::MtuStatus;
use heartprobe_verdicts::{baseline::RttBaseline, loss::LossHistory};
use serde::{Deserialize, Serialize};

use super::delays::{Delays, Rise};

/// A larger fleet saves only the baselines of hosts with a rise, so that the monitor stops quickly.
const MAX_BASELINES: usize = 50_000;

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
    /// When round-trip times were last sampled.
    #[serde(default)]
    sampled: u64,
    /// The keys and baselines of all targets. Only a stopping monitor writes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    baselines: Vec<(u64, u64)>,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rise: Option<Rise>,
}

impl SavedPaths {
    /// Returns the paths of these targets of a fleet at `time`, and those of `self` that still wait for their target.
    pub fn with<'a>(
        &self,
        fleet: &Fleet,
        readings: impl Iterator<Item = (TargetReading<'a>, LossHistory)>,
        delays: &Delays,
        time: u64,
    ) -> Self {
        let paths = readings.map(|(reading, loss)| SavedPath {
            key: fleet.key_of(reading.target),
            loss: loss.0,
            baseline: reading.baseline().to_bits(),
            mtu_limit: reading.mtu().limit(),
            rise: delays.rises.get(&reading.index).copied(),
        });
        Self {
            time,
            is_loss_reported: self.is_loss_reported,
            paths: paths.chain(self.paths.iter().copied()).collect(),
            sampled: delays.last_sample,
            baselines: Vec::new(),
        }
    }

    /// Adds the baselines of the healthy targets at `time`.
    pub fn with_baselines(mut self, live: &Live, delays: &Delays, time: u64) -> Self {
        let fleet = live.fleet.load_full();
        if fleet.len() <= MAX_BASELINES {
            let learnt = fleet.iter().filter_map(|(host, target)| {
                let baseline = live.observed.quality.baseline(host);
                baseline.usual().map(|_| (fleet.key_of(target), baseline.to_bits()))
            });
            self.baselines = learnt.collect();
            self.time = time;
            self.sampled = delays.last_sample;
        }
        self
    }

    pub const fn is_empty(&self) -> bool {
        self.paths.is_empty() && self.baselines.is_empty()
    }

    /// Gives the targets of a fleet their paths at `time`. Keeps the others as long as an unread list may have them.
    pub fn restore(&mut self, live: &Live, fleet: &Fleet, delays: &mut Delays, time: u64) {
        let age = Duration::from_millis(time.abs_diff(self.time));
        let is_fresh = age < MAX_AGE;
        let may_come = fleet.groups.is_empty() || !fleet.unread.is_empty();
        delays.last_run = self.sampled;
        self.baselines.retain(|&(key, bits)| {
            let Some(target) = fleet.find_key(key).filter(|_| is_fresh) else {
                return is_fresh && may_come;
            };
            live.observed.quality.learn(target, |_| RttBaseline::from_bits(bits));
            false
        });
        self.paths.retain(|path| {
            let Some(target) = fleet.find_key(path.key).filter(|_| is_fresh) else {
                return is_fresh && may_come;
            };
            // Loss that ended while the monitor was off must not page at its start.
            let gap = fleet.target(target).filter(|_| !self.is_loss_reported).map_or(0, |target| {
                age.saturating_sub(RESTART_TIME).div_duration_f64(fleet.class_of(target).interval)
                    as u32
            });
            delays.rises.extend(path.rise.map(|rise| (target, rise)));
            let observed = &live.observed;
            observed.target_states.restore_loss(target, LossHistory(path.loss).aged(gap));
            observed.quality.learn(target, |_| RttBaseline::from_bits(path.baseline));
            observed
                .quality
                .set_mtu(target, path.mtu_limit.map_or(MtuStatus::Fine, MtuStatus::Limited));
            false
        });
    }
}
