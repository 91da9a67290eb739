//! Attaches programs to interfaces, only by links.
//!
//! aya falls back to netlink if a link is refused, but a program attached by netlink would outlive the daemon.

use std::{
    ffi::{CStr, CString},
    io,
    os::fd::{AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd, RawFd},
    sync::Arc,
};

use aya::programs::{ProgramError, TcAttachType};
use probe_common::index::InterfaceIndex;
use rustix::{
    io::Errno,
    net::{AddressFamily, SocketFlags, SocketType, netdevice, socket_with},
};

use super::{LoadError, syscall::bpf};

/// A program on an interface or a tracepoint. Dropping it detaches the program; so does removing the interface.
#[derive(Debug)]
pub(super) struct ProgramLink {
    link: OwnedFd,
    /// The program and its interface when it was attached.
    attached: Option<LinkInfo>,
}

impl ProgramLink {
    fn new(link: OwnedFd) -> Self {
        let attached = info(&link);
        Self { link, attached }
    }

    /// Returns whether the program is still attached: any privileged process can detach or replace it. If the kernel does not
    /// answer, for example in a sandbox, it counts as attached.
    pub(super) fn is_intact(&self) -> bool {
        info(&self.link).is_none_or(|now| self.attached.is_none_or(|then| now == then))
    }

    /// Detaches the program.
    pub(super) fn detach(&self) {
        // It fails if the interface was removed, and the program with it.
        // SAFETY: the command's only attribute is the descriptor.
        let _ = unsafe { bpf(BPF_LINK_DETACH, &mut self.link.as_raw_fd()) };
    }
}

impl Drop for ProgramLink {
    /// Detaches explicitly, because a forked child may hold the descriptor until it executes its own program.
    fn drop(&mut self) {
        self.detach();
    }
}

/// The configured XDP mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum XdpMode {
    /// Native if the driver supports it, otherwise generic.
    #[default]
    Auto,
    /// In the driver, before the kernel creates a packet from the frame.
    Native,
    /// In the network stack, which works on any interface.
    Generic,
}

/// The mode in which an interface runs XDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// In the driver.
    Native,
    /// In the network stack.
    Generic,
}

impl Mode {
    /// Returns the value of a `receive` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Generic => "generic",
        }
    }

    /// Returns `XDP_FLAGS_*_MODE` of linux/if_link.h.
    const fn flags(self) -> u32 {
        match self {
            Self::Native => 1 << 2,
            Self::Generic => 1 << 1,
        }
    }
}

/// Why a program cannot be attached to an interface.
#[derive(Debug, thiserror::Error)]
pub enum AttachError {
    /// There is no such interface.
    #[error("no such interface: {0}")]
    NoInterface(String),
    /// Another program is attached.
    #[error("another XDP program is attached to {0}")]
    Busy(String),
    /// The programs are not loaded yet.
    #[error("the kernel still verifies the eBPF programs")]
    Loading,
    /// This kernel did not accept the program.
    #[error(transparent)]
    Unloaded(Arc<LoadError>),
    /// The kernel has neither links nor filters for TC.
    #[error("cannot attach a TC filter to {0}: {1}")]
    Filter(String, ProgramError),
    /// The kernel or the driver refuses.
    #[error("cannot attach to {interface}: {error}{}", advice(error))]
    Refused {
        /// The interface.
        interface: String,
        /// What the system call returned.
        error: io::Error,
    },
}

fn advice(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EOPNOTSUPP) => ": its driver has no XDP, or none with this MTU or with LRO",
        Some(libc::ERANGE | libc::EINVAL) => {
            ": its MTU or its number of queues may be too large for XDP, see the kernel's log"
        }
        _ => "",
    }
}

/// Returns the name of an interface; `None` if it does not exist.
pub(super) fn name_of(index: InterfaceIndex) -> io::Result<Option<String>> {
    // The ioctl works on any socket.
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?;
    match netdevice::index_to_name(socket, index.0) {
        Err(Errno::NODEV) => Ok(None),
        name => Ok(Some(name?)),
    }
}

/// Returns the index of an interface.
///
/// # Errors
/// If there is no interface with this name.
pub fn index_of(interface: &str) -> Result<InterfaceIndex, AttachError> {
    let missing = || AttachError::NoInterface(interface.to_owned());
    let name = CString::new(interface).map_err(|_| missing())?;
    // SAFETY: `name` ends with a NUL, and the call keeps no pointer to it.
    match unsafe { libc::if_nametoindex(name.as_ptr()) } {
        0 => Err(missing()),
        index => Ok(InterfaceIndex(index)),
    }
}

