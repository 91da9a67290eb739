//! The map of next hops: the daemon writes it, and both engines for raw frames read it.

use std::{
    os::fd::{AsFd as _, OwnedFd},
    sync::{Arc, OnceLock},
};

use aya::maps::{Array, MapData, MapError};
use memmap2::{MmapOptions, MmapRaw};
use probe_common::{index::HopIndex, maps::Hop};

use super::maps::MapValue;

// The kernel rounds the values of an array up to 8 bytes.
const _: () = assert!(size_of::<Hop>().is_multiple_of(8));

/// Writes the entries of the next-hop map.
pub struct HopMap(pub(super) Array<MapData, MapValue<Hop>>);

impl HopMap {
    /// Sets the entry at `index`, which must not be 0. The entry may be in use: at worst one ping is lost, which changes no verdict.
    pub fn set(&mut self, index: HopIndex, hop: &Hop) -> Result<(), MapError> {
        self.0.set(index.0, &MapValue(*hop), 0)
    }
}

/// Reads the entries of the next-hop map without a system call.
#[derive(Debug)]
pub struct HopTable {
    map: OwnedFd,
    hops: u32,
    /// Mapped on first use, because a small fleet sends no raw frames. If that fails, sockets send the pings.
    memory: OnceLock<Option<MmapRaw>>,
}

impl HopTable {
    /// Creates it for a BPF array with this many next hops.
    pub(super) fn new(map: OwnedFd, hops: u32) -> Arc<Self> {
        let memory = OnceLock::new();
        Arc::new(Self { map, hops, memory })
    }

    fn map(&self) -> Option<MmapRaw> {
        let length = self.hops.max(1) as usize * size_of::<Hop>();
        let mut options = MmapOptions::new();
        options.len(length).map_raw_read_only(&self.map.as_fd()).ok()
    }

    /// Returns a next hop, if the map has its number.
    #[expect(clippy::cast_ptr_alignment, reason = "a mapping is aligned to a page")]
    #[inline]
    pub fn get(&self, index: HopIndex) -> Option<Hop> {
        let memory = self.memory.get_or_init(|| self.map()).as_ref()?;
        let offset = index.get() * size_of::<Hop>();
        let hop = memory.as_ptr().wrapping_add(offset);
        // SAFETY: the hop lies within the mapping and is aligned. Only the kernel writes it, and any bytes are a valid hop.
        (offset < memory.len()).then(|| unsafe { hop.cast::<Hop>().read_volatile() })
    }
}
