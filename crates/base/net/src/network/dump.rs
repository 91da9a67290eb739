//! Netlink dumps and notifications that `rtnetlink` does not support. The dumps block.

use std::{
    io,
    os::fd::{AsRawFd as _, OwnedFd},
    time::Duration,
};

use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use rtnetlink::packet_core::{NLM_F_DUMP, NLM_F_REQUEST, NetlinkBuffer, NlasIterator};
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType, bind,
    netlink::SocketAddrNetlink,
    recv, send, socket_with,
    sockopt::{Timeout, set_socket_timeout},
};
use tokio::io::unix::AsyncFd;

/// Bytes of `struct nlmsghdr`.
const HEADER: usize = 16;

/// The kernel puts at most 32 KiB of a dump into one datagram.
const DATAGRAM: usize = 32 << 10;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a netlink socket; without a protocol, one for routing.
pub(super) fn socket(protocol: Option<Protocol>, flags: SocketFlags) -> io::Result<OwnedFd> {
    let flags = flags | SocketFlags::CLOEXEC;
    Ok(socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, protocol)?)
}

/// Asks for a dump by a message of this type and payload, and calls `each` with the payload of each answer.
pub(super) fn dump(
    protocol: Option<Protocol>,
    (kind, payload): (u16, &[u8]),
    mut each: impl FnMut(&[u8]),
) -> io::Result<()> {
    if heartprobe_os::simulation::os().is_some() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let socket = socket(protocol, SocketFlags::empty())?;
    set_socket_timeout(&socket, Timeout::Recv, Some(TIMEOUT))?;
    heed_filters(&socket);
    let mut request = [&[0; HEADER], payload].concat();
    let length = request.len() as u32;
    request[..4].copy_from_slice(&length.to_ne_bytes());
    let mut header = NetlinkBuffer::new(&mut request[..]).map_err(io::Error::other)?;
    header.set_message_type(kind);
    header.set_flags(NLM_F_REQUEST | NLM_F_DUMP);
    send(&socket, &request, SendFlags::empty())?;
    let mut buffer = vec![0; DATAGRAM];
    loop {
        let (length, _) = recv(&socket, &mut buffer[..], RecvFlags::empty())?;
        let mut rest = &buffer[..length];
        while !rest.is_empty() {
            let message = NetlinkBuffer::new(rest).map_err(io::Error::other)?;
            if [libc::NLMSG_DONE, libc::NLMSG_ERROR].contains(&message.message_type().into()) {
                let code = message.payload().first_chunk().copied();
                return match code.map_or(0, i32::from_ne_bytes) {
                    0.. => Ok(()),
                    code => Err(io::Error::from_raw_os_error(code.saturating_neg())),
                };
            }
            each(message.payload());
            let next = (message.length() as usize).next_multiple_of(4);
            rest = rest.get(next..).unwrap_or_default();
        }
    }
}

/// Returns an item for each message to these multicast groups, or none if the kernel refuses.
pub(super) fn notifications(protocol: Option<Protocol>, groups: u32) -> BoxStream<'static, ()> {
    let subscribe = || {
        let socket = socket(protocol, SocketFlags::NONBLOCK)?;
        bind(&socket, &SocketAddrNetlink::new(0, groups))?;
        // SAFETY: the socket is owned, so its descriptor stays open and the same.
        Ok(unsafe { AsyncFd::register(socket) }?)
    };
    let next = async |socket: io::Result<AsyncFd<_>>| {
        let socket = socket.ok()?;
        // The content does not matter, and an overflow is a change, too.
        let read = |socket: &_| Ok(recv(socket, &mut [0; 1], RecvFlags::empty())?);
        let read = socket.async_io(tokio::io::Interest::READABLE, read).await;
        let goes_on = read.is_ok() || read.is_err_and(|e| e.raw_os_error() == Some(libc::ENOBUFS));
        goes_on.then_some(((), Ok(socket)))
    };
    stream::unfold(subscribe(), next).boxed()
}

/// Makes the kernel dump only what the request selects. Before Linux 4.20 it dumps everything.
fn heed_filters(socket: &OwnedFd) {
    let on: libc::c_int = 1;
    let level = libc::SOL_NETLINK;
    let option = libc::NETLINK_GET_STRICT_CHK;
    let value = (&raw const on).cast();
    let size = size_of_val(&on) as libc::socklen_t;
    // SAFETY: pointer and size belong to a value that outlives the call.
    unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, value, size) };
}

/// Returns the value of the first attribute of this type.
pub(super) fn attribute(attributes: &[u8], kind: u16) -> Option<&[u8]> {
    let mut attributes = NlasIterator::new(attributes).ok()?;
    let found = attributes.find(|attribute| attribute.kind_bare() == kind)?;
    Some(found.value())
}
