//! Received datagrams: one `recvmmsg` for many, with the control messages that contain time and destination.

use std::{
    io, mem,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    os::fd::{AsRawFd, BorrowedFd},
};

use heartprobe_os::clock;
use heartprobe_time::Moment;
use probe_common::index::InterfaceIndex;
use socket2::{SockAddr, SockAddrStorage};

/// Longer than any message, so that too long datagrams are recognised.
const MESSAGE_ROOM: usize = 128;

/// Space for control messages: a time, an address, a count.
const CONTROL: usize = 128;

/// A reusable batch of received datagrams. It keeps the first `ROOM` bytes of each.
pub struct Inbox<const ROOM: usize = MESSAGE_ROOM> {
    slots: Box<[ReceiveSlot<ROOM>]>,
    headers: Vec<libc::mmsghdr>,
    vectors: Vec<libc::iovec>,
    filled: usize,
    /// The real-time clock minus the monotonic clock, ns.
    offset: u64,
    /// When the batch was read.
    read_at: Moment,
}

#[repr(C, align(8))]
struct ReceiveSlot<const ROOM: usize> {
    control: [u8; CONTROL],
    name: libc::sockaddr_storage,
    bytes: [u8; ROOM],
}

/// One received datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceivedDatagram<'a> {
    /// Its first bytes. An oversized datagram is truncated, but stays longer than any valid message.
    pub bytes: &'a [u8],
    /// Its whole length, if it is UDP.
    pub length: usize,
    /// Its source.
    pub source: SocketAddr,
    /// Its destination address, if the socket has `local_address`.
    pub local: Option<IpAddr>,
    /// The interface by which it arrived, if the socket has `local_address`.
    pub interface: InterfaceIndex,
    /// The time to live or hop limit that it arrived with, if the socket was told to [report](super::Socket::report_ttl) it.
    pub ttl: Option<u8>,
    /// When the kernel received it.
    pub received: Moment,
    /// The receive time on the real-time clock, ns since the Unix epoch.
    pub received_realtime: u64,
}

// SAFETY: the pointers in `headers` and `vectors` point into `slots`, which this inbox owns, and are set again before each use.
unsafe impl<const ROOM: usize> Send for Inbox<ROOM> {}

impl Inbox {
    /// Creates it with room for `size` messages.
    pub fn new(size: usize) -> Self {
        Self::with_room(size)
    }
}

impl<const ROOM: usize> Inbox<ROOM> {
    /// Creates it with room for `size` datagrams.
    pub fn with_room(size: usize) -> Self {
        let slot = || ReceiveSlot {
            control: [0; CONTROL],
            // SAFETY: a socket address of zeros is valid: it has no family.
            name: unsafe { mem::zeroed() },
            bytes: [0; ROOM],
        };
        Self {
            slots: (0..size).map(|_| slot()).collect(),
            headers: Vec::with_capacity(size),
            vectors: Vec::with_capacity(size),
            filled: 0,
            offset: 0,
            read_at: Moment(0),
        }
    }

    /// Returns the datagrams of the last batch.
    pub fn datagrams(&self) -> impl Iterator<Item = ReceivedDatagram<'_>> {
        let filled = self.slots.iter().zip(&self.headers).take(self.filled);
        // SAFETY: `fill` has had the kernel fill these headers, each with the buffers of its slot.
        filled.filter_map(|(slot, header)| unsafe { self.datagram(slot, header) })
    }

    pub(super) fn fill(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        self.filled = 0;
        self.point();
        // SAFETY: every header points to memory in `slots`, with its length.
        let result = unsafe {
            libc::recvmmsg(
                socket.as_raw_fd(),
                self.headers.as_mut_ptr(),
                self.headers.len() as u32,
                (libc::MSG_DONTWAIT | libc::MSG_TRUNC) as _,
                std::ptr::null_mut(),
            )
        };
        self.filled = match usize::try_from(result) {
            Ok(count) => count,
            Err(_) => match io::Error::last_os_error() {
                error if error.kind() == io::ErrorKind::WouldBlock => 0,
                error => return Err(error),
            },
        };
        self.offset = clock::offset();
        self.read_at = clock::monotonic();
        Ok(self.filled)
    }

    /// Points every header at its slot, because the kernel has changed the lengths.
    fn point(&mut self) {
        self.vectors.clear();
        self.headers.clear();
        self.vectors.extend(
            self.slots.iter_mut().map(|slot| libc::iovec {
                iov_base: slot.bytes.as_mut_ptr().cast(),
                iov_len: ROOM,
            }),
        );
        for (slot, vector) in self.slots.iter_mut().zip(&mut self.vectors) {
            // SAFETY: a header of zeros is valid: it has no buffers.
            let mut header: libc::mmsghdr = unsafe { mem::zeroed() };
            header.msg_hdr.msg_name = (&raw mut slot.name).cast();
            header.msg_hdr.msg_namelen = size_of::<libc::sockaddr_storage>() as u32;
            header.msg_hdr.msg_iov = vector;
            header.msg_hdr.msg_iovlen = 1;
            header.msg_hdr.msg_control = slot.control.as_mut_ptr().cast();
            header.msg_hdr.msg_controllen = CONTROL as _;
            self.headers.push(header);
        }
    }

    /// Returns the datagram in a slot.
    ///
    /// # Safety
    /// The kernel must have filled `header`, with the control buffer of `slot`.
    unsafe fn datagram<'a>(
        &self,
        slot: &'a ReceiveSlot<ROOM>,
        header: &libc::mmsghdr,
    ) -> Option<ReceivedDatagram<'a>> {
        let source = socket_address(&slot.name, header.msg_hdr.msg_namelen)?;
        let mut datagram = ReceivedDatagram {
            bytes: &slot.bytes[..ROOM.min(header.msg_len as usize)],
            length: header.msg_len as usize,
            source,
            local: None,
            interface: InterfaceIndex::default(),
            ttl: None,
            received: self.read_at,
            received_realtime: self.read_at.0.wrapping_add(self.offset),
        };
        // SAFETY: the caller guarantees a filled header, and its control buffer is borrowed.
        for control in unsafe { controls(&header.msg_hdr) } {
            if let (libc::SOL_SOCKET, libc::SCM_TIMESTAMPNS, data) = control
                && let Some(time) = plain::<libc::timespec>(data)
            {
                let realtime = time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64;
                datagram.received_realtime = realtime;
                datagram.received = monotonic(realtime, self.offset, self.read_at);
            } else if let Some((local, interface)) = destination(control) {
                datagram.local = Some(local);
                datagram.interface = interface;
            } else if let (libc::SOL_IP, libc::IP_TTL, data)
            | (libc::SOL_IPV6, libc::IPV6_HOPLIMIT, data) = control
            {
                datagram.ttl = plain::<u32>(data).map(|ttl| ttl as u8);
            }
        }
        Some(datagram)
    }
}

