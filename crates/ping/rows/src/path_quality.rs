//! What is known of the path to each target beyond single pings: its usual round-trip time, and its MTU.

use std::sync::atomic::{AtomicU16, AtomicU64, Ordering::Relaxed};

use heartprobe_verdicts::baseline::{RttBaseline, Slowness};
use probe_common::index::TargetIndex;

use super::{
    marks::{Marks, union},
    zeroed::Zeroed,
};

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
    /// The targets that are slower than usual, and those whose large pings fail.
    slow: Marks,
    limited: Marks,
}

impl PathQuality {
    /// Creates it for `targets` targets.
    pub fn new(targets: usize) -> Self {
        Self {
            baselines: Zeroed::new(targets),
            mtus: Zeroed::new(targets),
            slow: Marks::new(targets),
            limited: Marks::new(targets),
        }
    }

    /// Returns the targets below `len` that are slower than usual, or whose large pings fail.
    pub fn degraded(&self, len: usize) -> Vec<TargetIndex> {
        union(&[&self.slow.marked(len), &self.limited.marked(len)])
    }

    /// Returns what was learnt from a target's round-trip times.
    #[inline]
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
        self.slow.set(target.get(), self.baseline(target).slowness() != Slowness::Usual);
    }

    /// Returns what a target's large pings have shown.
    #[inline]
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
        self.limited.set(target.get(), status != MtuStatus::Fine);
    }

    /// Forgets a target, because its number may be reused.
    pub fn clear(&self, target: TargetIndex) {
        self.baselines[target].store(0, Relaxed);
        self.slow.set(target.get(), false);
        self.set_mtu(target, MtuStatus::Fine);
    }
}
