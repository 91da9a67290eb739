//! The table: a [`Row`], a [`HostClock`] and a [`HostCheck`] for each target. They are in BPF arrays
//! that the kernel also writes, or in ordinary memory if there is no eBPF.
//!
//! No lock guards a row, because each fact fits into one atomic word, and nobody needs two words of the same moment:
//!
//! * Every word but the windows has one writer at a time, see [`probe_common::row`]. The windows only change by `fetch_or` and
//!   `fetch_and`, each of its own bit. So no change is lost, and the first writer of a ping's bit counts its pong.
//! * A pong's bit is read when its timeout is over, by the thread that opened the ping. If it is set at that very moment, the ping
//!   is judged as if the pong had come just before or just after.
//! * A number and the time that belongs to it are one word, as are a verdict, its cause and its beginning. A reader may combine
//!   such words of different pings, but never halves of them.
//! * A row is cleared before its number is used again, and pongs are compared with its address. So a late one finds nothing.

use std::{io, mem::offset_of, os::fd::BorrowedFd};

use probe_common::{
    clock::HostClock,
    host::HostCheck,
    pages::{PAGE_ROWS, TablePage},
    row::Row,
};
use rustix::mm::{MapFlags, ProtFlags, mmap, mmap_anonymous};

use super::zeroed::Zeroed;

const PAGE: usize = PAGE_ROWS as usize;

/// All rows of this monitor, shared by every thread and by the kernel.
#[derive(Debug)]
pub struct Table {
    /// All three consist of whole pages.
    rows: Zeroed<Row>,
    clocks: Zeroed<HostClock>,
    hosts: Zeroed<HostCheck>,
    len: usize,
}

impl Table {
    /// Creates a table of `rows` empty rows in ordinary memory, which is allocated as rows are written.
    pub fn in_memory(rows: u32) -> io::Result<Self> {
        let len = rows as usize;
        let reserved = len.next_multiple_of(PAGE);
        Ok(Self {
            // SAFETY: a row consists of atomic integers.
            rows: unsafe { Zeroed::reserve(reserved) }?,
            // SAFETY: so does a clock.
            clocks: unsafe { Zeroed::reserve(reserved) }?,
            // SAFETY: so does a check.
            hosts: unsafe { Zeroed::reserve(reserved) }?,
            len,
        })
    }

    /// Moves an unused page of the table into a mappable BPF array whose value is a [`TablePage`]. Its rows keep their addresses,
    /// so no reader has to know.
    ///
    /// # Errors
    /// If the array cannot be mapped. The page then stays in ordinary memory.
    pub fn share_page(&self, page: u32, map: BorrowedFd<'_>) -> io::Result<()> {
        let page = page as usize * PAGE..(page as usize + 1) * PAGE;
        let rows = &self.rows[page.clone()];
        let clocks = &self.clocks[page.clone()];
        // SAFETY: a page of the table fills whole memory pages of the table's own mapping, and a
        // row consists of atomic integers.
        unsafe { remap(rows, map, offset_of!(TablePage, base.rows)) }?;
        // SAFETY: likewise for the clocks.
        unsafe { remap(clocks, map, offset_of!(TablePage, base.clocks)) }?;
        // SAFETY: likewise for the checks.
        unsafe { remap(&self.hosts[page], map, offset_of!(TablePage, hosts)) }
    }

    /// Returns the rows: first those of targets, then those of services.
    #[inline]
    pub fn rows(&self) -> &[Row] {
        &self.rows[..self.len]
    }

    /// Returns the clocks of the targets' hosts.
    #[inline]
    pub fn clocks(&self) -> &[HostClock] {
        &self.clocks[..self.len]
    }

    /// Returns the checks of the targets' host identities.
    #[inline]
    pub fn hosts(&self) -> &[HostCheck] {
        &self.hosts[..self.len]
    }
}

/// Replaces the memory of a page of entries by a part of a BPF array.
///
/// # Safety
/// The entries must fill whole memory pages of a mapping that the caller owns. `T` must consist of
/// atomics, for which any bytes are valid at any time.
unsafe fn remap<T>(entries: &[T], map: BorrowedFd<'_>, offset: usize) -> io::Result<()> {
    let start = entries.as_ptr().cast_mut().cast();
    let bytes = size_of_val(entries);
    let access = ProtFlags::READ | ProtFlags::WRITE;
    let flags = MapFlags::SHARED | MapFlags::FIXED;
    // SAFETY: the caller owns the range and accepts any bytes. The kernel replaces it in one step.
    let shared = unsafe { mmap(start, bytes, access, flags, map, offset as u64) };
    if shared.is_err() {
        // SAFETY: as above. A failed call may have left the range unmapped.
        let restored =
            unsafe { mmap_anonymous(start, bytes, access, MapFlags::PRIVATE | MapFlags::FIXED) };
        restored.expect("memory for the table");
    }
    Ok(shared.map(drop)?)
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicU32, Ordering::Relaxed},
        thread,
    };

    use probe_common::row::{PingAnswer, WINDOW};

    use super::*;

    #[test]
    fn rows_start_empty_and_keep_their_content() {
        let table = Table::in_memory(3).unwrap();
        assert_eq!(table.rows().len(), 3);
        let seq = table.rows()[2].open();
        assert!(table.rows()[2].is_open(seq));
        assert_eq!(table.rows()[1].sent(), 0);
    }

    #[test]
    fn every_pong_counts_once_on_any_thread() {
        const PINGS: u32 = 20_000;
        let table = Table::in_memory(1).unwrap();
        let row = &table.rows()[0];
        let time = |seq: u32| seq.wrapping_mul(2_654_435_761);
        let [counted, first, second, third] = [const { AtomicU32::new(0) }; 4];
        let receivers = [&first, &second, &third];
        thread::scope(|scope| {
            for received in receivers {
                scope.spawn(|| {
                    for seq in 1..=PINGS {
                        while !row.is_open(seq) {
                            thread::yield_now();
                        }
                        let counts = row.record(seq, time(seq), seq % 3 == 0, seq, 0);
                        counted.fetch_add(counts.into(), Relaxed);
                        received.store(seq, Relaxed);
                    }
                });
            }
            scope.spawn(|| {
                while row.received() < PINGS {
                    let (seq, rtt) = row.pong();
                    assert!(seq == 0 || rtt == time(seq), "halves of two pongs");
                    thread::yield_now();
                }
            });
            // No more in flight than a window tells apart.
            for seq in 1..=PINGS {
                let slowest = || receivers.map(|received| received.load(Relaxed)).into_iter().min();
                while slowest() < Some(seq.saturating_sub(WINDOW / 2)) {
                    thread::yield_now();
                }
                assert_eq!(row.open(), seq);
            }
        });
        assert_eq!((counted.into_inner(), row.received()), (PINGS, PINGS));
        for seq in PINGS - WINDOW + 1..=PINGS {
            let late = if seq % 3 == 0 { PingAnswer::Late } else { PingAnswer::Good };
            assert_eq!(row.answer(seq), late);
        }
    }

    #[test]
    fn table_may_be_empty() {
        let table = Table::in_memory(0).unwrap();
        assert!(table.rows().is_empty() && table.clocks().is_empty());
    }
}
