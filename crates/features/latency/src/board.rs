//! What readers need of the history of delay and loss. The monitor's recorder writes it.

use std::{
    ops::Range,
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use arc_swap::ArcSwap;
use heartprobe_fleet::{Class, Fleet, Target, TargetId};
use heartprobe_storage::damage::Damage;
use probe_common::siphash::identity;

use crate::{DamagedFiles, FINE_SPAN, FINE_TIER, Summary, Tier, outline::Outline};

/// Logs each of these files once, and says what an answer may lack; `None` if there are none.
pub fn note_damage(files: DamagedFiles) -> Option<String> {
    let found = |file| Damage::logged(file, "steps of delay and loss");
    Damage::describe(&files.into_iter().map(found).collect::<Vec<_>>())
}

/// The history, if it is recorded.
#[derive(Debug, Default)]
pub struct LatencyBoard {
    /// Its folder.
    pub folder: OnceLock<PathBuf>,
    /// The last minute of groups and zones, for the metrics.
    pub last_minute: ArcSwap<Vec<(Series, Summary)>>,
    /// Whether the fleet is small enough for a series for each host.
    pub has_room: AtomicBool,
    /// The sites and groups as of the last sample.
    pub outline: ArcSwap<Outline>,
    /// Whether [`FINE_TIER`] is recorded.
    pub has_fine_steps: AtomicBool,
}

impl LatencyBoard {
    /// Returns the finest recorded tier that covers `times` in at most `points` steps.
    pub fn tier_for(&self, times: &Range<u64>, now: u64, points: u64) -> Tier {
        if self.has_fine_steps.load(Relaxed) && now.saturating_sub(times.start) <= FINE_SPAN {
            return FINE_TIER;
        }
        Tier::fitting([times.start, times.end], now, points)
    }

    /// Returns whether the delay and loss of a group or zone now include HTTP or TLS targets.
    pub fn has_requests(&self, series: &Series) -> bool {
        self.outline.load().with_requests.contains(series)
    }

    /// Returns whether each target of a class has a series.
    pub fn records_hosts(&self, class: &Class) -> bool {
        class.history.unwrap_or_else(|| self.has_room.load(Relaxed))
    }
}

/// The name of a series, written like the scope of an incident. Its hash is stored on disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Series(Arc<str>);

impl Series {
    /// Returns the series of a host.
    pub fn host(id: &TargetId) -> Self {
        Self(format!("target={}/{}", id.group, id.target).into())
    }

    /// Returns the series of a group.
    pub fn group(name: &str) -> Self {
        Self(format!("group={name}").into())
    }

    /// Returns the series of a target's zones, from coarse to fine: `site=fra`, `site=fra,rack=r7`. Levels for which the target
    /// has no label are left out.
    pub fn zones(fleet: &Fleet, target: &Target, topology: &[String]) -> Vec<Self> {
        let labels = fleet.zone_of(target, topology);
        (1..=labels.len()).map(|depth| Self::zone(&labels[..depth])).collect()
    }

    /// Returns the series of the zone with these labels, from coarse to fine.
    pub fn zone(labels: &[(&str, &str)]) -> Self {
        let labels = labels.iter().map(|(name, value)| format!("{name}={value}"));
        Self(labels.collect::<Vec<_>>().join(",").into())
    }

    /// Returns its name.
    pub fn name(&self) -> &str {
        &self.0
    }

    /// Returns its key in the files.
    pub fn key(&self) -> u64 {
        identity(&self.0).max(1)
    }
}
