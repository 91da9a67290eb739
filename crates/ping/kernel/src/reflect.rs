//! The kernel's part of a reflector.

use std::os::fd::{AsFd as _, OwnedFd};

use aya::maps::{Array, MapData, MapError, PerCpuArray};
use ipnet::IpNet;
use probe_common::maps::{Reflection, Reflector};

use super::{
    AttachError, LoadError, Mode, XdpMode,
    link::{self, ProgramLink, index_of},
    load,
    local::LocalAddresses,
    maps::{self, MapValue},
};

/// The program and maps of a reflector. Pings with IPv4 options, and everything that is not a ping, still reach the socket.
pub struct ReflectKernel {
    pub(super) program: OwnedFd,
    reflector: Array<MapData, MapValue<Reflector>>,
    reflections: PerCpuArray<MapData, u64>,
    local: LocalAddresses,
    links: Vec<ProgramLink>,
}

impl ReflectKernel {
    /// Loads the program.
    pub fn load() -> Result<Self, LoadError> {
        let mut ebpf = load::object(&[LocalAddresses::MAP])?;
        let program = match load::program(&mut ebpf, "reflect_frags") {
            Err(LoadError::Refused { .. }) => load::program(&mut ebpf, "reflect"),
            loaded => loaded,
        };
        Ok(Self {
            program: program?,
            local: LocalAddresses::open(&ebpf)?,
            reflector: maps::open(&ebpf, "REFLECTOR")?,
            reflections: maps::open(&ebpf, "REFLECTIONS")?,
            links: Vec::new(),
        })
    }

    /// Sets what to answer, and how. Until then the program lets everything pass.
    pub fn set(&mut self, reflector: &Reflector) -> Result<(), MapError> {
        self.reflector.set(0, &MapValue(*reflector), 0)
    }

    /// Sets the addresses that belong to this host. Pings to others are left to the network stack, which may forward them.
    pub fn set_addresses(&mut self, prefixes: impl Iterator<Item = IpNet>) -> Result<(), MapError> {
        self.local.set(prefixes)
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
