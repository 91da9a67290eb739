//! The system call `bpf`, for commands that aya does not support.

use std::{
    io,
    os::fd::{AsRawFd as _, BorrowedFd, RawFd},
};

use probe_common::batch::LIVE_MARK;

/// Flags of maps, from linux/bpf.h. The second lets the arrays in one map of maps differ in size.
pub(super) const BPF_F_MMAPABLE: u32 = 1 << 10;
pub(super) const BPF_F_INNER_MAP: u32 = 1 << 12;

/// Executes a command with its part of `union bpf_attr`; the kernel treats missing fields as zero.
///
/// # Safety
/// `A` must have the layout that the command expects. Each address among the attributes must be
/// valid during the call for all bytes that the command reads or writes there.
pub(super) unsafe fn bpf<A>(command: libc::c_int, attributes: &mut A) -> io::Result<libc::c_int> {
    let attributes: *mut A = attributes;
    // SAFETY: the pointer and the size belong to a value that outlives the call; the caller is responsible for pointers in it.
    match unsafe { libc::syscall(libc::SYS_bpf, command, attributes, size_of::<A>()) } {
        ..0 => Err(io::Error::last_os_error()),
        result => Ok(result as libc::c_int),
    }
}

/// Puts a map into an array of maps. Unlike aya's method, several threads can call this at once.
pub(super) fn set_inner_map(
    outer: BorrowedFd<'_>,
    index: u32,
    inner: BorrowedFd<'_>,
) -> io::Result<()> {
    const BPF_MAP_UPDATE_ELEM: libc::c_int = 2;
    #[repr(C)]
    struct Update {
        map: RawFd,
        reserved: u32,
        key: u64,
        value: u64,
    }
    let inner = inner.as_raw_fd();
    let mut update = Update {
        map: outer.as_raw_fd(),
        reserved: 0,
        key: (&raw const index) as u64,
        value: (&raw const inner) as u64,
    };
    // SAFETY: key and value outlive the call, which only reads them. In an array of maps, each has
    // four bytes.
    unsafe { bpf(BPF_MAP_UPDATE_ELEM, &mut update) }.map(drop)
}

/// `BPF_PROG_TEST_RUN` and its flag, of linux/bpf.h.
pub(super) const BPF_PROG_TEST_RUN: libc::c_int = 10;
const BPF_F_TEST_XDP_LIVE_FRAMES: u32 = 1 << 1;

/// `test` of `union bpf_attr`.
#[repr(C)]
#[derive(Default)]
pub(super) struct TestRun {
    pub program: RawFd,
    pub returned: u32,
    pub data_size_in: u32,
    pub data_size_out: u32,
    pub data_in: u64,
    pub data_out: u64,
    pub repeat: u32,
    pub duration: u32,
    pub context_size_in: u32,
    pub context_size_out: u32,
    pub context_in: u64,
    pub context_out: u64,
    pub flags: u32,
    pub cpu: u32,
    pub batch_size: u32,
    pub reserved: u32,
}

/// `struct xdp_md`: offsets into the data.
#[repr(C)]
#[derive(Default)]
struct Context {
    data: u32,
    data_end: u32,
    data_meta: u32,
    ingress_interface: u32,
    queue: u32,
    egress_interface: u32,
}

/// Runs a program over `count` live frames, each a copy of `frame`, which begins with [`LIVE_MARK`] bytes of metadata. The kernel
/// sends them in batches of `batch`; the last batch is always complete.
pub(super) fn run_live(
    program: BorrowedFd<'_>,
    frame: &[u8],
    count: u32,
    batch: u32,
) -> io::Result<()> {
    let context =
        Context { data: LIVE_MARK as u32, data_end: frame.len() as u32, ..Context::default() };
    let mut run = TestRun {
        program: program.as_raw_fd(),
        data_size_in: frame.len() as u32,
        data_in: frame.as_ptr() as u64,
        repeat: count,
        context_size_in: size_of::<Context>() as u32,
        context_in: (&raw const context) as u64,
        flags: BPF_F_TEST_XDP_LIVE_FRAMES,
        batch_size: batch,
        ..TestRun::default()
    };
    // SAFETY: `frame` and `context` have the given sizes, and the kernel only reads them. There are
    // no output buffers.
    unsafe { bpf(BPF_PROG_TEST_RUN, &mut run) }.map(|_| ())
}
