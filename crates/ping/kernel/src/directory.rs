//! One part of the directory of services, see [`probe_common::directory`].

use std::os::fd::{AsFd as _, BorrowedFd};

use aya::maps::{Array, IterableMap as _};
use memmap2::{MmapOptions, MmapRaw};
use probe_common::directory::{Bucket, BucketWords, DirectoryKey, buckets};

use super::syscall::{self, BPF_F_INNER_MAP, BPF_F_MMAPABLE};

/// A BPF array of buckets, mapped into this process.
pub(super) struct DirectoryPart(MmapRaw);

impl DirectoryPart {
    /// Creates the part with this number, and adds it to the map of all parts.
    pub(super) fn create(parts: BorrowedFd<'_>, number: usize) -> anyhow::Result<Self> {
        let flags = BPF_F_MMAPABLE | BPF_F_INNER_MAP;
        let array = Array::<_, BucketWords>::create(buckets(number), flags)?;
        let array = array.map().fd().as_fd();
        let bytes = buckets(number) as usize * size_of::<Bucket>();
        let memory = MmapOptions::new().len(bytes).map_raw(&array)?;
        syscall::set_inner_map(parts, number as u32, array)?;
        Ok(Self(memory))
    }

    #[expect(clippy::cast_ptr_alignment, reason = "a mapping is aligned to a page")]
    pub(super) fn bucket(&self, key: DirectoryKey) -> &Bucket {
        let len = self.0.len() / size_of::<Bucket>();
        // SAFETY: the mapping lives as long as `self`, and holds `len` buckets of atomic integers.
        let all = unsafe { std::slice::from_raw_parts(self.0.as_ptr().cast::<Bucket>(), len) };
        &all[key.bucket(len as u32) as usize]
    }
}
