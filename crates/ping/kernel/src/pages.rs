//! The maps that grow with the fleet, see [`probe_common::pages`].
//!
//! The table reserves address space for the largest fleet, and the planner maps each new BPF array
//! into it before its rows are used, so readers see one array. Without a page, the sockets receive.

use std::{
    collections::HashSet,
    os::fd::{AsFd as _, BorrowedFd, OwnedFd},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
};

use aya::{
    Ebpf,
    maps::{Array, IterableMap as _, MapData, PerCpuArray, PerCpuValues},
};
use heartprobe_rows::table::Table;
use probe_common::{
    directory::DirectoryKey,
    index::{RowIndex, TargetIndex},
    maps::Histogram,
    pages::{DIRECTORY_BOUNDS, PAGE_GROUPS, PAGE_ROWS, TablePageWords},
};

use super::{
    directory::DirectoryPart,
    load::{self, LoadError},
    maps::{self, MapValue},
    syscall::{self, BPF_F_MMAPABLE},
};

/// How many pages are added concurrently. The kernel waits for an RCU grace period for each.
const SIDE_BY_SIDE: usize = 32;

type HistogramPage = PerCpuArray<MapData, MapValue<Histogram>>;

/// How many numbers a fleet uses.
#[derive(Clone, Copy, Debug, Default)]
pub struct FleetSize {
    /// For targets.
    pub targets: u32,
    /// For services.
    pub services: u32,
    /// For groups.
    pub groups: u32,
}

/// The pages that the programs know.
pub struct Pages {
    table: Arc<Table>,
    first_service: u32,
    /// The maps of maps.
    rows: OwnedFd,
    rtt: OwnedFd,
    services: OwnedFd,
    /// The pages of the table that may be in use. One that could not be shared stays in ordinary memory for good.
    used: Mutex<HashSet<u32>>,
    histograms: Mutex<Vec<HistogramPage>>,
    directory: Mutex<Vec<DirectoryPart>>,
}

impl Pages {
    /// Begins without pages, for a table whose rows from `first_service` on belong to services.
    pub(super) fn open(
        ebpf: &Ebpf,
        table: Arc<Table>,
        first_service: u32,
    ) -> Result<Self, LoadError> {
        Ok(Self {
            table,
            first_service,
            rows: load::map(ebpf, "ROWS")?,
            rtt: load::map(ebpf, "RTT")?,
            services: load::map(ebpf, "SERVICES")?,
            used: Mutex::default(),
            histograms: Mutex::default(),
            directory: Mutex::default(),
        })
    }

    /// Adds the pages that a fleet needs, before any of its new rows is written. Blocks for some RCU grace periods.
    ///
    /// # Errors
    /// If the kernel has no memory. The fleet can still be probed: the sockets receive what the programs have no page for.
    pub fn grow(&self, size: FleetSize) -> anyhow::Result<()> {
        let pages = |first: u32, count: u32| {
            let pages = first / PAGE_ROWS..(first + count).div_ceil(PAGE_ROWS);
            pages.filter(move |_| count > 0)
        };
        let mut used = lock(&self.used);
        let needed = pages(0, size.targets).chain(pages(self.first_service, size.services));
        let new: Vec<u32> = needed.filter(|&page| used.insert(page)).collect();
        for pages in new.chunks(SIDE_BY_SIDE) {
            thread::scope(|scope| {
                let spawn = |&page: &u32| {
                    let thread = thread::Builder::new().stack_size(128 << 10);
                    thread.spawn_scoped(scope, move || self.add_rows(page))
                };
                let threads: Vec<_> = pages.iter().map(spawn).collect();
                let mut threads = threads.into_iter();
                threads.try_for_each(|thread| thread?.join().map_err(|_| LoadError::Panicked)?)
            })?;
        }
        self.add_histograms(size.groups)?;
        self.add_directory(size.services)
    }

    fn add_rows(&self, page: u32) -> anyhow::Result<()> {
        let array = Array::<_, TablePageWords>::create(1, BPF_F_MMAPABLE)?;
        let array = array.map().fd().as_fd();
        self.table.share_page(page, array)?;
        insert(&self.rows, page, array)
    }

    fn add_histograms(&self, groups: u32) -> anyhow::Result<()> {
        let known = lock(&self.histograms).len() as u32;
        for number in known..groups.div_ceil(PAGE_GROUPS) {
            let page = HistogramPage::create(PAGE_GROUPS, 0)?;
            insert(&self.rtt, number, page.map().fd().as_fd())?;
            lock(&self.histograms).push(page);
        }
        Ok(())
    }

    fn add_directory(&self, services: u32) -> anyhow::Result<()> {
        // The prober takes this lock, too, so it is not held while the kernel works.
        let known = lock(&self.directory).len();
        for number in known..DIRECTORY_BOUNDS.len() {
            let start = number.checked_sub(1).map_or(0, |last| DIRECTORY_BOUNDS[last]);
            if services <= start {
                break;
            }
            let part = DirectoryPart::create(self.services.as_fd(), number)?;
            lock(&self.directory).push(part);
        }
        Ok(())
    }

    /// Assigns beats with this identity to the row of a service. Returns `None` if the directory
    /// has no place for it, so that the sockets receive them.
    pub fn insert_service(
        &self,
        identity: [u64; 2],
        row: RowIndex,
        host: TargetIndex,
    ) -> Option<()> {
        // Another service may have had the identity.
        self.remove_service(identity);
        let key = DirectoryKey::of(identity);
        let service = row.0 - self.first_service;
        let part = DIRECTORY_BOUNDS.partition_point(|&end| end <= service);
        lock(&self.directory).get(part)?.bucket(key).insert(key, (row, host))
    }

    /// Leaves beats with this identity to the daemon.
    pub fn remove_service(&self, identity: [u64; 2]) {
        let key = DirectoryKey::of(identity);
        for part in lock(&self.directory).iter() {
            part.bucket(key).remove(key);
        }
    }

    /// Returns the round-trip times by group.
    pub(super) fn histograms(&self) -> Vec<Histogram> {
        let add = |sum: &mut Histogram, MapValue(cpu)| sum.add(&cpu);
        let pages = lock(&self.histograms);
        pages.iter().flat_map(|page| maps::sums(page, add)).collect()
    }

    /// Resets the round-trip times of a group.
    pub(super) fn clear_histogram(&self, group: u32) {
        let cpus = aya::util::nr_cpus().map_or(0, |cpus| cpus.get() as usize);
        let empty = PerCpuValues::try_from(vec![MapValue(Histogram::default()); cpus]);
        let mut pages = lock(&self.histograms);
        if let (Some(page), Ok(empty)) = (pages.get_mut((group / PAGE_GROUPS) as usize), empty) {
            // An index within an array cannot be refused.
            let _ = page.set(group % PAGE_GROUPS, empty, 0);
        }
    }
}

impl std::fmt::Debug for Pages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pages").finish_non_exhaustive()
    }
}

fn insert(outer: &OwnedFd, index: u32, inner: BorrowedFd<'_>) -> anyhow::Result<()> {
    Ok(syscall::set_inner_map(outer.as_fd(), index, inner)?)
}

fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
