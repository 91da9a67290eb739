//! The monitor's sockets for pings: one for each family and each of its [`PORTS`] ports. The ports are consecutive, so that the
//! kernel's programs recognise them by one comparison.

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use heartprobe_net::udp::{Socket, SocketOptions};
use probe_common::ports::PORTS;

/// How often to look for enough consecutive free ports: of tens of thousands, only a few are in use.
const ATTEMPTS: usize = 64;

const OPTIONS: SocketOptions = SocketOptions {
    // Enough for 0.1 s at 100,000 pongs a second.
    receive_buffer: 16 << 20,
    send_buffer: 4 << 20,
    local_address: true,
    rejections: true,
};

/// Opens the sockets of one family for one prober, in the order of their ports: from `first` on, or where there are enough
/// consecutive free ports for `probers` probers.
///
/// # Errors
/// If this machine does not have the family, or one of the ports is in use.
pub(super) fn open(ip: IpAddr, first: Option<u16>, probers: u8) -> io::Result<Vec<Socket>> {
    let count = PORTS * u16::from(probers);
    let open = |first| {
        let mut sockets = from(ip, first, count)?;
        sockets.truncate(PORTS.into());
        Ok(sockets)
    };
    if let Some(first) = first {
        return open(first);
    }
    let mut result = Err(io::Error::from(io::ErrorKind::AddrInUse));
    for _ in 0..ATTEMPTS {
        // A port that the kernel chooses is likely to have free neighbours.
        let free = socket(ip, 0)?.local_addr()?.port();
        result = open(free - free % PORTS);
        if !matches!(&result, Err(error) if error.kind() == io::ErrorKind::AddrInUse) {
            break;
        }
    }
    result
}

/// Opens the ICMP sockets of a prober whose first port of this family is `first`: the identifiers of its echo requests are its
/// ports.
///
/// # Errors
/// See [`Socket::open_icmp`].
pub(super) fn open_icmp(is_ipv6: bool, first: u16) -> io::Result<Vec<Socket>> {
    Socket::open_icmp(is_ipv6, first..=first + (PORTS - 1), &OPTIONS)
}

/// Opens a further send buffer for a raw ICMP socket.
pub(super) fn open_icmp_sender(is_ipv6: bool, traffic_class: u8) -> io::Result<Socket> {
    // Errors must be reported, or a ping that the interface drops would count as sent. Nobody reads
    // their queue, so it is as small as possible.
    let options = SocketOptions { receive_buffer: 1, ..OPTIONS };
    let socket = Socket::open_icmp_sender(is_ipv6, &options)?;
    socket.set_traffic_class(traffic_class)?;
    Ok(socket)
}

fn from(ip: IpAddr, first: u16, count: u16) -> io::Result<Vec<Socket>> {
    (0..count)
        .map(|n| {
            let port = first.checked_add(n).ok_or(io::ErrorKind::AddrNotAvailable)?;
            socket(ip, port)
        })
        .collect()
}

fn socket(ip: IpAddr, port: u16) -> io::Result<Socket> {
    Socket::bind(SocketAddr::new(ip, port), &OPTIONS)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn ports_are_consecutive_and_a_taken_one_is_reported() {
        let ip = Ipv4Addr::LOCALHOST.into();
        let sockets = open(ip, None, 2).unwrap();
        let ports: Vec<u16> =
            sockets.iter().map(|socket| socket.local_addr().unwrap().port()).collect();
        assert!((ports[0]..).zip(&ports).all(|(expected, port)| expected == *port));
        assert_eq!(ports.len(), usize::from(PORTS));
        let taken = open(ip, Some(ports[0]), 1).unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
        drop(sockets);
        open(ip, Some(ports[0]), 1).unwrap();
    }
}
