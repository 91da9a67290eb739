//! Finds the pings that ICMP errors quote.

use heartprobe_net::udp::Rejection;
use heartprobe_rows::rejections::RejectedPing;
use heartprobe_time::Moment;
use heartprobe_verdicts::rejection::RejectionReason;
use probe_common::{
    icmp::Echo,
    index::TargetIndex,
    maps::{ProbeKind, Settings},
    row::Row,
    stamp::{STAMP, StampPacket},
    wire::{Kind, LEN, Message, Packet},
};

/// The type of "time exceeded" in ICMP and ICMPv6. The kernel has no errno of its own for it.
const TIME_EXCEEDED: [u8; 2] = [11, 3];

/// The type of "destination unreachable" in ICMP, and its codes for what is prohibited. The kernel has the errno of unreachable
/// networks and hosts for them.
const UNREACHABLE: u8 = 3;
const PROHIBITED: [u8; 3] = [9, 10, 13];

/// Returns why a ping was rejected.
pub fn reason(rejection: &Rejection) -> RejectionReason {
    let is_ipv6 = rejection.destination.is_ipv6();
    let kind = rejection.icmp_type;
    if kind == TIME_EXCEEDED[usize::from(is_ipv6)] {
        return RejectionReason::TtlExceeded;
    }
    if !is_ipv6 && kind == UNREACHABLE && PROHIBITED.contains(&rejection.icmp_code) {
        return RejectionReason::Prohibited;
    }
    match rejection.errno {
        libc::ECONNREFUSED => RejectionReason::Port,
        libc::EHOSTUNREACH => RejectionReason::Host,
        libc::ENETUNREACH => RejectionReason::Network,
        libc::EACCES => RejectionReason::Prohibited,
        _ => RejectionReason::Other,
    }
}

/// Returns the answer, without times, that a reflector would have given to a ping of STAMP.
const fn returned(StampPacket(ping): StampPacket) -> StampPacket {
    let mut answer = [0; STAMP / 4];
    [answer[6], answer[7], answer[8]] = [ping[0], ping[1], ping[2]];
    StampPacket(answer)
}

/// Returns the ping that was rejected, if the error, which arrived at `now`, quotes enough to identify it.
pub fn find(
    rejection: &Rejection,
    probe: ProbeKind,
    rows: &[Row],
    settings: &Settings,
    now: Moment,
) -> Option<RejectedPing> {
    let quote = match probe {
        ProbeKind::Heartprobe | ProbeKind::Stamp => rejection.quote(),
        ProbeKind::Icmp => Echo::quoted(rejection.quote())?.payload,
    };
    let (message, is_signed) = match <&[u8; STAMP]>::try_from(quote) {
        Ok(quote) if probe != ProbeKind::Icmp => {
            let answer = returned(StampPacket::from_bytes(quote));
            let row = rows.get(answer.target() as usize)?;
            let pong = answer.pong(row, settings, now.0).ok()?;
            let kind = Kind::Ping;
            (Message { kind, ..pong }, true)
        }
        _ => {
            // What is cut off is 0, so that the tag is wrong.
            let mut bytes = [0; LEN];
            let length = quote.len().min(LEN);
            bytes[..length].copy_from_slice(&quote[..length]);
            let packet = Packet::from_bytes(&bytes).ok()?;
            let is_signed = packet.signer(&settings.keys).is_some();
            (packet.message().ok()?, is_signed)
        }
    };
    let row = rows.get(message.target as usize)?;
    let pinged = row.address()?.0.ip();
    let is_ours = message.kind == Kind::Ping
        && message.epoch == settings.epoch
        && pinged == rejection.destination.ip()
        && row.is_open(message.seq);
    let by = rejection.by?;
    let reason = reason(rejection);
    is_ours.then(|| RejectedPing {
        target: TargetIndex(message.target),
        by: (!rejection.is_own || reason != RejectionReason::Host).then_some(by),
        reason,
        proves_life: reason == RejectionReason::Port && by == pinged && is_signed,
        failure: None,
    })
}
