//! Connected sockets for probes. They never block. A TCP connection that is still open ends with a
//! reset, so that neither side keeps a socket in `TIME_WAIT`.

use std::{
    io,
    net::SocketAddr,
    os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd},
    time::Duration,
};

use heartprobe_values::egress::Egress;
use rustix::{
    buffer::spare_capacity,
    event::{
        Timespec,
        epoll::{self, EventFlags},
    },
    io::Errno,
};
use socket2::{Domain, Socket, Type};

use crate::udp::{Rejection, rejection, set_option};

/// Events for one system call.
const EVENTS: usize = 256;

/// What a socket is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// A TCP handshake, after which nothing is sent. Its last ACK is held back: the reset overtakes
    /// it, and the server program is not woken.
    Handshake,
    /// A TCP connection.
    Stream,
    /// UDP, from a random port.
    Datagram,
}

/// How a connection is made.
#[derive(Clone, Copy, Debug)]
pub struct ConnectOptions<'a> {
    /// Source, interface and DSCP.
    pub egress: &'a Egress,
    /// The type of service or traffic class, unless `egress` has one.
    pub traffic_class: u8,
    /// What the socket is used for.
    pub transport: Transport,
    /// The TTL of the SYN, for tracing the path.
    pub ttl: Option<u8>,
    /// Descriptors from this number on are left to the rest of the process.
    pub descriptors: i32,
}

/// A connection, from its first SYN on.
#[derive(Debug)]
pub struct Connection {
    socket: Socket,
    transport: Transport,
}

/// The kernel's measurement of a handshake.
#[derive(Clone, Copy, Debug)]
pub enum Handshake {
    /// The first SYN was answered after this time.
    Took(Duration),
    /// The SYN was repeated, and the answer arrived this long ago.
    Repeated(Duration),
}

impl Connection {
    /// Opens a socket and connects it. For TCP, that sends the SYN.
    ///
    /// # Errors
    /// If this machine cannot: it lacks a descriptor, a port, a route, the source address or the interface.
    pub fn open(to: SocketAddr, options: &ConnectOptions<'_>) -> io::Result<Self> {
        let transport = options.transport;
        let kind = if transport == Transport::Datagram { Type::DGRAM } else { Type::STREAM };
        let socket = Socket::new(Domain::for_address(to), kind.nonblocking(), None)?;
        // The kernel hands out the lowest free number.
        if socket.as_raw_fd() >= options.descriptors {
            return Err(io::Error::from_raw_os_error(libc::EMFILE));
        }
        let set = |level, name, value: u8| set_option(socket.as_fd(), level, name, value.into());
        let (level, class_option, ttl_option, errors_option) = if to.is_ipv6() {
            (libc::SOL_IPV6, libc::IPV6_TCLASS, libc::IPV6_UNICAST_HOPS, libc::IPV6_RECVERR)
        } else {
            (libc::SOL_IP, libc::IP_TOS, libc::IP_TTL, libc::IP_RECVERR)
        };
        if transport == Transport::Datagram {
            set(level, errors_option, 1)?;
        } else {
            socket.set_linger(Some(Duration::ZERO))?;
        }
        let egress = options.egress;
        match egress.traffic_class().unwrap_or(options.traffic_class) {
            0 => {}
            traffic_class => set(level, class_option, traffic_class)?,
        }
        if let Some(ttl) = options.ttl {
            set(level, ttl_option, ttl)?;
        }
        if let Some(interface) = &egress.interface {
            socket.bind_device(Some(interface.as_bytes()))?;
        }
        if let Some(source) = egress.source {
            // Otherwise `bind` takes a port that no connection to another target can share.
            set(libc::SOL_IP, libc::IP_BIND_ADDRESS_NO_PORT, 1)?;
            socket.bind(&SocketAddr::new(source, 0).into())?;
        }
        Self { socket, transport }.connect(to)
    }

    /// Resets the connection, and keeps its socket for [`Self::connect`]: a new socket is a third of the cost of a handshake.
    ///
    /// # Errors
    /// If this process may not.
    pub fn disconnect(&self) -> io::Result<()> {
        Ok(rustix::net::connect_unspec(&self.socket)?)
    }

