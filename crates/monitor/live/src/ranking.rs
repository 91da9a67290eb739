//! Orders the lists that a monitor shows.
//!
//! Each call of the standard library's `sort_by_key` compiles its own copy of the sorting algorithm. All callers of this module
//! share one.

/// Sorts `items` by ascending rank. Items of equal rank keep their order.
pub fn sort_by_rank<T>(items: &mut [T], rank: impl Fn(&T) -> i128) {
    let ranks = items.iter().map(rank).zip(0..).collect();
    sort(ranks, &mut |one, other| items.swap(one, other));
}

/// Finds the first items of a long list, without storing or sorting the others.
#[derive(Debug)]
pub struct FirstByRank {
    count: usize,
    /// Ranks and indexes.
    kept: Vec<(i128, u32)>,
    /// At least `count` items come before one with this rank.
    cutoff: i128,
}

impl FirstByRank {
    /// Creates it for the `count` items with the lowest ranks.
    pub const fn new(count: usize) -> Self {
        Self { count, kept: Vec::new(), cutoff: i128::MAX }
    }

    /// Returns whether a further item of this rank can be among the first.
    #[inline]
    pub const fn admits(&self, rank: i128) -> bool {
        rank < self.cutoff
    }

    /// Adds an item. Indexes must ascend, because they decide between equal ranks.
    pub fn push(&mut self, rank: i128, index: u32) {
        self.kept.push((rank, index));
        if self.kept.len() > 4 * self.count {
            let (_, next, _) = self.kept.select_nth_unstable(self.count);
            self.cutoff = next.0;
            self.kept.truncate(self.count);
        }
    }

    /// Returns the indexes of the first items, in their order.
    pub fn into_indexes(mut self) -> Vec<u32> {
        self.kept.sort_unstable();
        self.kept.iter().take(self.count).map(|&(_, index)| index).collect()
    }
}

/// Sorts the pairs of rank and position, and moves the items accordingly.
fn sort(mut ranks: Vec<(i128, usize)>, swap: &mut dyn FnMut(usize, usize)) {
    ranks.sort_unstable();
    for start in 0..ranks.len() {
        // Follows one cycle of the permutation. A finished position points to itself.
        let mut position = start;
        loop {
            let source = std::mem::replace(&mut ranks[position].1, position);
            if source == start {
                break;
            }
            swap(position, source);
            position = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn first_items_are_those_of_a_stable_sort(
            ranks in proptest::collection::vec(-9..9_i128, 0..200),
            count in 1..12_usize,
        ) {
            let mut first = FirstByRank::new(count);
            for (index, &rank) in (0..).zip(&ranks) {
                if first.admits(rank) {
                    first.push(rank, index);
                }
            }
            let mut expected: Vec<_> = (0..ranks.len() as u32).collect();
            expected.sort_by_key(|&index| ranks[index as usize]);
            expected.truncate(count);
            prop_assert_eq!(first.into_indexes(), expected);
        }

        #[test]
        fn order_is_that_of_a_stable_sort(mut items: Vec<(i8, u8)>) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0 / 16);
            sort_by_rank(&mut items, |item| (item.0 / 16).into());
            prop_assert_eq!(items, expected);
        }
    }
}
