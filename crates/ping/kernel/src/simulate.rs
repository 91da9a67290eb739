//! The kernel's part of a simulated fleet.

use std::os::fd::{AsFd as _, OwnedFd};

use aya::maps::{Array, MapData, MapError, PerCpuArray};
use probe_common::{
    maps::Reflector,
    simulation::{Reply, Simulation},
};

use super::{
    AttachError, LoadError, XdpMode,
    link::{self, ProgramLink, index_of},
    load,
    maps::{self, MapValue},
};

/// The program that answers for a whole fleet, and its maps.
pub struct SimulateKernel {
    pub(super) program: OwnedFd,
    reflector: Array<MapData, MapValue<Reflector>>,
    simulation: Array<MapData, MapValue<Simulation>>,
    replies: PerCpuArray<MapData, u64>,
    links: Vec<ProgramLink>,
}

impl SimulateKernel {
    /// Loads the program.
    pub fn load() -> Result<Self, LoadError> {
        let mut ebpf = load::object(&[])?;
        Ok(Self {
            program: load::program(&mut ebpf, "simulate")?,
            reflector: maps::open(&ebpf, "REFLECTOR")?,
            simulation: maps::open(&ebpf, "SIMULATION")?,
            replies: maps::open(&ebpf, "REPLIES")?,
            links: Vec::new(),
        })
    }

    /// Sets key, port and health for the answers of all hosts.
    pub fn set_reflector(&mut self, reflector: &Reflector) -> Result<(), MapError> {
        self.reflector.set(0, MapValue(*reflector), 0)
    }

    /// Sets the hosts and their parts. Until then the program lets everything pass.
    pub fn set(&mut self, simulation: &Simulation) -> Result<(), MapError> {
        self.simulation.set(0, MapValue(*simulation), 0)
    }

    /// Answers pings at an interface of this thread's network namespace for as long as `self` lives.
    pub fn attach(&mut self, interface: &str) -> Result<(), AttachError> {
        let index = index_of(interface)?;
        let (_, link) = link::xdp(self.program.as_fd(), interface, index, XdpMode::Native)?;
        self.links.push(link);
        Ok(())
    }

    /// Returns the number of pings by result: `[reply as usize]`.
    pub fn replies(&self) -> [u64; Reply::ALL.len()] {
        maps::counts(&self.replies)
    }
}
