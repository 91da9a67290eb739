//! Makes the pings that sockets send.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use heartprobe_net::udp::{Outbox, Socket, SocketOptions, Via};
use heartprobe_os::clock;
use probe_common::{
    icmp::request,
    index::TargetIndex,
    maps::{ProbeKind, Settings},
    stamp::StampPacket,
    wire::Message,
};

/// Adds a ping to an outbox, of the kind that the host at `to` answers. `identifier` is for ICMP, which has no ports.
pub fn push(
    outbox: &mut Outbox,
    probe: ProbeKind,
    (to, via): (SocketAddr, &Via),
    identifier: u16,
    (TargetIndex(target), seq): (TargetIndex, u32),
    settings: &Settings,
) {
    let epoch = settings.epoch;
    let key = &settings.keys[0];
    let now = clock::monotonic().0;
    let ping = Message::ping(target, seq, epoch, now).encode(key);
    match probe {
        ProbeKind::Heartprobe => outbox.push_via(to, via, ping.to_bytes()),
        ProbeKind::Stamp => outbox.push_via(to, via, StampPacket::ping(&ping).to_bytes()),
        ProbeKind::Icmp => {
            let request = request(to.is_ipv6(), identifier, seq as u16, &ping);
            outbox.push_via(SocketAddr::new(to.ip(), 0), via, request);
        }
    }
}

/// Opens a socket for pings beside the scheduled ones, and returns it with its port or ICMP identifier.
pub fn open_spare(
    probe: ProbeKind,
    is_ipv6: bool,
    options: &SocketOptions,
) -> io::Result<(Socket, u16)> {
    let any: IpAddr =
        if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let mut socket = Socket::bind(SocketAddr::new(any, 0), options)?;
    // A free port, so no ping of the monitor has it as its identifier.
    let port = socket.local_addr()?.port();
    if probe == ProbeKind::Icmp {
        let mut sockets = Socket::open_icmp(is_ipv6, port..=port, options)?;
        socket = sockets.pop().ok_or(io::ErrorKind::Unsupported)?;
    }
    Ok((socket, port))
}
