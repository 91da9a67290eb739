//! An `AF_PACKET` socket: whole Ethernet frames, with the kernel's time of each.

use std::{
    io,
    mem::{self, MaybeUninit, size_of},
    os::fd::AsRawFd,
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};
use socket2::{Domain, MaybeUninitSlice, MsgHdrMut, SockAddr, SockAddrStorage, Socket, Type};

use crate::net::{Namespace, WIRE};

/// All frames of the wire's end in one namespace.
#[derive(Debug)]
pub struct Frames(Socket);

/// A frame as it was received.
#[derive(Clone, Debug)]
pub struct Frame {
    /// From its destination's MAC address on.
    pub bytes: Vec<u8>,
    /// When it was received: ns of the monotonic clock.
    pub time: u64,
    /// The same time as the kernel gave it, since the Unix epoch.
    pub wall_time: Duration,
    /// Whether its checksum is left for a network card to fill in: a veth pair passes such frames on as they are.
    pub unfinished_checksum: bool,
}

impl Frames {
    /// Opens the socket at the namespace's end of the wire.
    pub fn open(namespace: &Namespace) -> Self {
        Self(
            namespace
                .enter(|| open(false))
                .unwrap_or_else(|error| panic!("packet socket: {error}")),
        )
    }

    /// Opens one that also sees the frames that leave. They get their time in the sender's system call, whatever else wants the CPU.
    pub fn open_both_ways(namespace: &Namespace) -> Self {
        let opened = namespace.enter(|| open(true));
        Self(opened.expect("a packet socket"))
    }

    /// Returns the next frame that arrived; `None` if none came in time.
    pub fn receive(&self, within: Duration) -> Option<Frame> {
        self.0.set_read_timeout(Some(within)).ok()?;
        let mut buffer = [MaybeUninit::zeroed(); 2048];
        let mut control = [MaybeUninit::zeroed(); 256];
        let (length, used) = {
            let mut buffers = [MaybeUninitSlice::new(&mut buffer)];
            let mut header = MsgHdrMut::new().with_buffers(&mut buffers).with_control(&mut control);
            let length = self.0.recvmsg(&mut header, 0).ok()?;
            (length, header.control_len())
        };
        let initialised = |bytes: &[MaybeUninit<u8>]| -> Vec<u8> {
            // SAFETY: every byte was zeroed above, at least.
            bytes.iter().map(|byte| unsafe { byte.assume_init() }).collect()
        };
        let mut frame = Frame {
            bytes: initialised(&buffer[..length]),
            time: 0,
            wall_time: Duration::ZERO,
            unfinished_checksum: false,
        };
        for (level, kind, data) in control_messages(&initialised(&control[..used])) {
            match (level, kind) {
                (libc::SOL_SOCKET, libc::SCM_TIMESTAMPNS) => {
                    frame.wall_time = wall_time(&data)?;
                    frame.time = monotonic(frame.wall_time)?;
                }
                (libc::SOL_PACKET, libc::PACKET_AUXDATA) => {
                    let status = u32::from_ne_bytes(*data.first_chunk()?);
                    frame.unfinished_checksum = status & libc::TP_STATUS_CSUMNOTREADY != 0;
                }
                _ => {}
            }
        }
        Some(frame)
    }

    /// Sends a frame as it is.
    pub fn send(&self, frame: &[u8]) -> io::Result<()> {
        self.0.send(frame).map(drop)
    }

    /// Sends frames by one system call. Returns how many the wire has taken.
    pub fn send_all(&self, frames: &[Vec<u8>]) -> usize {
        let parts = frames.iter().map(|frame| libc::iovec {
            iov_base: frame.as_ptr().cast_mut().cast(),
            iov_len: frame.len(),
        });
        let mut parts: Vec<_> = parts.collect();
        let messages = parts.iter_mut().map(|part| {
            // SAFETY: a header of zeroes is valid: it has no address, and no control messages.
            let mut message: libc::mmsghdr = unsafe { mem::zeroed() };
            message.msg_hdr.msg_iov = part;
            message.msg_hdr.msg_iovlen = 1;
            message
        });
        let mut messages: Vec<_> = messages.collect();
        let count = messages.len() as libc::c_uint;
        // SAFETY: headers, parts and frames live as long as the call, which only reads the frames.
        let sent = unsafe { libc::sendmmsg(self.0.as_raw_fd(), messages.as_mut_ptr(), count, 0) };
        usize::try_from(sent).unwrap_or(0)
    }
}

