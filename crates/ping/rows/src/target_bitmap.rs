//! A set of targets that is cheap enough to consult for every ping.

use probe_common::index::TargetIndex;

/// One bit for each target, up to the highest one that was inserted.
#[derive(Debug, Default)]
pub struct TargetBitmap(Vec<u64>);

impl TargetBitmap {
    /// Adds a target.
    #[inline]
    pub fn insert(&mut self, target: TargetIndex) {
        let (word, bit) = position(target);
        self.0.resize(self.0.len().max(word + 1), 0);
        self.0[word] |= bit;
    }

    /// Removes a target, if it is in the set.
    #[inline]
    pub fn remove(&mut self, target: TargetIndex) {
        let (word, bit) = position(target);
        if let Some(bits) = self.0.get_mut(word) {
            *bits &= !bit;
        }
    }

    /// Returns whether a target is in the set.
    #[inline]
    pub fn contains(&self, target: TargetIndex) -> bool {
        let (word, bit) = position(target);
        self.0.get(word).is_some_and(|bits| bits & bit != 0)
    }
}

#[inline]
fn position(target: TargetIndex) -> (usize, u64) {
    (target.get() / 64, 1 << (target.0 % 64))
}