    /// Connects a socket from a new port. Its address family and its options stay, see [`ConnectOptions`].
    ///
    /// # Errors
    /// If this machine lacks a port or a route.
    pub fn connect(self, to: SocketAddr) -> io::Result<Self> {
        if self.transport == Transport::Handshake {
            set_option(self.socket.as_fd(), libc::SOL_TCP, libc::TCP_QUICKACK, 0)?;
        }
        match rustix::net::connect(&self.socket, &to) {
            Ok(()) | Err(Errno::INPROGRESS) => Ok(self),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the socket, which does not block.
    pub const fn socket(&self) -> &Socket {
        &self.socket
    }

    /// Returns the events that matter. A UDP socket is always writable.
    fn events(&self) -> EventFlags {
        match self.transport {
            Transport::Datagram => EventFlags::IN | EventFlags::ET,
            _ => EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::ET,
        }
    }

    /// Returns the ICMP error that came back, if any. For a SYN, Linux reports it since version 5.8.
    pub fn rejection(&self, to: SocketAddr) -> Option<Rejection> {
        let (level, local_address) = if to.is_ipv6() {
            (libc::SOL_IPV6, libc::IPV6_RECVPKTINFO)
        } else {
            (libc::SOL_IP, libc::IP_PKTINFO)
        };
        set_option(self.socket.as_fd(), level, local_address, 1).ok()?;
        rejection::next(self.socket.as_fd()).ok()?
    }

    /// Returns the times of a handshake that has succeeded.
    ///
    /// # Errors
    /// If this process may not ask.
    pub fn handshake(&self) -> io::Result<Handshake> {
        // SAFETY: it consists of integers, so zeros are valid.
        let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
        let mut length = size_of_val(&info) as libc::socklen_t;
        let socket = self.socket.as_raw_fd();
        let to = (&raw mut info).cast();
        // SAFETY: the kernel writes at most `length` bytes to `info`.
        let result =
            unsafe { libc::getsockopt(socket, libc::SOL_TCP, libc::TCP_INFO, to, &raw mut length) };
        if result != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(if info.tcpi_total_retrans == 0 {
            Handshake::Took(Duration::from_micros(info.tcpi_rtt.into()))
        } else {
            Handshake::Repeated(Duration::from_millis(info.tcpi_last_ack_recv.into()))
        })
    }
}

/// What has happened to a connection.
#[derive(Clone, Copy, Debug)]
pub struct Readiness {
    /// Whether it has an error.
    pub has_error: bool,
    /// Whether there is something to read.
    pub is_readable: bool,
    /// Whether the other side has closed it.
    pub is_closed: bool,
}

impl From<EventFlags> for Readiness {
    fn from(flags: EventFlags) -> Self {
        let is_closed = flags.intersects(EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR);
        Self {
            has_error: flags.contains(EventFlags::ERR),
            is_readable: is_closed || flags.contains(EventFlags::IN),
            is_closed,
        }
    }
}

/// Reports connections with events (epoll(7)). Its descriptor becomes readable when any connection has an event.
#[derive(Debug)]
pub struct Poller {
    epoll: OwnedFd,
}

impl Poller {
    /// Creates it without connections.
    pub fn new() -> io::Result<Self> {
        Ok(Self { epoll: epoll::create(epoll::CreateFlags::CLOEXEC)? })
    }

    /// Reports each change of a connection once, by this token, until the connection is closed.
    pub fn add(&self, connection: &Connection, token: u64) -> io::Result<()> {
        let token = epoll::EventData::new_u64(token);
        Ok(epoll::add(&self.epoll, &connection.socket, token, connection.events())?)
    }

    /// Gives another token to a socket that is used again.
    pub fn rename(&self, connection: &Connection, token: u64) -> io::Result<()> {
        let token = epoll::EventData::new_u64(token);
        Ok(epoll::modify(&self.epoll, &connection.socket, token, connection.events())?)
    }

    /// Returns all changes so far, each with its token.
    pub fn changes(&self) -> io::Result<Vec<(u64, Readiness)>> {
        let mut changes = Vec::new();
        let mut events = Vec::with_capacity(EVENTS);
        loop {
            let now = Timespec::default();
            let count = epoll::wait(&self.epoll, spare_capacity(&mut events), Some(&now))?;
            let change = |epoll::Event { flags, data }| (data.u64(), flags.into());
            changes.extend(events.drain(..).map(change));
            // Unread connections stop producing events once their buffers are full, so this loop ends.
            if count < EVENTS {
                return Ok(changes);
            }
        }
    }
}

impl AsFd for Poller {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }
}
