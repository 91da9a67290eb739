//! UDP and ICMP sockets that send and receive in batches, with the kernel's receive times. Monitor, reflector and `ping` use
//! them.

mod icmp;
mod inbox;
mod outbox;
pub(crate) mod rejection;
mod via;
mod wait;
mod watch;

use std::{
    io,
    net::SocketAddr,
    os::fd::{AsFd, AsRawFd, BorrowedFd},
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

use socket2::{Domain, Protocol, Type};

pub use self::{
    icmp::ICMP_NEEDS,
    inbox::{Inbox, ReceivedDatagram},
    outbox::Outbox,
    rejection::Rejection,
    via::{Via, is_deaf_to_udp},
    wait::{Waker, wait},
    watch::Watch,
};

/// How often a call is repeated if its error may belong to an earlier ping.
const RETRIES: usize = 3;

/// What a socket is for.
#[derive(Clone, Copy, Debug, Default)]
pub struct SocketOptions {
    /// Buffer for datagrams that wait to be read, bytes. Without privileges the kernel may provide less.
    pub receive_buffer: usize,
    /// Buffer for datagrams that wait to be sent, bytes.
    pub send_buffer: usize,
    /// Report the destination address of each datagram.
    pub local_address: bool,
    /// Queue ICMP errors, see [`Socket::next_rejection`].
    pub rejections: bool,
}

/// A non-blocking socket for UDP, or for ICMP echo.
#[derive(Debug)]
pub struct Socket {
    inner: socket2::Socket,
    rejections: bool,
    /// The kernel's count of dropped datagrams at the last call.
    dropped: AtomicU32,
}

impl Socket {
    /// Opens a socket at `address`. IPv6 sockets do not accept IPv4.
    pub fn bind(address: SocketAddr, options: &SocketOptions) -> io::Result<Self> {
        Self::open(address, Type::DGRAM, Protocol::UDP, options)
    }

    fn open(
        address: SocketAddr,
        kind: Type,
        protocol: Protocol,
        options: &SocketOptions,
    ) -> io::Result<Self> {
        let kind = kind.nonblocking().cloexec();
        let inner = socket2::Socket::new(Domain::for_address(address), kind, Some(protocol))?;
        // ICMP sockets serve only one family anyway.
        if address.is_ipv6() && protocol == Protocol::UDP {
            inner.set_only_v6(true)?;
        }
        let socket = Self { inner, rejections: options.rejections, dropped: AtomicU32::new(0) };
        socket.grow(libc::SO_RCVBUFFORCE, libc::SO_RCVBUF, options.receive_buffer)?;
        socket.grow(libc::SO_SNDBUFFORCE, libc::SO_SNDBUF, options.send_buffer)?;
        socket.set(libc::SOL_SOCKET, libc::SO_TIMESTAMPNS, 1)?;
        let (level, local_address, rejections) = if address.is_ipv6() {
            (libc::SOL_IPV6, libc::IPV6_RECVPKTINFO, libc::IPV6_RECVERR)
        } else {
            (libc::SOL_IP, libc::IP_PKTINFO, libc::IP_RECVERR)
        };
        if options.local_address {
            socket.set(level, local_address, 1)?;
        }
        if options.rejections {
            socket.set(level, rejections, 1)?;
        }
        socket.inner.bind(&address.into())?;
        Ok(socket)
    }

    /// Sets the type of service (IPv4) or traffic class (IPv6) of everything that is sent.
    pub fn set_traffic_class(&self, traffic_class: u8) -> io::Result<()> {
        let (level, name) = if self.local_addr()?.is_ipv6() {
            (libc::SOL_IPV6, libc::IPV6_TCLASS)
        } else {
            (libc::SOL_IP, libc::IP_TOS)
        };
        self.set(level, name, traffic_class.into())
    }

    /// Sets the TTL (IPv4) or hop limit (IPv6) of everything that is sent.
    pub fn set_ttl(&self, ttl: u8) -> io::Result<()> {
        let (level, name) = if self.local_addr()?.is_ipv6() {
            (libc::SOL_IPV6, libc::IPV6_UNICAST_HOPS)
        } else {
            (libc::SOL_IP, libc::IP_TTL)
        };
        self.set(level, name, ttl.into())
    }

    /// Sets whether the kernel may fragment datagrams, as it does by default. If not, it rejects
    /// those above the interface's MTU, and ignores the path MTUs that it has learnt. It then also
    /// gives IPv4 packets the identification 0, which some filters drop.
    pub fn allow_fragments(&self, is_allowed: bool) -> io::Result<()> {
        // IPv6 has the same values.
        let mode = if is_allowed { libc::IP_PMTUDISC_WANT } else { libc::IP_PMTUDISC_PROBE };
        if self.local_addr()?.is_ipv4() {
            return self.set(libc::SOL_IP, libc::IP_MTU_DISCOVER, mode);
        }
        self.set(libc::SOL_IPV6, libc::IPV6_MTU_DISCOVER, mode)?;
        self.set(libc::SOL_IPV6, libc::IPV6_DONTFRAG, (!is_allowed).into())
    }

    /// Has the kernel report the time to live or hop limit of each datagram.
    pub fn report_ttl(&self) -> io::Result<()> {
        if self.local_addr()?.is_ipv6() {
            self.set(libc::SOL_IPV6, libc::IPV6_RECVHOPLIMIT, 1)
        } else {
            self.set(libc::SOL_IP, libc::IP_RECVTTL, 1)
        }
    }

    /// Returns the address of the socket.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        let address = self.inner.local_addr()?;
        address.as_socket().ok_or_else(|| io::Error::other("a UDP socket has an IP address"))
    }

    /// Reads waiting datagrams, as many as fit into `inbox`, without blocking. Returns their number.
    pub fn receive<const ROOM: usize>(&self, inbox: &mut Inbox<ROOM>) -> io::Result<usize> {
        self.retry_stale_errors(|| inbox.fill(self.inner.as_fd()))
    }

    /// Returns how many datagrams the kernel has dropped since the last call because the buffer was full, including those dropped
    /// after datagrams that still wait. 0 if the kernel does not report it.
    pub fn take_dropped(&self) -> u32 {
        let Some([.., dropped]) = self.memory_info() else {
            return 0;
        };
        dropped.wrapping_sub(self.dropped.swap(dropped, Relaxed))
    }

    fn is_send_buffer_full(&self) -> bool {
        self.memory_info().is_some_and(|[_, _, used, size, ..]| used >= size)
    }

    /// Returns the values `SK_MEMINFO_*` of `linux/sock_diag.h`.
    fn memory_info(&self) -> Option<[u32; 9]> {
        let mut values = [0; 9];
        let mut length = size_of_val(&values) as libc::socklen_t;
        // SAFETY: the kernel writes at most `length` bytes to `values`.
        let result = unsafe {
            libc::getsockopt(
                self.inner.as_raw_fd(),
                libc::SOL_SOCKET,
                libc::SO_MEMINFO,
                values.as_mut_ptr().cast(),
                &raw mut length,
            )
        };
        (result == 0).then_some(values)
    }

    /// Sends the messages of `outbox`, starting at index `from`, and returns how many were sent. An error concerns the message at
    /// `from`.
    pub fn send<const ROOM: usize>(
        &self,
        outbox: &mut Outbox<ROOM>,
        from: usize,
    ) -> io::Result<usize> {
        match self.retry_stale_errors(|| outbox.empty_into(self.inner.as_fd(), from)) {
            // A raw socket reports its own full buffer like a full queue of the interface.
            Err(error)
                if error.raw_os_error() == Some(libc::ENOBUFS) && self.is_send_buffer_full() =>
            {
                Err(io::Error::from_raw_os_error(libc::EAGAIN))
            }
            sent => sent,
        }
    }

    /// Sends all messages of `outbox` and empties it. One that fails does not hold up the others. Returns how many failed.
    pub fn flush<const ROOM: usize>(&self, outbox: &mut Outbox<ROOM>) -> usize {
        let mut next = 0;
        let mut failed = 0;
        while next < outbox.len() {
            next += match self.send(outbox, next) {
                Ok(count) => count.max(1),
                Err(error) => {
                    tracing::debug!(to = ?outbox.destination(next), %error, "cannot send a datagram");
                    failed += 1;
                    1
                }
            };
        }
        outbox.clear();
        failed
    }

    /// Retries a call whose error may be stale. The kernel reports the ICMP error of an earlier ping from the next call on the socket,
    /// without executing that call.
    fn retry_stale_errors<T>(&self, mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut retries = if self.rejections { RETRIES } else { 0 };
        loop {
            match call() {
                Err(error) if retries > 0 && may_be_icmp_error(&error) => retries -= 1,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }

    /// Returns the next ICMP error for something that this socket sent, if one waits.
    pub fn next_rejection(&self) -> io::Result<Option<Rejection>> {
        rejection::next(self.inner.as_fd())
    }

    /// Sets the size of a buffer. Without the privilege to exceed the system's limit, the size is capped at that limit.
    fn grow(&self, force: i32, plain: i32, bytes: usize) -> io::Result<()> {
        let bytes = i32::try_from(bytes).unwrap_or(i32::MAX);
        if bytes == 0 || self.set(libc::SOL_SOCKET, force, bytes).is_ok() {
            return Ok(());
        }
        self.set(libc::SOL_SOCKET, plain, bytes)
    }

    fn set(&self, level: i32, name: i32, value: i32) -> io::Result<()> {
        set_option(self.as_fd(), level, name, value)
    }
}

/// Sets an option whose value is a number.
pub(crate) fn set_option(
    socket: BorrowedFd<'_>,
    level: i32,
    name: i32,
    value: i32,
) -> io::Result<()> {
    let length = size_of::<i32>() as libc::socklen_t;
    // SAFETY: `value` lives during the call, and has this length.
    let result = unsafe {
        libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), length)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.inner.as_fd()
    }
}

/// Returns whether the error may stem from an ICMP message, which anyone can send.
fn may_be_icmp_error(error: &io::Error) -> bool {
    let icmp = [
        libc::ECONNREFUSED,
        libc::EHOSTUNREACH,
        libc::ENETUNREACH,
        libc::EHOSTDOWN,
        libc::ENONET,
        libc::ENOPROTOOPT,
        libc::EACCES,
        libc::EPROTO,
        libc::EMSGSIZE,
        libc::EOPNOTSUPP,
    ];
    error.raw_os_error().is_some_and(|errno| icmp.contains(&errno))
}

/// Returns whether later calls will fail too, because this process may not make them or the socket is broken. ICMP errors and a lack
/// of memory are never permanent, so no remote host can cause such an error.
pub fn is_permanent(error: &io::Error) -> bool {
    let permanent = [libc::EPERM, libc::ENOSYS, libc::EBADF, libc::ENOTSOCK, libc::EINVAL];
    error.raw_os_error().is_some_and(|errno| permanent.contains(&errno))
}

#[cfg(test)]
mod tests;
