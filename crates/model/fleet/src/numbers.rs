//! A compact index from hashes to the numbers of targets or services.

use std::hash::{BuildHasher as _, Hash};

use foldhash::quality::FixedState;

/// A sorted multimap from 32-bit keys to numbers. For a million targets, a hash map would take several times the memory and time.
#[derive(Debug)]
pub(super) struct Numbers(Vec<u64>);

impl Numbers {
    /// Creates it from pairs of key and number.
    pub(super) fn new(pairs: impl Iterator<Item = (u32, u32)>) -> Self {
        let pairs = pairs.map(|(key, number)| u64::from(key) << 32 | u64::from(number));
        let mut pairs: Vec<u64> = pairs.collect();
        pairs.shrink_to_fit();
        pairs.sort_unstable();
        Self(pairs)
    }

    /// Returns a copy without the `removed` pairs, which it must have, and with the `added` ones.
    pub(super) fn patched(&self, removed: &Self, added: &Self) -> Self {
        let mut pairs = Vec::with_capacity(self.0.len() + added.0.len() - removed.0.len());
        let [mut removed, mut added] = [removed, added].map(|some| some.0.iter().peekable());
        for pair in &self.0 {
            while let Some(&new) = added.next_if(|&new| new < pair) {
                pairs.push(new);
            }
            if removed.next_if_eq(&pair).is_none() {
                pairs.push(*pair);
            }
        }
        pairs.extend(added);
        Self(pairs)
    }

    /// Returns the numbers that share their key with a lower number, in order.
    pub(super) fn repeated(&self) -> Vec<u32> {
        let pairs = self.0.windows(2).filter(|pairs| pairs[0] >> 32 == pairs[1] >> 32);
        let mut numbers: Vec<_> = pairs.map(|pairs| pairs[1] as u32).collect();
        numbers.sort_unstable();
        numbers
    }

    /// Returns the numbers with this key, in order.
    pub(super) fn get(&self, key: u32) -> impl Iterator<Item = u32> {
        let key = u64::from(key);
        let first = self.0.partition_point(|&pair| pair >> 32 < key);
        let pairs = self.0[first..].iter();
        pairs.take_while(move |&&pair| pair >> 32 == key).map(|&pair| pair as u32)
    }
}

/// Returns a key for a value of any type.
pub(super) fn hash(of: &impl Hash) -> u32 {
    (FixedState::default().hash_one(of) >> 32) as u32
}
