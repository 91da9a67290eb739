//! The BPF maps. The loader finds them by name, and overrides `max_entries` where it depends on the
//! machine or the configuration.

use core::arch::asm;

use aya_ebpf::{
    bindings::{BPF_F_INNER_MAP, BPF_F_MMAPABLE},
    btf_maps::{self, ArrayOfMaps},
    helpers::{bpf_get_smp_processor_id, bpf_ktime_get_ns},
    macros::{btf_map, map},
    maps::{Array, LpmTrie, PerCpuArray, RingBuf, lpm_trie},
};
use probe_common::{
    address::Address,
    batch::Batch,
    beat::BeatFate,
    clock::HostClock,
    directory::{self, Bucket, BucketWords, DirectoryKey, ServiceRows},
    host::HostCheck,
    limit::{Limit, SOURCE_LIMITS, source_limit},
    maps::{Fate, Histogram, Hop, ProbePolicy, Reflection, Reflector, Settings},
    pages::{
        DIRECTORY_BOUNDS, GROUP_PAGES, PAGE_GROUPS, PAGE_ROWS, ROW_PAGES, TablePage, TablePageWords,
    },
    row::Row,
    simulation::{Reply, Simulation},
    siphash::Key,
};

use crate::frame::Foreign;

/// The table, in pages: one [`Entry`] for each target.
#[btf_map]
static ROWS: ArrayOfMaps<RowPageMap, { ROW_PAGES as usize }> = ArrayOfMaps::new();
type RowPageMap = btf_maps::Array<TablePageWords, 1, { BPF_F_MMAPABLE as usize }>;

/// The probe policy of each class, indexed by [`Row::class`].
#[map]
pub static CLASSES: Array<ProbePolicy> = Array::with_max_entries(1, 0);

/// The next hops, indexed by [`Row::hop`]. Entry 0 is unused.
#[map]
pub static HOPS: Array<Hop> = Array::with_max_entries(1, BPF_F_MMAPABLE);

/// The pings that are due, in one batch per CPU.
#[map]
pub static BATCHES: Array<Batch> = Array::with_max_entries(1, BPF_F_MMAPABLE);

/// The settings of this monitor. An update is not atomic: a pong that arrives in the moment in
/// which the keys change may be taken for a forged one.
#[map]
pub static SETTINGS: Array<Settings> = Array::with_max_entries(1, 0);

/// When `receive_tc` stops handling packets, in monotonic ns; 0 means never. A TC filter outlives a
/// killed daemon, and must not go on consuming beats.
#[map]
pub static LEASE: Array<u64> = Array::with_max_entries(1, 0);

/// Until when beats may be acknowledged, in monotonic ns. The prober renews it.
#[map]
pub static ACK_LEASE: Array<u64> = Array::with_max_entries(1, 0);

/// The number of acks.
#[map]
pub static ACKS: PerCpuArray<u64> = PerCpuArray::with_max_entries(1, 0);

/// The number of frames that are neither IP nor ARP. A veth counts most of them as dropped.
#[map]
pub static STRAYS: PerCpuArray<u64> = PerCpuArray::with_max_entries(1, 0);

/// Pongs by fate.
#[map]
pub static FATES: PerCpuArray<u64> = PerCpuArray::with_max_entries(Fate::ALL.len() as u32, 0);

/// Beats by fate.
#[map]
pub static BEATS: PerCpuArray<u64> = PerCpuArray::with_max_entries(BeatFate::ALL.len() as u32, 0);

/// Rate-limits the invalid packets that pass to the sockets.
#[map]
pub static LIMIT: PerCpuArray<Limit> = PerCpuArray::with_max_entries(1, 0);

/// The row number of each service, keyed by host identity and service identity.
#[btf_map]
static SERVICES: ArrayOfMaps<DirectoryMap, { DIRECTORY_BOUNDS.len() }> = ArrayOfMaps::new();
type DirectoryMap =
    btf_maps::Array<BucketWords, 1, { (BPF_F_MMAPABLE | BPF_F_INNER_MAP) as usize }>;

/// Round-trip times by group, in pages.
#[btf_map]
static RTT: ArrayOfMaps<HistogramMap, { GROUP_PAGES as usize }> = ArrayOfMaps::new();
// The value is an array of words, as in `ROWS`. If the inner map's template has a struct as its
// value, Linux 6.1 rejects inner maps that were created without BTF.
type HistogramMap =
    btf_maps::PerCpuArray<[u64; size_of::<Histogram>() / 8], { PAGE_GROUPS as usize }>;

/// Rate-limits STAMP requests per source, because they are unauthenticated.
#[map]
pub static SOURCES: PerCpuArray<Limit> = PerCpuArray::with_max_entries(SOURCE_LIMITS, 0);

/// The settings of the reflector.
#[map]
pub static REFLECTOR: Array<Reflector> = Array::with_max_entries(1, 0);

/// This machine's addresses and local prefixes. IPv4 is mapped into IPv6, as in [`Address`].
#[map]
pub static LOCAL: LpmTrie<[u64; 2], u8> = LpmTrie::with_max_entries(1, 0);

/// The reflector's counters, indexed by [`Reflection`].
#[map]
pub static REFLECTIONS: PerCpuArray<u64> =
    PerCpuArray::with_max_entries(Reflection::ALL.len() as u32, 0);

/// The fleet that is simulated.
#[map]
pub static SIMULATION: Array<Simulation> = Array::with_max_entries(1, 0);

/// The simulated fleet's counters, indexed by [`Reply`].
#[map]
pub static REPLIES: PerCpuArray<u64> = PerCpuArray::with_max_entries(Reply::ALL.len() as u32, 0);

