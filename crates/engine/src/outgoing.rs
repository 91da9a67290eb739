//! Makes the pings that sockets send.

use std::net::SocketAddr;

use heartprobe_sys::{clock, udp::Outbox};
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
    to: SocketAddr,
    identifier: u16,
    (TargetIndex(target), seq): (TargetIndex, u32),
    settings: &Settings,
) {
    let (epoch, key, now) = (settings.epoch, &settings.keys[0], clock::monotonic().0);
    let ping = Message::ping(target, seq, epoch, now).encode(key);
    match probe {
        ProbeKind::Heartprobe => outbox.push(to, None, ping.to_bytes()),
        ProbeKind::Stamp => outbox.push(to, None, StampPacket::ping(&ping).to_bytes()),
        ProbeKind::Icmp => {
            let request = request(to.is_ipv6(), identifier, seq as u16, &ping);
            outbox.push(SocketAddr::new(to.ip(), 0), None, request);
        }
    }
}
