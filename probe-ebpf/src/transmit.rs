//! XDP on live frames (`BPF_F_TEST_XDP_LIVE_FRAMES`, Linux 5.18): builds a ping in each frame from
//! the target's row, its next hop and the settings.

use aya_ebpf::{
    bindings::xdp_action,
    helpers::{bpf_redirect, bpf_xdp_adjust_tail},
    programs::XdpContext,
};
use probe_common::{
    batch::{LIVE_MARK, TRIAL},
    checksum::DATAGRAM,
    index::InterfaceIndex,
    ping::PingFrame,
};

use crate::{
    frame::{Foreign, Frame},
    maps::{self, CLASSES, HOPS, SETTINGS},
};

/// The default `ingress_ifindex` of live frames: loopback, in every network namespace.
const LOOPBACK: usize = 1;

/// Returns whether this is a live frame of a prober: only those have metadata on the loopback
/// interface.
#[inline(always)]
pub fn is_live(ctx: &XdpContext) -> bool {
    ctx.ingress_ifindex() == LOOPBACK && ctx.metadata() + LIVE_MARK == ctx.data()
}

/// Builds the ping of the next due target in the frame, and redirects it to the egress interface.
/// Targets that this program cannot ping are left to the sockets.
#[inline(always)]
pub fn transmit(ctx: &XdpContext) -> u32 {
    match ping(ctx) {
        // SAFETY: the helper takes only scalars.
        Ok(interface) => unsafe { bpf_redirect(interface.0, 0) as u32 },
        Err(Foreign) => xdp_action::XDP_DROP,
    }
}

/// Builds the ping, and returns its egress interface.
#[inline(always)]
fn ping(ctx: &XdpContext) -> Result<InterfaceIndex, Foreign> {
    let batch = maps::batch().ok_or(Foreign)?;
    let target = batch.take().ok_or(Foreign)?;
    let free = batch.free().ok_or(Foreign)?;
    let interface = batch.interface();
    let Some((row, ..)) = maps::row(target.0) else {
        if target == TRIAL {
            batch.record(free, TRIAL, 0);
            return Ok(interface);
        }
        return Err(Foreign);
    };
    let class = CLASSES.get(row.class().0.into()).ok_or(Foreign)?;
    let hop = HOPS.get(row.hop().0).ok_or(Foreign)?;
    let settings = SETTINGS.get(0).ok_or(Foreign)?;
    let ping = PingFrame::new(row, class.probe, hop, settings).ok_or(Foreign)?;
    if hop.interface != interface {
        return Err(Foreign);
    }

    let frame = resize(ctx, ping.datagram_offset() + DATAGRAM as usize)?;
    frame.head()?.edit(|to| ping.write_ethernet(to));
    frame.part(ping.ip_offset())?.edit(|to| ping.write_ip(to));
    let datagram = frame.part(ping.datagram_offset())?;

    // Nothing below can fail, so every opened ping is redirected.
    let seq = row.open();
    batch.record(free, target, seq);
    let now = maps::now();
    let length = datagram.edit(|to| ping.write_datagram(to, (target, seq), now));
    if length < DATAGRAM {
        shorten(ctx, DATAGRAM - length);
    }
    Ok(interface)
}

/// Resizes the frame to `length` bytes.
#[inline(always)]
fn resize(ctx: &XdpContext, length: usize) -> Result<Frame, Foreign> {
    let change = length as i64 - (ctx.data_end() as i64 - ctx.data() as i64);
    if change != 0 {
        // SAFETY: the context is valid. The call invalidates packet pointers, which are reloaded
        // below.
        if unsafe { bpf_xdp_adjust_tail(ctx.ctx, change as i32) } != 0 {
            return Err(Foreign);
        }
    }
    Ok(Frame::from(ctx))
}

/// Trims the frame's tail. That cannot fail, because more than an Ethernet header remains.
#[inline(always)]
fn shorten(ctx: &XdpContext, bytes: u16) {
    // SAFETY: the context is valid, and no packet pointer is used after the call.
    let _ = unsafe { bpf_xdp_adjust_tail(ctx.ctx, -i32::from(bytes)) };
}
