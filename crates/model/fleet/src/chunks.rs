//! A vector whose copies share memory, so that the next fleet costs only what has changed.
//!
//! Fleets share the chunks of targets that are equal, so `Fleet::changes_since` can compare any two
//! of them quickly. That needs no log of changes, and a reader may skip versions. Next hops,
//! failure domains, latency zones, the roster and the name index patch themselves, and rebuild if
//! the answer is `None`.

use std::{
    array, fmt,
    ops::{Index, IndexMut},
    sync::Arc,
};

/// Discovery changes scattered targets, so larger chunks would soon all be copied.
const CHUNK: usize = 64;

/// A vector of copy-on-write chunks. The last chunk is padded with default values.
#[derive(Clone, Default)]
pub struct ChunkedVec<T> {
    chunks: Vec<Arc<[T; CHUNK]>>,
    len: usize,
}

impl<T> ChunkedVec<T> {
    /// Returns the number of items.
    #[inline]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no items.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns an item, or `None` beyond the end.
    #[inline]
    pub fn get(&self, at: usize) -> Option<&T> {
        if at < self.len { Some(&self.chunks[at / CHUNK][at % CHUNK]) } else { None }
    }

    /// Returns all items in order.
    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &T> + Clone {
        (0..self.len).map(|at| &self.chunks[at / CHUNK][at % CHUNK])
    }

    /// Returns the positions at which two vectors may differ, in ascending order.
    pub(crate) fn unshared(&self, other: &Self) -> impl Iterator<Item = usize> {
        let len = self.len.max(other.len);
        let address = |of: &Self, chunk: usize| of.chunks.get(chunk).map(Arc::as_ptr);
        (0..len.div_ceil(CHUNK))
            .filter(move |&chunk| address(self, chunk) != address(other, chunk))
            .flat_map(move |chunk| chunk * CHUNK..len.min((chunk + 1) * CHUNK))
    }
}

impl<T: Clone + Default> ChunkedVec<T> {
    /// Appends an item.
    pub fn push(&mut self, item: T) {
        self.set(self.len, item);
    }

    /// Replaces an item. The vector first grows with default values if it is too short.
    pub(crate) fn set(&mut self, at: usize, item: T) {
        while self.chunks.len() <= at / CHUNK {
            self.chunks.push(Arc::new(array::from_fn(|_| T::default())));
        }
        self.len = self.len.max(at + 1);
        self[at] = item;
    }

    /// Returns all items for writing, which copies every shared chunk.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let items = self.chunks.iter_mut().flat_map(Arc::make_mut);
        items.take(self.len)
    }

    /// Returns all items, and frees each chunk on the way.
    pub(crate) fn into_items(self) -> impl Iterator<Item = T> {
        let items = self.chunks.into_iter().flat_map(Arc::unwrap_or_clone);
        items.take(self.len)
    }
}

impl<T: PartialEq> ChunkedVec<T> {
    /// Returns whether the first items are those of `prefix`.
    pub(crate) fn starts_with(&self, prefix: &Self) -> bool {
        let mut unshared = self.unshared(prefix).take_while(|&at| at < prefix.len);
        prefix.len <= self.len && unshared.all(|at| self[at] == prefix[at])
    }
}

impl<T: PartialEq> PartialEq for ChunkedVec<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.starts_with(other)
    }
}

impl<T: fmt::Debug> fmt::Debug for ChunkedVec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<T> Index<usize> for ChunkedVec<T> {
    type Output = T;

    #[inline]
    fn index(&self, at: usize) -> &T {
        self.get(at).expect("index out of bounds")
    }
}

impl<T: Clone> IndexMut<usize> for ChunkedVec<T> {
    fn index_mut(&mut self, at: usize) -> &mut T {
        assert!(at < self.len, "index out of bounds");
        &mut Arc::make_mut(&mut self.chunks[at / CHUNK])[at % CHUNK]
    }
}

impl<T: Clone + Default> Extend<T> for ChunkedVec<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        for item in items {
            self.push(item);
        }
    }
}

impl<T: Clone + Default> FromIterator<T> for ChunkedVec<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut all = Self::default();
        all.extend(items);
        all
    }
}

impl<T: Clone + Default> From<Vec<T>> for ChunkedVec<T> {
    fn from(items: Vec<T>) -> Self {
        items.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn copy_changes_alone_and_shares_the_rest(
            items in vec(0..3_u8, 0..400),
            writes in vec((0..500_usize, 0..3_u8), 0..4),
        ) {
            let old = ChunkedVec::from(items.clone());
            let mut new = old.clone();
            let mut expected = items.clone();
            for &(at, item) in &writes {
                new.set(at, item);
                expected.resize(expected.len().max(at + 1), 0);
                expected[at] = item;
            }
            prop_assert!(old.iter().eq(&items) && new.iter().eq(&expected));
            prop_assert_eq!(new.starts_with(&old), expected.starts_with(&items));
            prop_assert_eq!(old.starts_with(&new), items.starts_with(&expected));
            let unshared: Vec<_> = new.unshared(&old).filter(|&at| at < items.len()).collect();
            prop_assert!(unshared.len() <= writes.len() * CHUNK);
            for (at, item) in items.iter().enumerate() {
                prop_assert!(*item == expected[at] || unshared.contains(&at));
            }
        }
    }
}
