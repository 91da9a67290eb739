//! The directory by which eBPF finds the row of a service, with one cache miss.
//!
//! It is a hash table in BPF arrays that only the daemon writes. A BPF hash map takes five times
//! the memory, and a system call for each change. The table may be incomplete or wrong: each row
//! holds its service's identity, and the sockets receive a beat whose row is not found.

use core::sync::atomic::Ordering::Relaxed;

use crate::{
    index::{RowIndex, TargetIndex},
    pages::{DIRECTORY_BOUNDS, PAGE_ROWS, ROW_PAGES},
    word::AtomicU64,
};

const BUCKET_ENTRIES: usize = 8;

/// The mean number of services in a bucket of a full part. One service in 500 then finds no place.
const LOAD: u32 = 3;

const ROW_BITS: u32 = (ROW_PAGES * PAGE_ROWS).ilog2();
const ROW_MASK: u32 = (1 << ROW_BITS) - 1;
const TAG_SHIFT: u32 = 2 * ROW_BITS;

/// The rows of a service and of its host. With both at hand, their cache misses overlap.
pub type ServiceRows = (RowIndex, TargetIndex);

/// A cache line of entries. Each is `{tag: 20, host: 22, row: 22}`, or 0 if it is free.
#[repr(C)]
#[derive(Debug, Default)]
pub struct Bucket([AtomicU64; BUCKET_ENTRIES]);

/// A [`Bucket`] as the value of a map.
pub type BucketWords = [u64; BUCKET_ENTRIES];

/// Returns the number of buckets in a part of the directory, see [`DIRECTORY_BOUNDS`].
#[inline(always)]
pub const fn buckets(part: usize) -> u32 {
    let start = if part == 0 { 0 } else { DIRECTORY_BOUNDS[part - 1] };
    (DIRECTORY_BOUNDS[part] - start) / LOAD
}

/// The hash of a service's identity.
#[derive(Clone, Copy, Debug)]
pub struct DirectoryKey(u64);

impl DirectoryKey {
    /// Combines the identities of a host and a service, which are hashes already.
    #[inline(always)]
    pub const fn of([host, service]: [u64; 2]) -> Self {
        Self(host ^ service.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// Returns the number of its bucket among so many.
    #[inline(always)]
    pub const fn bucket(self, buckets: u32) -> u32 {
        (((self.0 & 0xffff_ffff) * buckets as u64) >> 32) as u32
    }

    #[inline(always)]
    const fn tag(self) -> u64 {
        self.0 >> TAG_SHIFT | 1
    }
}

impl Bucket {
    /// Returns the rows for a key.
    #[inline(always)]
    pub fn get(&self, key: DirectoryKey) -> Option<ServiceRows> {
        let mut entries = self.0.iter().map(|entry| entry.load(Relaxed));
        let entry = entries.find(|entry| entry >> TAG_SHIFT == key.tag())?;
        let host = TargetIndex((entry >> ROW_BITS) as u32 & ROW_MASK);
        Some((RowIndex(entry as u32 & ROW_MASK), host))
    }

    /// Sets the rows for a key. Returns `None` if the bucket is full.
    pub fn insert(&self, key: DirectoryKey, (row, host): ServiceRows) -> Option<()> {
        let entry = self.entry(key.tag()).or_else(|| self.entry(0))?;
        entry.store(key.tag() << TAG_SHIFT | (host.0 as u64) << ROW_BITS | row.0 as u64, Relaxed);
        Some(())
    }

    /// Removes a key, if the bucket has it.
    pub fn remove(&self, key: DirectoryKey) {
        if let Some(entry) = self.entry(key.tag()) {
            entry.store(0, Relaxed);
        }
    }

    fn entry(&self, tag: u64) -> Option<&AtomicU64> {
        self.0.iter().find(|entry| entry.load(Relaxed) >> TAG_SHIFT == tag)
    }
}

#[cfg(test)]
mod tests {
    extern crate std;

    use std::{string::ToString as _, vec::Vec};

    use super::*;
    use crate::siphash::identity;

    #[test]
    fn full_part_finds_nearly_all_services_and_no_removed_one() {
        let table: Vec<_> = (0..buckets(1)).map(|_| Bucket::default()).collect();
        let place = |number: u32| {
            let names = [number / 4, number % 4].map(|name| identity(&name.to_string()));
            let key = DirectoryKey::of(names);
            (&table[key.bucket(buckets(1)) as usize], key)
        };
        let rows = |number| (RowIndex(ROW_MASK - number), TargetIndex(number / 4));
        let all = DIRECTORY_BOUNDS[0]..DIRECTORY_BOUNDS[1];
        let mut placed: Vec<_> = all.clone().collect();
        placed.retain(|&number| {
            let (bucket, key) = place(number);
            bucket.insert(key, rows(0));
            bucket.insert(key, rows(number)).is_some()
        });
        assert!(all.len() - placed.len() < all.len() / 400);
        for number in placed {
            let (bucket, key) = place(number);
            assert_eq!(bucket.get(key), Some(rows(number)));
            bucket.remove(key);
            assert_eq!(bucket.get(key), None);
        }
    }
}