fn open(outgoing: bool) -> io::Result<Socket> {
    // No protocol yet: nothing is to be received before the socket is bound to the wire.
    let socket = Socket::new(Domain::PACKET, Type::RAW, None)?;
    set(&socket, libc::SOL_SOCKET, libc::SO_TIMESTAMPNS)?;
    set(&socket, libc::SOL_PACKET, libc::PACKET_AUXDATA)?;
    // What is sent here is not what was received: own answers would come back as pings otherwise.
    if !outgoing {
        set(&socket, libc::SOL_PACKET, libc::PACKET_IGNORE_OUTGOING)?;
    }
    socket.set_recv_buffer_size(16 << 20)?;
    let index = rustix::net::netdevice::name_to_index(&socket, WIRE)?;
    let mut storage = SockAddrStorage::zeroed();
    // SAFETY: a `sockaddr_ll` is an address, and zeroes are a valid one.
    let wire = unsafe { storage.view_as::<libc::sockaddr_ll>() };
    wire.sll_family = libc::AF_PACKET as u16;
    wire.sll_protocol = (libc::ETH_P_ALL as u16).to_be();
    wire.sll_ifindex = index as i32;
    let length = size_of::<libc::sockaddr_ll>() as libc::socklen_t;
    // SAFETY: the storage holds an address of that length.
    let address = unsafe { SockAddr::new(storage, length) };
    socket.bind(&address)?;
    Ok(socket)
}

fn set(socket: &Socket, level: i32, option: i32) -> io::Result<()> {
    let on: libc::c_int = 1;
    // SAFETY: the option's value is an `int`, which lives for the call.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            (&raw const on).cast(),
            size_of_val(&on) as libc::socklen_t,
        )
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Level, type and data of each control message (`cmsg(3)`).
fn control_messages(mut control: &[u8]) -> Vec<(i32, i32, Vec<u8>)> {
    const HEADER: usize = size_of::<libc::cmsghdr>();
    let mut messages = Vec::new();
    while let Some((header, _)) = control.split_first_chunk::<HEADER>() {
        let (length, rest) = header.split_at(size_of::<usize>());
        let length = usize::from_ne_bytes(length.try_into().unwrap_or_default());
        let (level, kind) = rest.split_at(size_of::<i32>());
        let number = |bytes: &[u8]| i32::from_ne_bytes(bytes.try_into().unwrap_or_default());
        let Some(data) = control.get(HEADER..length) else {
            break;
        };
        messages.push((number(level), number(kind), data.to_vec()));
        control = control.get(length.next_multiple_of(size_of::<usize>())..).unwrap_or_default();
    }
    messages
}

/// Reads the kernel's time of a frame, a `timespec` of the wall clock.
fn wall_time(timespec: &[u8]) -> Option<Duration> {
    let number = |at| Some(u64::from_ne_bytes(*timespec.get(at..)?.first_chunk()?));
    Some(Duration::new(number(0)?, number(8)? as u32))
}

/// Returns a time of the wall clock on the monotonic clock, ns.
fn monotonic(wall: Duration) -> Option<u64> {
    let clock = |id| {
        let now = clock_gettime(id);
        nanos(now.tv_sec, now.tv_nsec)
    };
    let age = clock(ClockId::Realtime) - wall.as_nanos() as i64;
    u64::try_from(clock(ClockId::Monotonic) - age).ok()
}

fn nanos(seconds: i64, nanos: i64) -> i64 {
    seconds * 1_000_000_000 + nanos
}
