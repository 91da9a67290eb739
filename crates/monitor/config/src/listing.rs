//! The targets that a file lists, before it is known how they are probed.

use std::{ops::RangeInclusive, path::PathBuf, sync::Arc, time::Duration};

use heartprobe_fleet::LabelSet;
use heartprobe_yaml::problem::Place;

/// The maximum size of a list. It allows 512 bytes for each of the maximum number of targets.
pub(super) const MOST_BYTES: u64 = 512 << 20;

/// The range of `refresh_interval`.
pub(super) const REFRESHES: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(24);

/// What one file lists.
#[derive(Debug, PartialEq, Eq)]
pub struct Listing {
    /// The file.
    pub file: PathBuf,
    pub(super) sets: Vec<ListedSet>,
    /// Its invalid entries.
    pub skipped: Skipped,
}

/// The targets and labels of a list that are left out because they are invalid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Skipped {
    /// How many there are.
    pub count: usize,
    /// The place of each of the first hundred, and what is wrong with it.
    pub reasons: Vec<String>,
}

impl Skipped {
    /// Logs a warning for each reason.
    pub fn log(&self) {
        for reason in &self.reasons {
            tracing::warn!("skipped an entry of a list: {reason}");
        }
    }
}

impl Listing {
    /// Returns how many targets it lists, with a network as one.
    pub fn count(&self) -> usize {
        self.sets.iter().map(|set| set.targets.len()).sum()
    }
}

/// Targets that have the same labels.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ListedSet {
    pub(super) labels: LabelSet,
    pub(super) targets: Vec<ListedTarget>,
}

/// A target, or a network of them.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ListedTarget {
    /// An address, a name or a network, with or without a port.
    pub(super) text: Box<str>,
    pub(super) place: Place,
    /// A name of its own.
    pub(super) name: Option<Box<str>>,
    /// A `Host` of its own.
    pub(super) virtual_host: Option<Arc<str>>,
}
