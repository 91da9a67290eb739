//! What is known of the path to each target beyond single pings: its usual round-trip time, and its MTU.

use std::sync::atomic::{AtomicU16, AtomicU64, Ordering::Relaxed};

use heartprobe_verdicts::baseline::RttBaseline;
use probe_common::index::TargetIndex;

use super::zeroed::Zeroed;

/// What the large pings of a target have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MtuStatus {
    /// They pass, or there are none.
    Fine,
    /// They fail, and the limit is being searched for.
    Suspect,
    /// This is the largest IP packet that passes.
    Limited(u16),
}

impl MtuStatus {
    /// Returns the largest IP packet that passes, if a limit was found.
    pub const fn limit(self) -> Option<u16> {
        match self {
            Self::Limited(size) => Some(size),
            Self::Fine | Self::Suspect => None,
        }
    }
}

/// The round-trip baselines and MTUs of all targets.
#[derive(Debug)]
pub struct PathQuality {
    baselines: Zeroed<AtomicU64>,
    mtus: Zeroed<AtomicU16>,
}

impl PathQuality {
    /// Creates it for `targets` targets.
    pub fn new(targets: usize) -> Self {
        Self {
            baselines: Zeroed::new(targets),
            mtus: Zeroed::new(targets),
        }
    }

    /// Returns what was learnt from a target's round-trip times.
    pub fn baseline(&self, target: TargetIndex) -> RttBaseline {
        RttBaseline::from_bits(self.baselines[target].load(Relaxed))
    }

    /// Updates a target's baseline, unless the target is removed meanwhile.
    pub fn learn(&self, target: TargetIndex, update: impl FnOnce(RttBaseline) -> RttBaseline) {
        let before = self.baseline(target);
        let _ = self.baselines[target].compare_exchange(
            before.to_bits(),
            update(before).to_bits(),
            Relaxed,
            Relaxed,
        );
    }

    /// Returns what a target's large pings have shown.
    pub fn mtu(&self, target: TargetIndex) -> MtuStatus {
        match self.mtus[target].load(Relaxed) {
            0 => MtuStatus::Fine,
            1 => MtuStatus::Suspect,
            size => MtuStatus::Limited(size),
        }
    }

    /// Stores what a target's large pings have shown.
    pub fn set_mtu(&self, target: TargetIndex, status: MtuStatus) {
        let word = match status {
            MtuStatus::Fine => 0,
            MtuStatus::Suspect => 1,
            MtuStatus::Limited(size) => size,
        };
        self.mtus[target].store(word, Relaxed);
    }

    /// Forgets a target, because its number may be reused.
    pub fn clear(&self, target: TargetIndex) {
        self.baselines[target].store(0, Relaxed);
        self.set_mtu(target, MtuStatus::Fine);
    }
}