/// Attaches an XDP program.
pub(super) fn xdp(
    program: BorrowedFd<'_>,
    interface: &str,
    index: InterfaceIndex,
    want: XdpMode,
) -> Result<(Mode, ProgramLink), AttachError> {
    let try_mode = |mode: Mode| {
        create(program, index, BPF_XDP, mode.flags())
            .map(|link| (mode, link))
            .map_err(|error| explain(interface, error))
    };
    match want {
        XdpMode::Native => try_mode(Mode::Native),
        XdpMode::Generic => try_mode(Mode::Generic),
        XdpMode::Auto => match try_mode(Mode::Native) {
            Err(AttachError::Refused { error, .. }) => {
                tracing::info!(%interface, "{interface}: no native XDP: {error}{}", advice(&error));
                try_mode(Mode::Generic)
            }
            result => result,
        },
    }
}

/// Attaches a TC program: at ingress before those that are already there, which may let no later one see a packet, and at egress
/// after them.
pub(super) fn tc(
    program: BorrowedFd<'_>,
    interface: &str,
    index: InterfaceIndex,
    direction: TcAttachType,
) -> Result<ProgramLink, AttachError> {
    let (hook, flags) = match direction {
        TcAttachType::Ingress => (BPF_TCX_INGRESS, BPF_F_BEFORE),
        TcAttachType::Egress => (BPF_TCX_EGRESS, 0),
    };
    create(program, index, hook, flags).map_err(|error| explain(interface, error))
}

fn explain(interface: &str, error: io::Error) -> AttachError {
    let interface = interface.to_owned();
    match error.raw_os_error() {
        Some(libc::ENODEV) => AttachError::NoInterface(interface),
        // The first if it has the same mode, the second if it has the other mode.
        Some(libc::EBUSY | libc::EEXIST) => AttachError::Busy(interface),
        _ => AttachError::Refused { interface, error },
    }
}

/// `enum bpf_cmd` and `enum bpf_attach_type` of linux/bpf.h.
const BPF_OBJ_GET_INFO_BY_FD: libc::c_int = 15;
const BPF_RAW_TRACEPOINT_OPEN: libc::c_int = 17;
const BPF_LINK_CREATE: libc::c_int = 28;
const BPF_LINK_DETACH: libc::c_int = 34;
const BPF_XDP: u32 = 37;
const BPF_TCX_INGRESS: u32 = 46;
const BPF_TCX_EGRESS: u32 = 47;
const BPF_F_BEFORE: u32 = 1 << 3;

/// `link_create` of `union bpf_attr`; the kernel treats missing fields as zero.
#[repr(C)]
struct LinkCreate {
    program: RawFd,
    interface: u32,
    attach_type: u32,
    flags: u32,
}

/// Attaches a program by a link. Links for XDP exist since Linux 5.9, those for TC since 6.6.
fn create(
    program: BorrowedFd<'_>,
    interface: InterfaceIndex,
    attach_type: u32,
    flags: u32,
) -> io::Result<ProgramLink> {
    let mut attributes =
        LinkCreate { program: program.as_raw_fd(), interface: interface.0, attach_type, flags };
    // SAFETY: the attributes contain no address.
    let link = unsafe { bpf(BPF_LINK_CREATE, &mut attributes) }?;
    // SAFETY: the kernel has just created this descriptor, and nothing else owns it.
    Ok(ProgramLink::new(unsafe { OwnedFd::from_raw_fd(link) }))
}

/// `raw_tracepoint` of `union bpf_attr`.
#[repr(C)]
struct RawTracepoint {
    name: u64,
    program: RawFd,
    reserved: u32,
}

/// Attaches a program to a tracepoint of the kernel.
pub(super) fn tracepoint(program: BorrowedFd<'_>, name: &CStr) -> io::Result<ProgramLink> {
    let mut attributes =
        RawTracepoint { name: name.as_ptr() as u64, program: program.as_raw_fd(), reserved: 0 };
    // SAFETY: `name` ends with a NUL and outlives the call, which only reads it.
    let link = unsafe { bpf(BPF_RAW_TRACEPOINT_OPEN, &mut attributes) }?;
    // SAFETY: the kernel has just created this descriptor, and nothing else owns it.
    Ok(ProgramLink::new(unsafe { OwnedFd::from_raw_fd(link) }))
}

/// `struct bpf_link_info` for the link of an interface.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LinkInfo {
    kind: u32,
    link: u32,
    program: u32,
    reserved: u32,
    /// 0 after the program was detached.
    interface: u32,
    rest: [u32; 3],
}

/// `info` of `union bpf_attr`.
#[repr(C)]
struct GetInfo {
    link: RawFd,
    size: u32,
    info: u64,
}

fn info(link: &OwnedFd) -> Option<LinkInfo> {
    let mut info = LinkInfo::default();
    let mut get = GetInfo {
        link: link.as_raw_fd(),
        size: size_of::<LinkInfo>() as u32,
        info: (&raw mut info) as u64,
    };
    // SAFETY: the kernel writes at most `size` bytes to `info`, which consists of integers. For the
    // link of a tracepoint, `info` holds the address of a buffer for its name, which is null here.
    unsafe { bpf(BPF_OBJ_GET_INFO_BY_FD, &mut get) }.ok()?;
    Some(info)
}
