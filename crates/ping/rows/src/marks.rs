//! One bit for each target, so that readers find the few unusual targets of a large fleet without reading all of them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use probe_common::index::TargetIndex;

use super::zeroed::Zeroed;

/// A set of indexes that threads share. Each bit has one writer at a time.
#[derive(Debug)]
pub struct Marks(Zeroed<AtomicU64>);

impl Marks {
    /// Creates an empty set for indexes below `len`.
    pub fn new(len: usize) -> Self {
        Self(Zeroed::new(len.div_ceil(64)))
    }

    /// Marks an index, or removes its mark.
    #[inline]
    pub fn set(&self, index: usize, is_marked: bool) {
        let word = &self.0[index / 64];
        let bit = 1 << (index % 64);
        if (word.load(Relaxed) & bit != 0) == is_marked {
            return;
        }
        if is_marked {
            word.fetch_or(bit, Relaxed);
        } else {
            word.fetch_and(!bit, Relaxed);
        }
    }

    /// Returns the marked targets below `len`, in ascending order.
    pub fn marked(&self, len: usize) -> Vec<TargetIndex> {
        self.find(len, 0)
    }

    /// Returns the targets below `len` without a mark, in ascending order.
    pub fn unmarked(&self, len: usize) -> Vec<TargetIndex> {
        self.find(len, u64::MAX)
    }

    fn find(&self, len: usize, inverted: u64) -> Vec<TargetIndex> {
        let words = self.0.iter().take(len.div_ceil(64));
        let count = words.map(|word| (word.load(Relaxed) ^ inverted).count_ones() as usize);
        let mut found = Vec::with_capacity(count.sum());
        for (first, word) in (0..len as u32).step_by(64).zip(self.0.iter()) {
            let mut bits = word.load(Relaxed) ^ inverted;
            while bits != 0 {
                found.push(TargetIndex(first + bits.trailing_zeros()));
                bits &= bits - 1;
            }
        }
        found.truncate(found.partition_point(|target| target.get() < len));
        found
    }
}

/// Returns the targets that are in any of these lists, each once and in ascending order.
pub fn union(lists: &[&[TargetIndex]]) -> Vec<TargetIndex> {
    let mut all = lists.concat();
    // The stable sort merges sorted runs in linear time.
    all.sort();
    all.dedup();
    all
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn marks_are_those_set_last(changes: Vec<(u8, bool)>, len in 0..=256_usize) {
            let marks = Marks::new(256);
            let mut expected = [false; 256];
            for (index, is_marked) in changes {
                marks.set(index.into(), is_marked);
                expected[usize::from(index)] = is_marked;
            }
            let all = (0..len as u32).map(TargetIndex);
            let (marked, unmarked): (Vec<_>, Vec<_>) = all.clone().partition(|target| expected[target.get()]);
            prop_assert_eq!(union(&[&unmarked, &marked, &marked]), all.collect::<Vec<_>>());
            prop_assert_eq!((marks.marked(len), marks.unmarked(len)), (marked, unmarked));
        }
    }
}
