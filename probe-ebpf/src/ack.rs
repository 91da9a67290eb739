//! Acknowledges the routine beats of open sessions, in place of the daemon's socket.
//!
//! An ack proves that the monitor works, so it needs a lease from the prober. It is a raw frame,
//! and takes the next hop of its host's pings. The daemon fills in next hops only at high rates,
//! and only where raw frames are safe. Every other beat passes to the socket unchanged.

use aya_ebpf::{
    bindings::BPF_F_MARK_MANGLED_0,
    helpers::bpf_xdp_adjust_head,
    programs::{TcContext, XdpContext},
};
use probe_common::{
    beat::{Beat, BeatFate},
    checksum::{UDP_CHECKSUM, UDP_HEADER},
    maps::Hop,
    ping::{ETHERNET_HEADER, VLAN},
    row::Row,
    siphash::Key,
    wire::Packet,
};

use crate::{
    frame::{Datagram, Foreign, Frame},
    maps::{self, HOPS},
    reflect,
};

/// The bits of an IEEE 802.1Q tag that name the VLAN.
const VLAN_ID: u16 = 0xfff;

/// The length of an Ethernet header with one tag.
const TAGGED: usize = ETHERNET_HEADER + 4;

/// Records a beat, and rewrites its frame into the ack. `tc` is the context at TC ingress.
/// Returns the VLAN tag that the frame still lacks; 0: none.
#[inline(always)]
pub fn acknowledge(
    (frame, tc): (&Frame, Option<&TcContext>),
    datagram: &Datagram,
    (beat, key): (&Beat, &Key),
    ((row, _, check), host): (maps::Entry, &Row),
    now: u64,
) -> Result<u16, Foreign> {
    let permit = check.ack_permit().ok_or(Foreign)?;
    if !maps::may_ack(now) || !beat.is_routine(row, permit, now) {
        return Err(Foreign);
    }
    let (address, _) = host.address().ok_or(Foreign)?;
    let hop = HOPS.get(host.hop().0).ok_or(Foreign)?;
    let tag = vlan(frame, datagram, tc)?;
    // Most NICs strip the tag before XDP sees the frame.
    let stripped = if tc.is_none() && tag.is_none() { hop.vlan } else { 0 };
    if address != datagram.source.0
        || datagram.has_options
        || !is_link_of(hop, datagram, tag.unwrap_or(stripped))
        || beat.apply(row, now) != Ok(BeatFate::Ok)
    {
        return Err(Foreign);
    }
    let ack = beat.ack(permit).encode(key);
    if let Some(tc) = tc {
        return write_at_tc(tc, frame, datagram, hop, &ack).map(|()| 0);
    }
    reflect::turn(datagram, ack.sum());
    write(datagram, hop, &ack);
    Ok(stripped)
}

/// Inserts a VLAN tag behind the MAC addresses.
#[inline(always)]
pub fn push_tag(ctx: &XdpContext, tag: u16) -> Result<(), Foreign> {
    // SAFETY: the context is valid, and no pointer into the old frame is used afterwards.
    if unsafe { bpf_xdp_adjust_head(ctx.ctx, -4) } != 0 {
        return Err(Foreign);
    }
    let head = Frame::from(ctx).head::<TAGGED>()?;
    head.write::<0, 8>(head.read::<4, 8>());
    head.write::<8, 4>(head.read::<12, 4>());
    head.write_words::<12, _, _>([VLAN[0].to_be(), tag.to_be()]);
    Ok(())
}

/// Returns whether a frame arrived by the link that leads to `hop`. It compares MAC addresses,
/// because XDP sees the ifindex of a bond's member.
#[inline(always)]
fn is_link_of(hop: &Hop, datagram: &Datagram, vlan: u16) -> bool {
    let [first, second, rest @ ..] = hop.macs[1];
    hop.interface.is_known()
        && (hop.vlan ^ vlan) & VLAN_ID == 0
        && datagram.ethernet.read::<0, 2>() == [first, second]
        && datagram.ethernet.read::<2, 4>() == rest
}

/// Returns the VLAN tag with which the frame would leave again.
#[inline(always)]
fn vlan(
    frame: &Frame,
    datagram: &Datagram,
    tc: Option<&TcContext>,
) -> Result<Option<u16>, Foreign> {
    let header = frame.offset(datagram.ip);
    match tc {
        // The kernel has moved the tag out of the frame.
        Some(tc) if header == ETHERNET_HEADER => {
            // SAFETY: the kernel passes a valid `__sk_buff`.
            let skb = unsafe { &*tc.skb.skb };
            Ok((skb.vlan_present != 0).then_some(skb.vlan_tci as u16))
        }
        None if header == ETHERNET_HEADER => Ok(None),
        None if header == TAGGED => {
            let head = frame.head::<TAGGED>()?;
            let is_plain = head.u16::<12>() == VLAN[0];
            is_plain.then_some(Some(head.u16::<14>())).ok_or(Foreign)
        }
        _ => Err(Foreign),
    }
}

#[inline(always)]
fn write(datagram: &Datagram, hop: &Hop, ack: &Packet) {
    datagram.ethernet.write_words::<0, _, _>(hop.addresses());
    datagram.udp.write_words::<UDP_HEADER, _, _>(ack.0);
}

/// Leaves the checksum to a helper, because the NIC still completes that of a `CHECKSUM_PARTIAL`
/// packet, as from another virtual machine.
#[inline(always)]
fn write_at_tc(
    tc: &TcContext,
    frame: &Frame,
    datagram: &Datagram,
    hop: &Hop,
    ack: &Packet,
) -> Result<(), Foreign> {
    let before = datagram.packet()?.sum().partial();
    let difference = ack.sum().without(before.into()).partial();
    reflect::turn_addresses(datagram);
    datagram.udp.swap::<0, 2, 2>();
    write(datagram, hop, ack);
    let field = frame.offset(datagram.udp) + UDP_CHECKSUM;
    // It cannot fail: the offset is even and within the frame.
    let _ = tc.l4_csum_replace(field, 0, difference.into(), BPF_F_MARK_MANGLED_0.into());
    Ok(())
}
