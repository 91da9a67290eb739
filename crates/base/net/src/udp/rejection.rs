//! ICMP errors from the error queue of a socket (ip(7), `IP_RECVERR`).

use std::{
    io, mem,
    net::{IpAddr, SocketAddr},
    os::fd::{AsRawFd, BorrowedFd},
};

use super::inbox::{controls, destination, plain, socket_address};

/// Room for what an error quotes: a message of ours, with headers of IPv6 and ICMP.
const QUOTE: usize = 128;

/// An ICMP error for something that this machine sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The destination of the rejected message.
    pub destination: SocketAddr,
    /// The kernel's errno for it: `ECONNREFUSED`, `EHOSTUNREACH`, …
    pub errno: i32,
    /// Who sent the error; `None` if that was this machine itself.
    pub by: Option<IpAddr>,
    /// Whether this machine sent the ICMP error to itself, for example about a neighbour that does not answer. Only known if the
    /// socket has `local_address`.
    pub is_own: bool,
    /// The type of the ICMP message.
    pub icmp_type: u8,
    /// Its code, which tells more than the errno.
    pub icmp_code: u8,
    quote: [u8; QUOTE],
    quoted: usize,
}

impl Rejection {
    /// Returns the start of the rejected message as quoted in the error: the payload for UDP, the message with its header for ICMP.
    pub fn quote(&self) -> &[u8] {
        &self.quote[..self.quoted]
    }

    /// Returns what it means for the operator, and what to do.
    pub const fn advice(&self) -> &'static str {
        match self.errno {
            libc::ECONNREFUSED => {
                "port unreachable: the host lives, but no reflector listens there, or a firewall rejects"
            }
            libc::EHOSTUNREACH => {
                "host unreachable: no answer from it on its own link, to this machine or to the last router, or a firewall rejects"
            }
            libc::ENETUNREACH => "network unreachable: a router on the way has no route there",
            libc::EACCES => "prohibited: a firewall on the way rejects",
            libc::EMSGSIZE => "too big: a link on the way carries less than 92 bytes",
            _ => "rejected on the way",
        }
    }
}

pub(crate) fn next(socket: BorrowedFd<'_>) -> io::Result<Option<Rejection>> {
    let mut control = [0_u64; 64];
    let mut quote = [0; QUOTE];
    let mut vector = libc::iovec { iov_base: quote.as_mut_ptr().cast(), iov_len: QUOTE };
    // SAFETY: a socket address of zeros is valid: it has no family.
    let mut name: libc::sockaddr_storage = unsafe { mem::zeroed() };
    // SAFETY: a header of zeros is valid: it has no buffers.
    let mut header: libc::msghdr = unsafe { mem::zeroed() };
    header.msg_name = (&raw mut name).cast();
    header.msg_namelen = size_of_val(&name) as u32;
    header.msg_iov = &raw mut vector;
    header.msg_iovlen = 1;
    header.msg_control = control.as_mut_ptr().cast();
    header.msg_controllen = size_of_val(&control) as _;
    let flags = libc::MSG_ERRQUEUE | libc::MSG_DONTWAIT;
    loop {
        // SAFETY: the header points to the memory above, with its length.
        let received = unsafe { libc::recvmsg(socket.as_raw_fd(), &raw mut header, flags) };
        let Ok(quoted) = usize::try_from(received) else {
            return match io::Error::last_os_error() {
                error if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
                error => Err(error),
            };
        };
        // SAFETY: the kernel has just filled the header and `control`, which nothing else changes.
        let messages = || unsafe { controls(&header) };
        let extended = messages().find_map(|(level, kind, data)| {
            let is_error = matches!(
                (level, kind),
                (libc::SOL_IP, libc::IP_RECVERR) | (libc::SOL_IPV6, libc::IPV6_RECVERR)
            );
            let extended = plain::<libc::sock_extended_err>(data).filter(|_| is_error)?;
            // The sender's address follows the error.
            Some((extended, offender(&data[size_of::<libc::sock_extended_err>()..])))
        });
        let local = messages().find_map(destination);
        let pinged = socket_address(&name, header.msg_namelen);
        if let (Some((extended, by)), Some(destination)) = (extended, pinged) {
            let is_icmp =
                [libc::SO_EE_ORIGIN_ICMP, libc::SO_EE_ORIGIN_ICMP6].contains(&extended.ee_origin);
            return Ok(Some(Rejection {
                destination,
                errno: extended.ee_errno as i32,
                by: by.filter(|_| is_icmp),
                is_own: is_icmp && by.is_some() && by == local.map(|(ip, _)| ip),
                icmp_type: extended.ee_type,
                icmp_code: extended.ee_code,
                quote,
                quoted,
            }));
        }
        header.msg_namelen = size_of_val(&name) as u32;
        header.msg_controllen = size_of_val(&control) as _;
    }
}

/// Returns the address in a `sockaddr` of a control message.
fn offender(bytes: &[u8]) -> Option<IpAddr> {
    // SAFETY: a socket address of zeros is valid: it has no family.
    let mut address: libc::sockaddr_storage = unsafe { mem::zeroed() };
    let length = bytes.len().min(size_of_val(&address));
    // SAFETY: both have this length, and any bytes are a valid address.
    unsafe {
        std::ptr::copy_nonoverlapping(bytes.as_ptr(), (&raw mut address).cast::<u8>(), length);
    }
    let address = socket_address(&address, length as u32)?;
    Some(address.ip())
}
