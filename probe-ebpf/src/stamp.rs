//! TC egress on the monitor: timestamps each ping as it leaves, so that the wait in a `sendmmsg`
//! batch is not part of the round-trip time.

use aya_ebpf::{bindings::BPF_F_MARK_MANGLED_0, programs::TcContext};
use probe_common::{
    checksum::{Sum, UDP_CHECKSUM, UDP_HEADER},
    icmp,
    maps::ProbeKind,
    wire::Kind,
};

use crate::{
    frame::{Datagram, Foreign, Frame},
    maps::{self, SETTINGS},
};

/// The indexes of the timestamp and the tag among the 64-bit words of a message.
const TIME: usize = 3;
const TAG: usize = 7;
/// The offset of the checksum in an ICMP header.
const ICMP_CHECKSUM: usize = 2;

/// Writes the time and the new tag into a ping of this monitor.
#[inline(always)]
pub fn stamp(ctx: &TcContext) -> Result<(), Foreign> {
    let frame = Frame::from(ctx);
    let datagram = Datagram::parse_with_echo(&frame, icmp::REQUEST)?;
    let settings = SETTINGS.get(0).ok_or(Foreign)?;
    let family = datagram.version as usize;
    if !settings.ports.contain(family, datagram.source.1) {
        return Err(Foreign);
    }
    let mut packet = datagram.packet()?;
    let message = packet.message().map_err(|_| Foreign)?;
    if !matches!(message.kind, Kind::Ping) || message.epoch != settings.epoch {
        return Err(Foreign);
    }

    let old = packet;
    packet.set_time(maps::now());
    packet.sign(&settings.keys[0]);
    let mut difference = Sum::default();
    for word in [TIME, TAG] {
        difference = difference.without(old.0[word]).with(packet.0[word]);
    }
    let udp = datagram.udp;
    udp.write::<{ UDP_HEADER + 8 * TIME }, 8>(packet.0[TIME].to_ne_bytes());
    udp.write::<{ UDP_HEADER + 8 * TAG }, 8>(packet.0[TAG].to_ne_bytes());
    let (checksum, flags) = match datagram.probe {
        ProbeKind::Heartprobe | ProbeKind::Stamp => (UDP_CHECKSUM, BPF_F_MARK_MANGLED_0),
        ProbeKind::Icmp => (ICMP_CHECKSUM, 0),
    };
    // The helper leaves the field unchanged with checksum offload, and if the UDP checksum is 0. It
    // cannot fail: the offset is even and within the frame.
    let _ = ctx.l4_csum_replace(
        frame.offset(udp) + checksum,
        0,
        difference.partial().into(),
        flags.into(),
    );
    Ok(())
}
