//! Stores each distinct value once.

use std::{
    borrow::Borrow,
    hash::{BuildHasher as _, Hash},
};

use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// Numbers values in the order in which they first occur.
#[derive(Debug, Default)]
pub(super) struct Interner<T> {
    values: Vec<T>,
    numbers: HashTable<u32>,
    hasher: RandomState,
}

impl<T: Hash> Interner<T> {
    pub fn get(&self, number: u32) -> &T {
        &self.values[number as usize]
    }

    pub fn find<Q: Hash + Eq + ?Sized>(&self, value: &Q) -> Option<u32>
    where
        T: Borrow<Q>,
    {
        let is_same = |&number: &u32| self.get(number).borrow() == value;
        self.numbers.find(self.hasher.hash_one(value), is_same).copied()
    }

    /// Returns the number of a value, which is added if it is new.
    pub fn number<Q: Hash + Eq + ToOwned<Owned = T> + ?Sized>(&mut self, value: &Q) -> u32
    where
        T: Borrow<Q>,
    {
        self.find(value).unwrap_or_else(|| {
            let number = self.values.len() as u32;
            self.values.push(value.to_owned());
            let hash = |&number: &u32| self.hasher.hash_one(&self.values[number as usize]);
            self.numbers.insert_unique(hash(&number), number, hash);
            number
        })
    }
}
