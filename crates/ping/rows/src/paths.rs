//! The last pings of each target by path. Written by the prober. Empty if there is only one path.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use heartprobe_verdicts::path::{PathHistory, worst};
use probe_common::{index::TargetIndex, ports::MOST_PATHS};

use super::{marks::Marks, zeroed::Zeroed};

/// A history for each path of each target.
#[derive(Debug)]
pub struct Paths {
    per_target: usize,
    histories: Zeroed<AtomicU32>,
    /// The targets with a lost ping in any history.
    with_loss: Marks,
}

/// The path of a target that loses more than the others.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WorstPath {
    /// Its number.
    pub path: u32,
    /// The fraction of its pings that were lost.
    pub loss: f64,
}

impl Paths {
    /// Creates it for `targets` targets with `paths` paths each.
    pub fn new(targets: usize, paths: u8) -> Self {
        let paths = usize::from(paths).clamp(1, MOST_PATHS.into());
        let kept = if paths == 1 { 0 } else { targets * paths };
        Self { per_target: paths, histories: Zeroed::new(kept), with_loss: Marks::new(targets) }
    }

    /// Records that a ping by a path was answered. Only for the prober.
    #[inline]
    pub fn record_answer(&self, target: TargetIndex, path: u32) {
        self.record(target, path, false);
    }

    /// Records that a ping by a path was missed. Only for the prober.
    pub fn record_miss(&self, target: TargetIndex, path: u32) {
        self.record(target, path, true);
    }

    #[inline]
    fn record(&self, target: TargetIndex, path: u32, lost: bool) {
        if let Some(history) = self.of(target).get(path as usize) {
            let before = PathHistory::from_bits(history.load(Relaxed));
            let next = before.with(lost);
            history.store(next.to_bits(), Relaxed);
            if next.has_loss() != before.has_loss() {
                self.update_mark(target);
            }
        }
    }

    fn update_mark(&self, target: TargetIndex) {
        let mut histories = self.of(target).iter();
        let has_loss =
            histories.any(|history| PathHistory::from_bits(history.load(Relaxed)).has_loss());
        self.with_loss.set(target.get(), has_loss);
    }

    /// Returns the targets below `len` that have lost a ping on any path. No other target has a [worst](Self::worst) path.
    pub fn with_loss(&self, len: usize) -> Vec<TargetIndex> {
        self.with_loss.marked(len)
    }

    /// Forgets a target, because its number may be reused. Only for the prober.
    pub fn clear(&self, target: TargetIndex) {
        for history in self.of(target) {
            history.store(0, Relaxed);
        }
        self.update_mark(target);
    }

    /// Returns the path of a target that loses significantly more than the others, if there is one.
    pub fn worst(&self, target: TargetIndex) -> Option<WorstPath> {
        let mut histories = [PathHistory::default(); MOST_PATHS as usize];
        let of = self.of(target);
        for (to, history) in histories.iter_mut().zip(of) {
            *to = PathHistory::from_bits(history.load(Relaxed));
        }
        let (path, loss) = worst(&histories[..of.len()])?;
        let path = path as u32;
        Some(WorstPath { path, loss })
    }

    /// Returns whether one path of a target loses everything while another one works.
    pub fn has_dead_path(&self, target: TargetIndex) -> bool {
        [true, false].into_iter().all(|is_lost| {
            let mut histories = self.of(target).iter();
            histories.any(|bits| PathHistory::from_bits(bits.load(Relaxed)).has_streak(is_lost))
        })
    }

    /// Returns the fraction of lost pings on each path of a target; `None` for a path without pings.
    pub fn losses(&self, target: TargetIndex) -> impl Iterator<Item = Option<f64>> {
        let histories = self.of(target).iter();
        histories.map(|history| PathHistory::from_bits(history.load(Relaxed)).loss())
    }

    #[inline]
    fn of(&self, target: TargetIndex) -> &[AtomicU32] {
        let first = target.get() * self.per_target;
        self.histories.get(first..first + self.per_target).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_target_has_its_own_paths() {
        let paths = Paths::new(3, 4);
        for _ in 0..20 {
            for path in 0..4 {
                paths.record(TargetIndex(1), path, path == 2);
                paths.record(TargetIndex(2), path, false);
            }
        }
        let worst = WorstPath { path: 2, loss: 1.0 };
        let all = [0, 1, 2].map(|target| paths.worst(TargetIndex(target)));
        assert_eq!(all, [None, Some(worst), None]);
        paths.clear(TargetIndex(1));
        assert_eq!(paths.worst(TargetIndex(1)), None);
    }

    #[test]
    fn single_path_is_not_stored() {
        let paths = Paths::new(1_000, 1);
        paths.record_miss(TargetIndex(7), 0);
        assert!(paths.histories.is_empty());
        assert_eq!(paths.worst(TargetIndex(7)), None);
    }
}
