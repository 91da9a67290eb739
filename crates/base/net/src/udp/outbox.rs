//! Messages to send: one `sendmmsg` for many.

use std::{
    io, mem,
    net::{IpAddr, SocketAddr},
    os::fd::{AsRawFd, BorrowedFd},
};

use probe_common::icmp::ECHO;
use socket2::SockAddr;

use super::Via;

/// Space for two control messages: an address, and a traffic class.
const CONTROL: usize = 64;

/// A batch of messages to send, whose memory is reused. Each has up to `ROOM` bytes. It grows to the largest batch that it has held.
#[derive(Default)]
pub struct Outbox<const ROOM: usize = ECHO> {
    /// Allocated on demand, because each port has an outbox and a small fleet needs only a few slots.
    slots: Vec<SendSlot<ROOM>>,
    headers: Vec<libc::mmsghdr>,
    vectors: Vec<libc::iovec>,
    filled: usize,
}

#[repr(C, align(8))]
struct SendSlot<const ROOM: usize> {
    control: [u8; CONTROL],
    control_length: usize,
    to: SockAddr,
    bytes: [u8; ROOM],
    length: usize,
}

// SAFETY: the pointers in `headers` and `vectors` point into `slots`, which this outbox owns, and are set again before each use.
unsafe impl<const ROOM: usize> Send for Outbox<ROOM> {}

impl Outbox {
    /// Creates it for messages of the size of a ping.
    pub fn new() -> Self {
        Self::default()
    }
}

impl<const ROOM: usize> Outbox<ROOM> {
    /// Returns the number of its messages.
    pub fn len(&self) -> usize {
        self.filled
    }

    /// Adds a message to `to`, from the local address `from` if there is one. Does nothing if it has more than `ROOM` bytes.
    pub fn push(&mut self, to: SocketAddr, from: Option<IpAddr>, bytes: impl AsRef<[u8]>) {
        let via = Via { source: from, ..Via::default() };
        self.push_via(to, &via, bytes);
    }

    /// Adds a message with its own source address, interface or traffic class.
    pub fn push_via(&mut self, to: SocketAddr, via: &Via, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        if bytes.len() > ROOM {
            return;
        }
        if self.filled == self.slots.len() {
            self.slots.push(SendSlot {
                control: [0; CONTROL],
                control_length: 0,
                to: to.into(),
                bytes: [0; ROOM],
                length: 0,
            });
        }
        let slot = &mut self.slots[self.filled];
        slot.to = to.into();
        slot.bytes[..bytes.len()].copy_from_slice(bytes);
        slot.length = bytes.len();
        slot.control_length = write_via(&mut slot.control, via, to.is_ipv6());
        self.filled += 1;
    }

    /// Returns the destination of a message by its number.
    pub fn destination(&self, number: usize) -> Option<SocketAddr> {
        self.slots[..self.filled].get(number)?.to.as_socket()
    }

    /// Removes all messages.
    pub fn clear(&mut self) {
        self.filled = 0;
    }

    pub(super) fn empty_into(&mut self, socket: BorrowedFd<'_>, from: usize) -> io::Result<usize> {
        self.point();
        let rest = self.headers.get_mut(from..).unwrap_or_default();
        if rest.is_empty() {
            return Ok(0);
        }
        // SAFETY: every header points to memory in `slots`, with its length.
        let sent = unsafe {
            libc::sendmmsg(
                socket.as_raw_fd(),
                rest.as_mut_ptr(),
                rest.len() as u32,
                libc::MSG_DONTWAIT as _,
            )
        };
        usize::try_from(sent).map_err(|_| io::Error::last_os_error())
    }

    fn point(&mut self) {
        self.vectors.clear();
        self.headers.clear();
        let filled = &mut self.slots[..self.filled];
        self.vectors.extend(filled.iter_mut().map(|slot| libc::iovec {
            iov_base: slot.bytes.as_mut_ptr().cast(),
            iov_len: slot.length,
        }));
        for (slot, vector) in filled.iter_mut().zip(&mut self.vectors) {
            // SAFETY: a header of zeros is valid: it has no buffers.
            let mut header: libc::mmsghdr = unsafe { mem::zeroed() };
            // The kernel only reads the address.
            header.msg_hdr.msg_name = slot.to.as_ptr().cast_mut().cast();
            header.msg_hdr.msg_namelen = slot.to.len();
            header.msg_hdr.msg_iov = vector;
            header.msg_hdr.msg_iovlen = 1;
            if slot.control_length > 0 {
                header.msg_hdr.msg_control = slot.control.as_mut_ptr().cast();
                header.msg_hdr.msg_controllen = slot.control_length as _;
            }
            self.headers.push(header);
        }
    }
}

/// Writes the control messages for a datagram, and returns their length.
fn write_via(control: &mut [u8; CONTROL], via: &Via, is_ipv6: bool) -> usize {
    let length = match via.source {
        None if via.interface == 0 => 0,
        source if source.map_or(is_ipv6, |source| source.is_ipv6()) => {
            // SAFETY: it consists of integers, so zeros are valid.
            let mut info: libc::in6_pktinfo = unsafe { mem::zeroed() };
            if let Some(IpAddr::V6(source)) = source {
                info.ipi6_addr.s6_addr = source.octets();
            }
            info.ipi6_ifindex = via.interface as _;
            write_control(control, libc::SOL_IPV6, libc::IPV6_PKTINFO, info)
        }
        source => {
            // SAFETY: it consists of integers, so zeros are valid.
            let mut info: libc::in_pktinfo = unsafe { mem::zeroed() };
            if let Some(IpAddr::V4(source)) = source {
                info.ipi_spec_dst.s_addr = source.to_bits().to_be();
            }
            info.ipi_ifindex = via.interface as _;
            write_control(control, libc::SOL_IP, libc::IP_PKTINFO, info)
        }
    };
    let Some(traffic_class) = via.traffic_class else {
        return length;
    };
    let (level, kind) =
        if is_ipv6 { (libc::SOL_IPV6, libc::IPV6_TCLASS) } else { (libc::SOL_IP, libc::IP_TOS) };
    length + write_control(&mut control[length..], level, kind, i32::from(traffic_class))
}

/// Writes one control message to the start of `control`, and returns its length.
fn write_control<T: Copy>(control: &mut [u8], level: i32, kind: i32, value: T) -> usize {
    // SAFETY: it accesses no memory.
    let length = unsafe { libc::CMSG_LEN(size_of::<T>() as u32) } as usize;
    // SAFETY: likewise.
    let space = unsafe { libc::CMSG_SPACE(size_of::<T>() as u32) } as usize;
    assert!(space <= control.len(), "a control message must fit");
    // SAFETY: its fields are numbers, so zeros are valid. Some C libraries have private padding, so it cannot be written as a
    // literal.
    let mut head: libc::cmsghdr = unsafe { std::mem::zeroed() };
    head.cmsg_len = length as _;
    head.cmsg_level = level;
    head.cmsg_type = kind;
    let (to, data) = control.split_at_mut(length - size_of::<T>());
    let to = to.as_mut_ptr().cast::<libc::cmsghdr>();
    // SAFETY: the data of a control message follow its header, so there is room for the header before them.
    unsafe { to.write_unaligned(head) };
    // SAFETY: the assertion above ensures that there is room for the value.
    unsafe { data.as_mut_ptr().cast::<T>().write_unaligned(value) };
    space
}
