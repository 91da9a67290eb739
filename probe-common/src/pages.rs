//! How the maps of a monitor grow with its fleet. A BPF map has a fixed size, so rows, histograms
//! and the directory of services are each divided into maps that the daemon adds when they are
//! needed.

use crate::{clock::HostClock, host::HostCheck, row::Row};

/// Rows in a page. All of its parts are then multiples of 64 KiB, the largest page size of a
/// supported CPU.
pub const PAGE_ROWS: u32 = 1 << 13;

/// The maximum number of pages of rows.
pub const ROW_PAGES: u32 = 1 << 9;

/// Consecutive rows of the table, and the clocks of their hosts.
#[repr(C)]
#[derive(Debug)]
pub struct RowPage {
    /// The rows.
    pub rows: [Row; PAGE_ROWS as usize],
    /// One for each row.
    pub clocks: [HostClock; PAGE_ROWS as usize],
}

/// A [`RowPage`] as the value of a map.
pub type RowPageWords = [u64; size_of::<RowPage>() / 8];

/// A page of the table, as the map `ROWS` holds it.
#[repr(C)]
#[derive(Debug)]
pub struct TablePage {
    /// The rows and the clocks.
    pub base: RowPage,
    /// One for each row.
    pub hosts: [HostCheck; PAGE_ROWS as usize],
}

/// A [`TablePage`] as the value of a map.
pub type TablePageWords = [u64; size_of::<TablePage>() / 8];

/// Groups in a page of round-trip time histograms.
pub const PAGE_GROUPS: u32 = 1 << 8;

/// The maximum number of pages of histograms.
pub const GROUP_PAGES: u32 = 1 << 8;

/// The directory of services consists of hash tables. Each has the services whose numbers are below
/// its bound, and not below the bound before. The bounds grow fast, because a lookup tries one map
/// after the other.
pub const DIRECTORY_BOUNDS: [u32; 4] = [1 << 12, 1 << 16, 1 << 20, 1 << 21];
