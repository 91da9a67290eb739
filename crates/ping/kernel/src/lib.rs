//! Loads and attaches the eBPF programs, and owns the maps that they share with the daemon. It is the only crate that uses aya.
//!
//! The maps are created first, so that pings can be sent at once while the programs are loading, see [`Loader`].
//!
//! Programs are attached by links, if the kernel has them. A link is a file descriptor, so the kernel detaches the programs
//! however the daemon ends. Nothing is pinned.
//!
//! The eBPF object is committed. It is the same on every machine, so users need no LLVM.
//! `kernel/build.rs` refuses an object whose digest does not match the sources. `cargo xtask test
//! --only lint` builds it again, and fails if the same compiler gives other bytes.

mod ack_lease;
mod attach;
pub mod check;
mod directory;
mod filter;
mod hops;
mod link;
mod load;
mod local;
mod maps;
mod pages;
mod programs;
pub mod reflect;
pub mod simulate;
mod syscall;
mod transmit;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use aya::maps::{Array, MapData, MapError, PerCpuArray};
use heartprobe_rows::{
    received::{Received, Source},
    table::Table,
};
use ipnet::IpNet;
use probe_common::{
    beat::BeatFate,
    maps::{Fate, ProbePolicy, Settings},
};

pub use self::{
    ack_lease::AckLease,
    attach::Hook,
    hops::{HopMap, HopTable},
    link::{AttachError, Mode, XdpMode, index_of},
    load::LoadError,
    pages::{FleetSize, Pages},
    programs::{Loader, Programs},
    transmit::{TransmitError, Transmitter, test_frame},
};
use self::{
    attach::AttachedInterface, local::LocalAddresses, maps::MapValue, transmit::TransmitMaps,
};

/// A monitor's maps, and its programs as soon as they are loaded.
pub struct Kernel {
    programs: Option<Programs>,
    table: Arc<Table>,
    settings: Array<MapData, MapValue<Settings>>,
    classes: Array<MapData, MapValue<ProbePolicy>>,
    hop_map: Option<HopMap>,
    hop_table: Arc<HopTable>,
    transmit: TransmitMaps,
    lease: Array<MapData, u64>,
    ack_lease: Option<AckLease>,
    local: LocalAddresses,
    /// Tells this monitor's TC filters from those of another monitor on the same machine.
    filter_handle: u16,
    counters: Arc<Counters>,
    interfaces: Vec<AttachedInterface>,
}

/// The limits of the maps.
#[derive(Clone, Copy, Debug)]
pub struct MapSizes {
    /// Rows for targets.
    pub targets: u32,
    /// Rows for services, which follow them.
    pub services: u32,
    /// Groups with each of their policies.
    pub classes: u32,
    /// Next hops, including the unused number 0.
    pub hops: u32,
}

impl Kernel {
    /// Creates the maps, without pages. The programs must be loaded next, on a thread that can wait for them.
    pub fn create(sizes: MapSizes) -> Result<(Self, Loader), LoadError> {
        let cpus = cpus()?;
        let ebpf = load::object(&[
            ("CLASSES", sizes.classes),
            ("HOPS", sizes.hops),
            ("BATCHES", cpus),
            LocalAddresses::MAP,
        ])?;
        let table = Table::in_memory(sizes.targets + sizes.services).map_err(load::other)?;
        let table = Arc::new(table);
        let kernel = Self {
            programs: None,
            settings: maps::open(&ebpf, "SETTINGS")?,
            classes: maps::open(&ebpf, "CLASSES")?,
            hop_map: Some(HopMap(maps::open(&ebpf, "HOPS")?)),
            hop_table: HopTable::new(load::map(&ebpf, "HOPS")?, sizes.hops),
            transmit: TransmitMaps::open(&ebpf, cpus)?,
            lease: maps::open(&ebpf, "LEASE")?,
            ack_lease: Some(AckLease::open(&ebpf)?),
            local: LocalAddresses::open(&ebpf)?,
            filter_handle: filter::HANDLE_OF_CHECKS,
            counters: Arc::new(Counters {
                fates: maps::open(&ebpf, "FATES")?,
                beats: maps::open(&ebpf, "BEATS")?,
                acks: maps::open(&ebpf, "ACKS")?,
                taken_acks: AtomicU64::new(0),
                strays: maps::open(&ebpf, "STRAYS")?,
                pages: Arc::new(Pages::open(&ebpf, table.clone(), sizes.targets)?),
            }),
            table,
            interfaces: Vec::new(),
        };
        Ok((kernel, Loader(ebpf)))
    }

