//! Arrays with an entry for each target that a monitor can have. They reserve address space, and take memory only where they
//! are written.

use std::{io, marker::PhantomData, ops::Deref, sync::OnceLock};

use memmap2::{Advice, MmapOptions, MmapRaw};
use zerocopy::FromZeros;

/// How much of each array never gets transparent huge pages, bytes: a small fleet would take one for each array.
const SMALL_PAGES: usize = 4 << 20;

/// How many entries of a [`Chunked`] array are allocated together.
const CHUNK: usize = 512;

/// An array whose entries begin as zeros. They are never dropped.
#[derive(Debug)]
pub struct Zeroed<T> {
    memory: MmapRaw,
    len: usize,
    of: PhantomData<T>,
}

impl<T: FromZeros> Zeroed<T> {
    /// Creates `len` entries.
    ///
    /// # Panics
    /// If there is no address space.
    pub fn new(len: usize) -> Self {
        // SAFETY: that is what `FromZeros` promises.
        unsafe { Self::reserve(len) }.expect("enough address space for the fleet")
    }
}

impl<T> Zeroed<T> {
    /// Creates `len` entries of a type that does not implement `FromZeros`.
    ///
    /// # Safety
    /// Zero bytes must be a valid `T`.
    pub(super) unsafe fn reserve(len: usize) -> io::Result<Self> {
        const { assert!(align_of::<T>() <= 4096) };
        // The kernel refuses an empty mapping.
        let bytes = len.max(1) * size_of::<T>();
        let memory = MmapOptions::new().len(bytes).no_reserve_swap().map_anon()?;
        // It fails on a kernel without huge pages.
        let _ = memory.advise_range(Advice::NoHugePage, 0, bytes.min(SMALL_PAGES));
        Ok(Self { memory: memory.into(), len, of: PhantomData })
    }
}

impl<T> Deref for Zeroed<T> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        // SAFETY: the mapping is aligned to a page, holds `len` valid entries, and lives as long as `self`.
        unsafe { std::slice::from_raw_parts(self.memory.as_ptr().cast(), self.len) }
    }
}

/// An array for entries that are not valid as zeros. Each chunk of them is allocated when one is needed.
#[derive(Debug)]
pub struct Chunked<T>(Box<[OnceLock<Box<[T]>>]>);

impl<T: Default> Chunked<T> {
    /// Creates it for `len` entries.
    pub fn new(len: usize) -> Self {
        Self((0..len.div_ceil(CHUNK)).map(|_| OnceLock::new()).collect())
    }

    /// Returns an entry, unless it still has its default value and no memory.
    pub fn get(&self, index: usize) -> Option<&T> {
        Some(&self.0[index / CHUNK].get()?[index % CHUNK])
    }

    /// Returns an entry, and allocates its chunk if necessary.
    pub fn get_or_create(&self, index: usize) -> &T {
        let create = || (0..CHUNK).map(|_| T::default()).collect();
        &self.0[index / CHUNK].get_or_init(create)[index % CHUNK]
    }
}