/// Converts a real-time timestamp of the kernel to monotonic time. The result is capped at `read_at`, so a step of the real-time clock
/// cannot date a pong after it was read.
fn monotonic(realtime: u64, offset: u64, read_at: Moment) -> Moment {
    Moment(realtime.wrapping_sub(offset)).min(read_at)
}

/// A type for which any bytes are valid.
///
/// # Safety
/// The type must be plain old data.
pub(super) unsafe trait Plain: Copy {}
// SAFETY: it consists of integers.
unsafe impl Plain for libc::timespec {}
// SAFETY: likewise.
unsafe impl Plain for libc::in_pktinfo {}
// SAFETY: likewise.
unsafe impl Plain for libc::in6_pktinfo {}
// SAFETY: likewise.
unsafe impl Plain for libc::sock_extended_err {}
// SAFETY: likewise.
unsafe impl Plain for u32 {}

pub(super) fn plain<T: Plain>(data: &[u8]) -> Option<T> {
    // SAFETY: there are enough bytes, and any bytes are a valid `T`.
    (data.len() >= size_of::<T>()).then(|| unsafe { data.as_ptr().cast::<T>().read_unaligned() })
}

/// Returns the control messages of a header that the kernel has filled: level, type, data.
///
/// # Safety
/// The kernel must have filled the header, and its control buffer must stay alive and unchanged
/// while the header is borrowed.
pub(super) unsafe fn controls(header: &libc::msghdr) -> impl Iterator<Item = (i32, i32, &[u8])> {
    // SAFETY: the kernel wrote valid control messages, with the length in the header.
    let mut next = unsafe { libc::CMSG_FIRSTHDR(header) };
    std::iter::from_fn(move || {
        let message = next;
        if message.is_null() {
            return None;
        }
        // SAFETY: as above; the pointer is that of the header.
        next = unsafe { libc::CMSG_NXTHDR(header, message) };
        // SAFETY: as above.
        let head = unsafe { &*message };
        // SAFETY: as above.
        let data = unsafe { libc::CMSG_DATA(message) };
        let offset = data as usize - message as usize;
        let length: usize = head.cmsg_len as _;
        // SAFETY: the data have the length in the control message, without its header.
        let data = unsafe { std::slice::from_raw_parts(data, length - offset) };
        Some((head.cmsg_level, head.cmsg_type, data))
    })
}

/// Returns the address that a datagram was sent to, and the interface by which it arrived, if this control message has them.
pub(super) fn destination(
    (level, kind, data): (i32, i32, &[u8]),
) -> Option<(IpAddr, InterfaceIndex)> {
    match (level, kind) {
        (libc::SOL_IP, libc::IP_PKTINFO) => {
            let info = plain::<libc::in_pktinfo>(data)?;
            let to = Ipv4Addr::from_bits(u32::from_be(info.ipi_addr.s_addr));
            Some((to.into(), InterfaceIndex(info.ipi_ifindex as u32)))
        }
        (libc::SOL_IPV6, libc::IPV6_PKTINFO) => {
            let info = plain::<libc::in6_pktinfo>(data)?;
            let to = Ipv6Addr::from(info.ipi6_addr.s6_addr);
            Some((to.into(), InterfaceIndex(info.ipi6_ifindex)))
        }
        _ => None,
    }
}

pub(super) fn socket_address(name: &libc::sockaddr_storage, length: u32) -> Option<SocketAddr> {
    let mut storage = SockAddrStorage::zeroed();
    // SAFETY: both are a `sockaddr_storage`.
    unsafe { *storage.view_as::<libc::sockaddr_storage>() = *name };
    // SAFETY: the whole storage is initialised, and `as_socket` ignores the length.
    let address = unsafe { SockAddr::new(storage, length) };
    address.as_socket()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_set_back_makes_no_pong_late() {
        let boot = 1_700_000_000_000_000_000;
        let second = 1_000_000_000;
        let received = Moment(5 * second);
        let read_at = received + 40_000;
        let stamp = boot + received.0;
        assert_eq!(monotonic(stamp, boot, read_at), received);
        assert_eq!(monotonic(stamp, boot - 3600 * second, read_at), read_at);
        // The clock was set forward by more than the machine's uptime: there is no time before its start.
        assert_eq!(monotonic(stamp, boot + 3600 * second, read_at), read_at);
    }
}
