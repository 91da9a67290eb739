//! The kernel's part of a simulated fleet.

use std::os::fd::{AsFd as _, OwnedFd};

use aya::maps::{Array, Map, MapData, MapError, PerCpuArray, RingBuf};
use probe_common::{
    maps::Reflector,
    simulation::{AgentAnswer, Reply, Simulation},
};

use super::{
    AttachError, LoadError, XdpMode,
    link::{self, ProgramLink, index_of},
    load,
    maps::{self, MapValue},
};

/// The size of the ring of answers to agents. Their socket gets what does not fit.
const ANSWER_BYTES: u32 = 1 << 19;

/// The program that answers for a whole fleet, and its maps.
pub struct SimulateKernel {
    pub(super) program: OwnedFd,
    reflector: Array<MapData, MapValue<Reflector>>,
    simulation: Array<MapData, MapValue<Simulation>>,
    replies: PerCpuArray<MapData, u64>,
    answers: OwnedFd,
    links: Vec<ProgramLink>,
}

impl SimulateKernel {
    /// Loads the program.
    pub fn load() -> Result<Self, LoadError> {
        let mut ebpf = load::object(&[("ANSWERS", ANSWER_BYTES)])?;
        Ok(Self {
            program: load::program(&mut ebpf, "simulate")?,
            reflector: maps::open(&ebpf, "REFLECTOR")?,
            simulation: maps::open(&ebpf, "SIMULATION")?,
            replies: maps::open(&ebpf, "REPLIES")?,
            answers: load::map(&ebpf, "ANSWERS")?,
            links: Vec::new(),
        })
    }

    /// Sets key, port and health for the answers of all hosts.
    pub fn set_reflector(&mut self, reflector: &Reflector) -> Result<(), MapError> {
        self.reflector.set(0, &MapValue(*reflector), 0)
    }

    /// Sets the hosts and their parts. Until then the program lets everything pass.
    pub fn set(&mut self, simulation: &Simulation) -> Result<(), MapError> {
        self.simulation.set(0, &MapValue(*simulation), 0)
    }

    /// Answers pings at an interface of this thread's network namespace for as long as `self` lives.
    pub fn attach(&mut self, interface: &str) -> Result<(), AttachError> {
        let index = index_of(interface)?;
        let (_, link) = link::xdp(self.program.as_fd(), interface, index, XdpMode::Native)?;
        self.links.push(link);
        Ok(())
    }

    /// Returns a function that reads the next answer that the program has taken for an agent. There
    /// must be only one reader.
    pub fn answers(&self) -> anyhow::Result<impl FnMut() -> Option<AgentAnswer> + Send + use<>> {
        let map = MapData::from_fd(self.answers.try_clone()?)?;
        let mut ring = RingBuf::try_from(Map::RingBuf(map))?;
        Ok(move || {
            let entry = ring.next()?;
            Some(entry.as_chunks().0.first_chunk()?.map(u64::from_ne_bytes))
        })
    }

    /// Returns the number of pings by result: `[reply as usize]`.
    pub fn replies(&self) -> [u64; Reply::ALL.len()] {
        maps::counts(&self.replies)
    }
}
