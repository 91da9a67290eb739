//! A set of targets that is small both for one target and for a million: each of thousands of maintenance windows has one.

/// Numbers of targets, as a bitmap without its empty words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TargetSet {
    /// The position of each word that has a bit, and its bits, in ascending order.
    words: Vec<(u32, u32)>,
}

impl TargetSet {
    /// Returns how many targets it has.
    pub fn len(&self) -> u64 {
        let counts = self.words.iter().map(|(_, bits)| bits.count_ones());
        counts.map(u64::from).sum()
    }

    /// Returns whether it has no target.
    pub fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// Returns its targets in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u32> {
        self.words.iter().flat_map(|&(position, bits)| {
            let set = (0..u32::BITS).filter(move |bit| bits >> bit & 1 == 1);
            set.map(move |bit| position * u32::BITS + bit)
        })
    }

    /// Returns the targets that are in both sets. The cost depends on the smaller set.
    pub fn intersection(&self, other: &Self) -> Self {
        if self.words.len() > other.words.len() {
            return other.intersection(self);
        }
        self.masked(|position| other.word(position))
    }

    /// Returns the targets that `other` lacks.
    pub fn difference(&self, other: &Self) -> Self {
        self.masked(|position| !other.word(position))
    }

    /// Adds the targets of `other`.
    pub fn merge(&mut self, other: &Self) {
        if !other.is_empty() {
            self.words.extend(&other.words);
            self.normalize();
        }
    }

    fn word(&self, position: u32) -> u32 {
        let found = self.words.binary_search_by_key(&position, |word| word.0);
        found.map_or(0, |at| self.words[at].1)
    }

    fn masked(&self, mask: impl Fn(u32) -> u32) -> Self {
        let words = self.words.iter().map(|&(at, bits)| (at, bits & mask(at)));
        Self { words: words.filter(|&(_, bits)| bits != 0).collect() }
    }

    /// Sorts the words, and joins those at the same position.
    fn normalize(&mut self) {
        // The stable sort merges two sorted runs in linear time.
        self.words.sort_by_key(|word| word.0);
        self.words.dedup_by(|next, kept| {
            let is_same = next.0 == kept.0;
            if is_same {
                kept.1 |= next.1;
            }
            is_same
        });
    }
}

impl FromIterator<u32> for TargetSet {
    fn from_iter<I: IntoIterator<Item = u32>>(targets: I) -> Self {
        let mut set = Self::default();
        for target in targets {
            let position = target / u32::BITS;
            let bit = 1 << (target % u32::BITS);
            match set.words.last_mut() {
                Some((last, bits)) if *last == position => *bits |= bit,
                _ => set.words.push((position, bit)),
            }
        }
        set.normalize();
        set
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn agrees_with_an_ordered_set(one in vec(0..300u32, 0..200), other in vec(0..300u32, 0..20)) {
            let [mut left, right] = [&one, &other].map(|list| list.iter().copied().collect::<TargetSet>());
            let [one, other] = [one, other].map(BTreeSet::from_iter);
            prop_assert_eq!(left.len(), one.len() as u64);
            prop_assert!(left.intersection(&right).iter().eq(&one & &other));
            prop_assert!(left.difference(&right).iter().eq(&one - &other));
            prop_assert_eq!(right.difference(&left).is_empty(), other.is_subset(&one));
            left.merge(&right);
            prop_assert!(left.iter().eq(&one | &other));
        }
    }
}
