//! A bounded memory for the results of verifications, which all threads share.

use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use lru::LruCache;
use ring::digest::{Context, SHA256};

/// How many results one memory holds. Each core probes about 10,000 URLs at the default interval.
const MAX_ENTRIES: usize = 100_000;

/// Stands for all that a result depends on. A server chooses these bytes, so it is a cryptographic
/// hash.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Digest([u8; 32]);

impl Digest {
    pub fn of<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut context = Context::new(&SHA256);
        for part in parts {
            context.update(&part.len().to_le_bytes());
            context.update(part);
        }
        let mut bytes = [0; 32];
        bytes.copy_from_slice(context.finish().as_ref());
        Self(bytes)
    }

    /// Returns a number that is spread evenly.
    pub const fn first_byte(self) -> u8 {
        self.0[0]
    }
}

/// Forgets the result that was used longest ago when it is full.
pub struct Memory<T>(LazyLock<Mutex<LruCache<Digest, T>>>);

impl<T: Clone> Memory<T> {
    pub const fn new() -> Self {
        // A bounded cache would allocate all of its memory at once.
        Self(LazyLock::new(|| Mutex::new(LruCache::unbounded())))
    }

    pub fn get(&self, digest: Digest) -> Option<T> {
        self.lock().get(&digest).cloned()
    }

    /// Stores a result, and frees unused ones that are `outdated`.
    pub fn put(&self, digest: Digest, result: T, is_outdated: impl Fn(&T) -> bool) {
        let mut results = self.lock();
        while results.len() >= MAX_ENTRIES
            || results.peek_lru().is_some_and(|(_, oldest)| is_outdated(oldest))
        {
            results.pop_lru();
        }
        results.put(digest, result);
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<Digest, T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded_and_keeps_what_is_used() {
        let memory = Memory::new();
        let digest = |number: usize| Digest::of([&number.to_le_bytes()[..]]);
        for number in 0..MAX_ENTRIES + 10 {
            memory.put(digest(number), number, |_| false);
            memory.get(digest(0));
        }
        assert_eq!(memory.lock().len(), MAX_ENTRIES);
        assert_eq!([0, 1].map(|number| memory.get(digest(number))), [Some(0), None]);
        memory.put(digest(1), 1, |&number| number > 0);
        assert_eq!(memory.lock().len(), 2);
    }

    #[test]
    fn digest_depends_on_where_its_parts_end() {
        assert!(Digest::of([&b"ab"[..], b"c"]) != Digest::of([&b"a"[..], b"bc"]));
    }
}
