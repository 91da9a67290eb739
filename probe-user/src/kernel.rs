//! The kernel's part of a monitor: its eBPF programs, and the maps that they share with the daemon.
//!
//! The maps are created first, so that pings can be sent at once while the programs are loading, see [`Loader`].
//!
//! Programs are attached by links, if the kernel has them. A link is a file descriptor, so the kernel detaches the programs
//! however the daemon ends. Nothing is pinned.

mod attach;
pub mod check;
mod filter;
mod hops;
mod link;
mod load;
mod maps;
mod programs;
pub mod reflect;
pub mod simulate;
mod syscall;
mod transmit;

use std::{
    io,
    os::fd::{AsFd as _, OwnedFd},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use aya::maps::{Array, HashMap, MapData, MapError, PerCpuArray, PerCpuValues};
use probe_common::{
    beat::BeatFate,
    index::RowIndex,
    maps::{Fate, Histogram, ProbePolicy, Settings},
};

use self::{attach::AttachedInterface, maps::MapValue, transmit::TransmitMaps};
pub use self::{
    attach::Hook,
    hops::{HopMap, HopTable},
    link::{AttachError, Mode, XdpMode, index_of},
    load::LoadError,
    programs::{Loader, Programs},
    transmit::{TransmitError, Transmitter, test_frame},
};
use crate::{
    metrics::received::{Received, Source},
    state::table::Table,
};

/// A monitor's maps, and its programs as soon as they are loaded.
pub struct Kernel {
    programs: Option<Programs>,
    /// Rows and clocks.
    table: [OwnedFd; 2],
    settings: Array<MapData, MapValue<Settings>>,
    classes: Array<MapData, MapValue<ProbePolicy>>,
    services: Option<Directory>,
    hop_map: Option<HopMap>,
    hop_table: Arc<HopTable>,
    transmit: TransmitMaps,
    lease: Array<MapData, u64>,
    /// Tells this monitor's TC filters from those of another monitor on the same machine.
    filter_handle: u16,
    counters: Arc<Counters>,
    rows: u32,
    interfaces: Vec<AttachedInterface>,
}

/// The sizes of the maps.
#[derive(Clone, Copy, Debug)]
pub struct MapSizes {
    /// Targets and services.
    pub rows: u32,
    /// Services.
    pub services: u32,
    /// Groups with each of their policies.
    pub classes: u32,
    /// Groups whose round-trip times are counted; the sockets receive the pongs of others.
    pub groups: u32,
    /// Next hops, including the unused number 0.
    pub hops: u32,
}

impl Kernel {
    /// Creates the maps with these sizes. The programs must be loaded next, on a thread that can wait for them.
    pub fn create(room: MapSizes) -> Result<(Self, Loader), LoadError> {
        let cpus = cpus()?;
        let sizes = [
            ("ROWS", room.rows),
            ("CLOCKS", room.rows),
            ("CLASSES", room.classes),
            ("RTT", room.groups),
            ("HOPS", room.hops),
            ("SERVICES", room.services),
            ("BATCHES", cpus),
        ];
        let ebpf = load::object(&sizes)?;
        let kernel = Self {
            programs: None,
            table: [load::map(&ebpf, "ROWS")?, load::map(&ebpf, "CLOCKS")?],
            settings: maps::open(&ebpf, "SETTINGS")?,
            classes: maps::open(&ebpf, "CLASSES")?,
            services: Some(Directory(maps::open(&ebpf, "SERVICES")?)),
            hop_map: Some(HopMap(maps::open(&ebpf, "HOPS")?)),
            hop_table: HopTable::map(&load::map(&ebpf, "HOPS")?, room.hops).map_err(load::other)?,
            transmit: TransmitMaps::open(&ebpf, cpus)?,
            lease: maps::open(&ebpf, "LEASE")?,
            filter_handle: filter::HANDLE_OF_CHECKS,
            counters: Arc::new(Counters {
                fates: maps::open(&ebpf, "FATES")?,
                beats: maps::open(&ebpf, "BEATS")?,
                rtt: Mutex::new(maps::open(&ebpf, "RTT")?),
            }),
            rows: room.rows,
            interfaces: Vec::new(),
        };
        Ok((kernel, Loader(ebpf)))
    }

    /// Creates the maps and loads the programs.
    #[cfg(test)]
    pub fn load(room: MapSizes) -> Result<Self, LoadError> {
        let (mut kernel, loader) = Self::create(room)?;
        kernel.set_programs(loader.load()?);
        Ok(kernel)
    }

    /// Returns whether the programs are not loaded yet.
    pub fn is_loading(&self) -> bool {
        self.programs.is_none()
    }

    /// Uses these programs from now on.
    pub fn set_programs(&mut self, programs: Programs) {
        self.programs = Some(programs);
    }

    /// Takes the directory of services, which only its owner writes.
    pub fn take_services(&mut self) -> Option<Directory> {
        self.services.take()
    }

    /// Maps the table that the programs write pongs into.
    pub fn table(&self) -> io::Result<Table> {
        let [rows, clocks] = &self.table;
        Table::of_maps(rows.as_fd(), clocks.as_fd(), self.rows)
    }

    /// Sets keys, epoch and ports. Until then the programs let everything pass.
    pub fn set_settings(&mut self, settings: &Settings) -> Result<(), MapError> {
        self.filter_handle = filter::handle(settings.ports.beats);
        self.settings.set(0, MapValue(*settings), 0)
    }

    /// Sets the classes of the rows, at most as many as there is room for.
    pub fn set_classes(&mut self, classes: &[ProbePolicy]) -> Result<(), MapError> {
        for (number, class) in (0..).zip(classes) {
            self.classes.set(number, MapValue(*class), 0)?;
        }
        Ok(())
    }

    /// Takes the map of next hops, which only its owner writes.
    pub fn take_hops(&mut self) -> Option<HopMap> {
        self.hop_map.take()
    }

    /// Returns the next hops, which any thread can read.
    pub fn hops(&self) -> Arc<HopTable> {
        self.hop_table.clone()
    }

    /// Returns how many forged or malformed messages the programs have dropped.
    pub fn junk(&self) -> u64 {
        let pongs: [u64; Fate::ALL.len()] = maps::counts(&self.counters.fates);
        let beats: [u64; BeatFate::ALL.len()] = maps::counts(&self.counters.beats);
        pongs[Fate::Forged as usize]
            + pongs[Fate::Malformed as usize]
            + beats[BeatFate::Forged as usize]
            + beats[BeatFate::Malformed as usize]
    }

    /// Returns the programs' counters, which any thread can read.
    pub fn counters(&self) -> Arc<Counters> {
        Arc::clone(&self.counters)
    }
}

/// Returns the maximum number of CPUs.
fn cpus() -> Result<u32, LoadError> {
    match aya::util::nr_cpus() {
        Ok(cpus) => Ok(cpus as u32),
        Err((file, error)) => Err(LoadError::Other(
            anyhow::Error::from(error).context(format!("reading {file}")),
        )),
    }
}

/// The row of each service by the identities of host and service, as the programs look it up.
#[derive(Debug)]
pub struct Directory(HashMap<MapData, [u64; 2], u32>);

impl Directory {
    /// Assigns beats with this identity to a row.
    pub fn insert(&mut self, identity: [u64; 2], row: RowIndex) -> Result<(), MapError> {
        self.0.insert(identity, row.0, 0)
    }

    /// Leaves beats with this identity to the daemon.
    pub fn remove(&mut self, identity: [u64; 2]) {
        // It fails if the identity is not there, which is fine.
        let _ = self.0.remove(&identity);
    }
}

/// The programs' counters, with a value for each CPU.
pub struct Counters {
    fates: PerCpuArray<MapData, u64>,
    beats: PerCpuArray<MapData, u64>,
    rtt: Mutex<PerCpuArray<MapData, MapValue<Histogram>>>,
}

impl Counters {
    fn rtt(&self) -> MutexGuard<'_, PerCpuArray<MapData, MapValue<Histogram>>> {
        self.rtt.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Source for Counters {
    fn received(&self) -> Received {
        Received {
            fates: maps::counts(&self.fates),
            beats: maps::counts(&self.beats),
            rtt: maps::sums(&self.rtt(), |sum: &mut Histogram, MapValue(cpu)| {
                sum.add(&cpu);
            }),
        }
    }

    fn forget_group(&self, group: u32) {
        let cpus = aya::util::nr_cpus().unwrap_or_default();
        let none = PerCpuValues::try_from(vec![MapValue(Histogram::default()); cpus]);
        // It fails if there is no room for the group: then the sockets count it.
        let _ = none.map(|none| self.rtt().set(group, none, 0));
    }
}

#[cfg(test)]
mod tests;
