//! The map of this machine's addresses, by which the programs tell local from forwarded traffic.
//!
//! The program `receive` runs before NAT. A forwarded connection to which NAT gave a local address
//! and a port of the monitor is limited to 1,000 packets a second on each CPU.

use std::collections::BTreeSet;

use aya::{
    Ebpf,
    maps::{LpmTrie, MapData, MapError, lpm_trie::Key},
};
use ipnet::IpNet;
use probe_common::address::Address;

use super::{LoadError, maps};

/// The capacity of the map. The sockets receive the packets to any further prefixes.
const MAX_PREFIXES: u32 = 16_384;

/// The map, and a copy of its keys.
pub(super) struct LocalAddresses {
    map: LpmTrie<MapData, [u64; 2], u8>,
    prefixes: BTreeSet<IpNet>,
}

impl LocalAddresses {
    /// The name and the size of the map, for the loader.
    pub(super) const MAP: (&str, u32) = ("LOCAL", MAX_PREFIXES);

    pub(super) fn open(ebpf: &Ebpf) -> Result<Self, LoadError> {
        Ok(Self { map: maps::open(ebpf, Self::MAP.0)?, prefixes: BTreeSet::new() })
    }

    /// Replaces the content. After an error, the next call makes the remaining changes.
    pub(super) fn set(&mut self, prefixes: impl Iterator<Item = IpNet>) -> Result<(), MapError> {
        let wanted: BTreeSet<_> = prefixes.take(MAX_PREFIXES as usize).collect();
        for prefix in &self.prefixes - &wanted {
            self.map.remove(&key(prefix))?;
            self.prefixes.remove(&prefix);
        }
        for prefix in &wanted - &self.prefixes {
            self.map.insert(&key(prefix), &1, 0)?;
            self.prefixes.insert(prefix);
        }
        Ok(())
    }
}

fn key(prefix: IpNet) -> Key<[u64; 2]> {
    let host_bits = prefix.max_prefix_len() - prefix.prefix_len();
    Key::new(128 - u32::from(host_bits), Address::from(prefix.addr()).0)
}
