//! heartprobe's eBPF programs. `cargo xtask build-ebpf` builds them.
//!
//! Each program handles a frame and counts the result, or returns [`Foreign`], which passes the
//! frame to the network stack unchanged.
#![no_std]
#![no_main]
#![feature(asm_experimental_arch)]
#![expect(
    clippy::inline_always,
    reason = "a call costs a frame of the 512-byte stack, and the verifier forgets bounds across it"
)]
#![expect(clippy::needless_pass_by_value, reason = "the macros of aya hand the context over so")]

mod ack;
mod frame;
mod maps;
mod receive;
mod reflect;
mod simulate;
mod stamp;
mod tracepoints;
mod transmit;

use aya_ebpf::{
    bindings::{TC_ACT_SHOT, TC_ACT_UNSPEC, xdp_action},
    helpers::bpf_redirect,
    macros::{classifier, raw_tracepoint, xdp},
    programs::{RawTracePointContext, TcContext, XdpContext},
};
use probe_common::{beat::BeatFate, index::InterfaceIndex, maps::Reflection, simulation::Reply};

use crate::{
    frame::{Foreign, Frame},
    receive::MessageFate,
};

/// An upper bound on the length of a frame with a message, including VLAN tags and IP options.
const LONGEST_MESSAGE: u32 = 160;

/// Receives the pongs and beats of this monitor on each interface that targets are routed through,
/// and turns live frames into its pings.
///
/// One program does both, because `BPF_PROG_RUN` first adds a program to the XDP dispatcher. That
/// takes about 30 ms, unless the program is already attached to an interface.
#[xdp(frags)]
pub fn receive(ctx: XdpContext) -> u32 {
    if transmit::is_live(&ctx) {
        return transmit::transmit(&ctx);
    }
    receive_message(&ctx)
}

/// Receives pongs and beats on kernels before 5.18, which reject `receive` because of `frags`.
#[xdp]
pub fn receive_only(ctx: XdpContext) -> u32 {
    receive_message(&ctx)
}

/// Receives pongs and beats at TC ingress, which needs no driver support.
#[classifier]
pub fn receive_tc(ctx: TcContext) -> i32 {
    if !maps::is_leased() {
        return TC_ACT_UNSPEC;
    }
    // Some drivers put only the headers into the skb's linear data. If the pull fails, the sockets
    // get the message. A merged packet is not pulled, because Linux before 6.12 may then be unable
    // to split it again.
    if ctx.len() <= LONGEST_MESSAGE && frame::segment_length(&ctx) == 0 {
        let _ = ctx.pull_data(ctx.len());
    }
    // SAFETY: the kernel passes a valid `__sk_buff`.
    let interface = InterfaceIndex(unsafe { (*ctx.skb.skb).ifindex });
    match consume(&Frame::from(&ctx), interface, Some(&ctx)) {
        // SAFETY: the helper takes two integers.
        Ok(MessageFate::Acked(_)) => (unsafe { bpf_redirect(interface.0, 0) }) as i32,
        Ok(_) => TC_ACT_SHOT,
        // Continue with the next filter.
        Err(Foreign) => TC_ACT_UNSPEC,
    }
}

#[inline(always)]
fn receive_message(ctx: &XdpContext) -> u32 {
    let interface = InterfaceIndex(ctx.ingress_ifindex() as u32);
    match consume(&Frame::from(ctx), interface, None) {
        Ok(MessageFate::Acked(tag)) if tag == 0 || ack::push_tag(ctx, tag).is_ok() => {
            xdp_action::XDP_TX
        }
        Ok(_) => xdp_action::XDP_DROP,
        Err(Foreign) => xdp_action::XDP_PASS,
    }
}

#[inline(always)]
fn consume(
    frame: &Frame,
    interface: InterfaceIndex,
    tc: Option<&TcContext>,
) -> Result<MessageFate, Foreign> {
    let fate = receive::receive(frame, interface, tc)?;
    match fate {
        MessageFate::Pong(fate) => maps::count(&maps::FATES, fate as u32),
        MessageFate::Beat(fate) => maps::count(&maps::BEATS, fate as u32),
        MessageFate::Acked(_) => {
            maps::count(&maps::BEATS, BeatFate::Ok as u32);
            maps::count(&maps::ACKS, 0);
        }
    }
    Ok(fate)
}

/// Writes time and tag into this monitor's pings as they leave.
#[classifier]
pub fn stamp(ctx: TcContext) -> i32 {
    match stamp::stamp(&ctx) {
        // Always continue with the next filter.
        Ok(()) | Err(Foreign) => TC_ACT_UNSPEC,
    }
}

/// Records which frames an interface has sent.
#[raw_tracepoint(tracepoint = "xdp_devmap_xmit")]
pub fn answered(ctx: RawTracePointContext) -> i32 {
    tracepoints::answered(&ctx);
    0
}

/// Records that `XDP_REDIRECT` failed for a frame.
#[raw_tracepoint(tracepoint = "xdp_redirect_err")]
pub fn refused(ctx: RawTracePointContext) -> i32 {
    tracepoints::refused(&ctx);
    0
}

/// Answers pings on a host, in place of its sockets.
#[xdp]
pub fn reflect(ctx: XdpContext) -> u32 {
    reflect_message(&ctx)
}

/// Works like `reflect`, with multi-buffer support for jumbo frames. It needs Linux 5.18.
#[xdp(frags)]
pub fn reflect_frags(ctx: XdpContext) -> u32 {
    reflect_message(&ctx)
}

#[inline(always)]
fn reflect_message(ctx: &XdpContext) -> u32 {
    match reflect::reflect(&Frame::from(ctx)) {
        Ok(reflection) => {
            maps::count(&maps::REFLECTIONS, reflection as u32);
            match reflection {
                Reflection::Answered => xdp_action::XDP_TX,
                Reflection::Forged | Reflection::Malformed | Reflection::Limited => {
                    xdp_action::XDP_DROP
                }
            }
        }
        Err(Foreign) => xdp_action::XDP_PASS,
    }
}

/// Answers pings on behalf of all hosts of a simulated fleet.
#[xdp]
pub fn simulate(ctx: XdpContext) -> u32 {
    match simulate::simulate(&Frame::from(&ctx)) {
        Ok(reply) => {
            maps::count(&maps::REPLIES, reply as u32);
            match reply {
                Reply::AtOnce => xdp_action::XDP_TX,
                Reply::Later => xdp_action::XDP_PASS,
                Reply::None => xdp_action::XDP_DROP,
            }
        }
        Err(Foreign) if simulate::take_answer(&Frame::from(&ctx)).is_ok() => xdp_action::XDP_DROP,
        Err(Foreign) => xdp_action::XDP_PASS,
    }
}

// GPL-only helpers require a GPL-compatible licence.
#[unsafe(link_section = "license")]
#[unsafe(no_mangle)]
static LICENSE: [u8; 13] = *b"Dual MIT/GPL\0";

/// Never reached: the verifier accepts no program that could panic.
#[panic_handler]
fn panic(_info: &core::panic::PanicInfo) -> ! {
    loop {}
}