    /// Creates the maps with all their pages, and loads the programs. Every address is local.
    #[cfg(test)]
    pub fn load(sizes: MapSizes) -> Result<Self, LoadError> {
        let (mut kernel, loader) = Self::create(sizes)?;
        let size = FleetSize { targets: sizes.targets, services: sizes.services, groups: 1 };
        kernel.pages().grow(size).map_err(LoadError::Other)?;
        kernel.set_programs(loader.load()?);
        kernel.set_addresses(tests::everything()).unwrap();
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

    /// Returns the maps that grow with the fleet.
    pub fn pages(&self) -> Arc<Pages> {
        self.counters.pages.clone()
    }

    /// Returns the table that the programs write pongs into.
    pub fn table(&self) -> Arc<Table> {
        self.table.clone()
    }

    /// Sets keys, epoch and ports. Until then the programs let everything pass.
    pub fn set_settings(&mut self, settings: &Settings) -> Result<(), MapError> {
        self.filter_handle = filter::handle(settings.ports.beats);
        self.settings.set(0, &MapValue(*settings), 0)
    }

    /// Sets this machine's addresses. Beats and junk for other addresses pass to the network stack.
    pub fn set_addresses(&mut self, prefixes: impl Iterator<Item = IpNet>) -> Result<(), MapError> {
        self.local.set(prefixes)
    }

    /// Sets the classes of the rows, at most [`MapSizes::classes`].
    pub fn set_classes(&mut self, classes: &[ProbePolicy]) -> Result<(), MapError> {
        for (number, class) in (0..).zip(classes) {
            self.classes.set(number, &MapValue(*class), 0)?;
        }
        Ok(())
    }

    /// Takes the map of next hops, which only its owner writes.
    pub fn take_hops(&mut self) -> Option<HopMap> {
        self.hop_map.take()
    }

    /// Takes the lease for acks, which only the prober that hears the beats may renew.
    pub fn take_ack_lease(&mut self) -> Option<AckLease> {
        self.ack_lease.take()
    }

    /// Returns the next hops, which any thread can read.
    pub fn hops(&self) -> Arc<HopTable> {
        self.hop_table.clone()
    }

    /// Returns how many forged or malformed messages the programs have dropped.
    pub fn junk(&self) -> u64 {
        let Received { fates, beats, .. } = self.counters.fates();
        fates[Fate::Forged as usize]
            + fates[Fate::Malformed as usize]
            + beats[BeatFate::Forged as usize]
            + beats[BeatFate::Malformed as usize]
    }

    /// Returns how many messages the programs have consumed, whatever their fate.
    pub fn consumed(&self) -> u64 {
        let Received { fates, beats, .. } = self.counters.fates();
        fates.into_iter().chain(beats).sum()
    }

    /// Returns how many frames the programs have seen that are neither IP nor ARP.
    pub fn strays(&self) -> u64 {
        let [strays] = maps::counts(&self.counters.strays);
        strays
    }

    /// Returns the programs' counters, which any thread can read.
    pub fn counters(&self) -> Arc<Counters> {
        Arc::clone(&self.counters)
    }
}

/// Returns the maximum number of CPUs.
fn cpus() -> Result<u32, LoadError> {
    match aya::util::nr_cpus() {
        Ok(cpus) => Ok(cpus.get()),
        Err((file, error)) => {
            Err(LoadError::Other(anyhow::Error::from(error).context(format!("reading {file}"))))
        }
    }
}

/// The programs' counters, with a value for each CPU.
pub struct Counters {
    fates: PerCpuArray<MapData, u64>,
    beats: PerCpuArray<MapData, u64>,
    acks: PerCpuArray<MapData, u64>,
    taken_acks: AtomicU64,
    strays: PerCpuArray<MapData, u64>,
    pages: Arc<Pages>,
}

impl Counters {
    /// Returns the counts without the histograms, which take hundreds of system calls.
    fn fates(&self) -> Received {
        Received {
            fates: maps::counts(&self.fates),
            beats: maps::counts(&self.beats),
            rtt: Vec::new(),
        }
    }
}

impl Source for Counters {
    fn received(&self) -> Received {
        Received { rtt: self.pages.histograms(), ..self.fates() }
    }

    fn take_acks(&self) -> u64 {
        let [acks] = maps::counts(&self.acks);
        acks.saturating_sub(self.taken_acks.fetch_max(acks, Relaxed))
    }

    fn forget_group(&self, group: u32) {
        self.pages.clear_histogram(group);
    }
}

#[cfg(test)]
mod tests;
