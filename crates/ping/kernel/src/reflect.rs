//! The kernel's part of a reflector.

use std::{
    collections::BTreeSet,
    os::fd::{AsFd as _, OwnedFd},
};

use aya::maps::{Array, LpmTrie, MapData, MapError, PerCpuArray, lpm_trie::Key};
use ipnet::IpNet;
use probe_common::{
    address::Address,
    maps::{Reflection, Reflector},
};

use super::{
    AttachError, LoadError, Mode, XdpMode,
    link::{self, ProgramLink, index_of},
    load,
    maps::{self, MapValue},
};

/// The most prefixes that the program answers for. The socket answers for further ones.
const MOST_PREFIXES: u32 = 16_384;

/// The program and maps of a reflector. Pings with IPv4 options, and everything that is not a ping, still reach the socket.
pub struct ReflectKernel {
    pub(super) program: OwnedFd,
    reflector: Array<MapData, MapValue<Reflector>>,
    reflections: PerCpuArray<MapData, u64>,
    local: LpmTrie<MapData, [u64; 2], u8>,
    /// The content of `local`.
    prefixes: BTreeSet<IpNet>,
    links: Vec<ProgramLink>,
}

impl ReflectKernel {
    /// Loads the program.
    pub fn load() -> Result<Self, LoadError> {
        let mut ebpf = load::object(&[("LOCAL", MOST_PREFIXES)])?;
        let program = match load::program(&mut ebpf, "reflect_frags") {
            Err(LoadError::Refused { .. }) => load::program(&mut ebpf, "reflect"),
            loaded => loaded,
        };
        Ok(Self {
            program: program?,
            local: maps::open(&ebpf, "LOCAL")?,
            prefixes: BTreeSet::new(),
            reflector: maps::open(&ebpf, "REFLECTOR")?,
            reflections: maps::open(&ebpf, "REFLECTIONS")?,
            links: Vec::new(),
        })
    }

    /// Sets what to answer, and how. Until then the program lets everything pass.
    pub fn set(&mut self, reflector: &Reflector) -> Result<(), MapError> {
        self.reflector.set(0, MapValue(*reflector), 0)
    }

    /// Sets the addresses that belong to this host. Pings to others are left to the network stack, which may forward them.
    pub fn set_addresses(&mut self, prefixes: impl Iterator<Item = IpNet>) -> Result<(), MapError> {
        let prefixes: BTreeSet<_> = prefixes.take(MOST_PREFIXES as usize).collect();
        let key = |prefix: &IpNet| {
            let host_bits = prefix.max_prefix_len() - prefix.prefix_len();
            Key::new(128 - u32::from(host_bits), Address::from(prefix.addr()).0)
        };
        for prefix in self.prefixes.difference(&prefixes) {
            self.local.remove(&key(prefix))?;
        }
        for prefix in prefixes.difference(&self.prefixes) {
            self.local.insert(&key(prefix), 1, 0)?;
        }
        self.prefixes = prefixes;
        Ok(())
    }

    /// Answers pings at an interface for as long as `self` lives.
    pub fn attach(&mut self, interface: &str, want: XdpMode) -> Result<Mode, AttachError> {
        let index = index_of(interface)?;
        let (mode, link) = link::xdp(self.program.as_fd(), interface, index, want)?;
        self.links.push(link);
        Ok(mode)
    }

    /// Returns the number of pings by result: `[reflection as usize]`.
    pub fn counts(&self) -> [u64; Reflection::ALL.len()] {
        maps::counts(&self.reflections)
    }
}