/// The answers to the simulated agents.
#[map]
pub static ANSWERS: RingBuf = RingBuf::with_byte_size(1, 0);

/// What the table holds for one target.
pub type Entry = (&'static Row, &'static HostClock, &'static HostCheck);

/// Returns the entry with this number, if its page exists.
#[inline(always)]
pub fn row(number: u32) -> Option<Entry> {
    let page = ROWS.get_value_ptr_mut(number / PAGE_ROWS, &0)?;
    #[expect(clippy::cast_ptr_alignment, reason = "the value of a mappable array begins a page")]
    // SAFETY: the value has the size and the alignment of a page, which consists of atomics. Pages
    // are never removed.
    let page = unsafe { &*page.cast::<TablePage>() };
    let index = (number % PAGE_ROWS) as usize;
    Some((&page.base.rows[index], &page.base.clocks[index], &page.hosts[index]))
}

/// Returns the entry of a service, and the row of its host. The caller must compare the identity
/// in the service's row.
#[inline(always)]
pub fn service(identity: &[u64; 2]) -> Option<(Entry, &'static Row)> {
    let key = DirectoryKey::of(*identity);
    // The largest parts come first, because they have most services if they exist.
    const { assert!(DIRECTORY_BOUNDS.len() == 4) };
    let (service, host) = find_in::<2>(key)
        .or_else(|| find_in::<3>(key))
        .or_else(|| find_in::<1>(key))
        .or_else(|| find_in::<0>(key))?;
    let entry @ (own, _, check) = row(service.0)?;
    let (host, ..) = row(host.0)?;
    // BPF has no prefetch, but the cache misses of consecutive volatile loads overlap.
    let _ = (own.class(), check.ack_permit(), host.hop());
    Some((entry, host))
}

#[inline(always)]
fn find_in<const PART: usize>(key: DirectoryKey) -> Option<ServiceRows> {
    let number = key.bucket(const { directory::buckets(PART) });
    let bucket = SERVICES.get_value_ptr_mut(PART as u32, &number)?;
    // SAFETY: a bucket consists of these words, as atomics. Parts are never removed.
    unsafe { &*bucket.cast::<Bucket>() }.get(key)
}

/// Returns whether the daemon has renewed its [`LEASE`] in time.
#[inline(always)]
pub fn is_leased() -> bool {
    LEASE.get(0).is_some_and(|&until| until == 0 || now() < until)
}

/// Returns whether the [`ACK_LEASE`] holds at `now`.
#[inline(always)]
pub fn may_ack(now: u64) -> bool {
    ACK_LEASE.get(0).is_some_and(|&until| now < until)
}

/// Returns whether an address belongs to this host.
#[inline(always)]
pub fn is_local(address: Address) -> bool {
    /// The key is packed, and the verifier requires words on the stack to be aligned.
    #[repr(C, align(8))]
    struct Aligned(u32, lpm_trie::Key<[u64; 2]>);

    let key = Aligned(0, lpm_trie::Key::new(128, address.0));
    LOCAL.get(&key.1).is_some()
}

/// Adds one to a counter.
#[inline(always)]
pub fn count(counters: &PerCpuArray<u64>, index: u32) {
    if let Some(counter) = counters.get_ptr_mut(index) {
        // SAFETY: the kernel gave a pointer to this CPU's own value, and no other program that
        // counts runs on this CPU before this one has ended.
        unsafe { *counter += 1 };
    }
}

/// Returns a group's histogram of round-trip times on this CPU; `None` if its page does not exist.
#[inline(always)]
pub fn histogram(group: u32) -> Option<&'static mut Histogram> {
    let histogram = RTT.get_value_ptr_mut(group / PAGE_GROUPS, &(group % PAGE_GROUPS))?;
    // SAFETY: as in `count`; a histogram consists of exactly these words.
    Some(unsafe { &mut *histogram.cast::<Histogram>() })
}

/// Adds a round-trip time to a histogram.
#[inline(always)]
pub fn observe(histogram: &mut Histogram, mut rtt_ns: u32) {
    // SAFETY: a 32-bit move of a register to itself. It zero-extends the value, whose upper bound
    // older verifiers would otherwise lose.
    unsafe { asm!("{0} = {0}", inout(wreg) rtt_ns, options(pure, nomem, nostack)) };
    histogram.observe(rtt_ns);
}

/// Passes a rate-limited sample of invalid packets to the sockets, which count and log them.
/// Returns `fate` for the excess, which the caller counts and drops.
#[inline(always)]
pub fn limited<F>(fate: F) -> Result<F, Foreign> {
    let limit = LIMIT.get_ptr_mut(0).ok_or(Foreign)?;
    // SAFETY: as in `count`.
    let limit = unsafe { &mut *limit };
    if limit.allows(now()) { Err(Foreign) } else { Ok(fate) }
}

/// Returns whether this source may send one more request at `now`.
#[inline(always)]
pub fn allows(source: Address, key: &Key, now: u64) -> bool {
    let limit = SOURCES.get_ptr_mut(source_limit(source, key));
    // SAFETY: as in `count`.
    limit.is_some_and(|limit| unsafe { &mut *limit }.allows(now))
}

/// Returns the pings that are due on this CPU.
#[inline(always)]
pub fn batch() -> Option<&'static Batch> {
    // SAFETY: the helper takes no argument and touches no memory.
    BATCHES.get(unsafe { bpf_get_smp_processor_id() })
}

/// Returns the monotonic clock, ns.
#[inline(always)]
pub fn now() -> u64 {
    // SAFETY: the helper takes no argument and touches no memory.
    unsafe { bpf_ktime_get_ns() }
}
