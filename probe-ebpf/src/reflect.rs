//! XDP on a host: answers pings, and STAMP, before its network stack sees them.

use probe_common::{
    checksum::{self, Sum, UDP_HEADER},
    maps::{Reflection, Reflector},
};

use crate::{
    frame::{self, Datagram, Foreign, Frame, FramePart, IpVersion, SHORTEST, StampDatagram},
    maps::{self, REFLECTOR},
};

/// The initial TTL or hop limit of a pong, which is Linux's default.
const TTL: u8 = 64;

/// Rewrites a ping to the reflector's port into its pong, in place. The network stack gets pings
/// for other hosts, broadcasts and multicasts, a rate-limited sample of invalid pings, merged
/// pings, and pings with IPv4 options, which a reply must not copy blindly.
#[inline(always)]
pub fn reflect(frame: &Frame) -> Result<Reflection, Foreign> {
    let reflector = REFLECTOR.get(0).ok_or(Foreign)?;
    let Ok(datagram) = Datagram::parse(frame) else {
        let (_, (to, port), _) = frame::destination(frame)?;
        let is_stamp = reflector.answers_stamp(port);
        if !(is_stamp || reflector.answers(port)) || !maps::is_local(to) {
            return Err(Foreign);
        }
        if is_stamp {
            let datagram = StampDatagram::parse_stamp(frame)?;
            let now = maps::now();
            if !maps::allows(datagram.source.0, &reflector.keys[0], now) {
                return Ok(Reflection::Limited);
            }
            return answer_stamp(&datagram, reflector, now);
        }
        if frame::has_merged_messages(frame, &reflector.keys) {
            return Err(Foreign);
        }
        return maps::limited(Reflection::Malformed);
    };
    if !maps::is_local(datagram.destination.0) {
        return Err(Foreign);
    }
    match answer(&datagram, reflector, maps::now())? {
        Reflection::Answered => Ok(Reflection::Answered),
        fate => maps::limited(fate),
    }
}

/// Rewrites a parsed ping into its pong. `now` is in ns of the monotonic clock.
#[inline(always)]
pub fn answer(datagram: &Datagram, reflector: &Reflector, now: u64) -> Result<Reflection, Foreign> {
    if !reflector.answers(datagram.destination.1) || !is_plain(datagram) {
        return Err(Foreign);
    }
    let time = reflector.unix_time(now);
    let pong = match reflector.answer(&datagram.packet()?, time, time) {
        Ok(pong) => pong,
        Err(fate) => return Ok(fate),
    };
    turn(datagram, pong.sum());
    datagram.udp.write_words::<UDP_HEADER, _, _>(pong.0);
    Ok(Reflection::Answered)
}

/// Rewrites a STAMP request of the standard length into its reply. The socket gets other lengths.
#[inline(always)]
pub fn answer_stamp(
    datagram: &StampDatagram,
    reflector: &Reflector,
    now: u64,
) -> Result<Reflection, Foreign> {
    if !is_plain(datagram) {
        return Err(Foreign);
    }
    let time = reflector.unix_time(now);
    let [ttl] = match datagram.version {
        IpVersion::V4 => datagram.ip.read::<8, 1>(),
        IpVersion::V6 => datagram.ip.read::<7, 1>(),
    };
    let Some(answer) = datagram.stamp_packet().answer(time, time, ttl) else {
        return Ok(Reflection::Malformed);
    };
    turn(datagram, answer.sum());
    datagram.udp.write_words::<UDP_HEADER, _, _>(answer.0);
    Ok(Reflection::Answered)
}

/// Returns whether the frame is unicast and has no IPv4 options.
#[inline(always)]
fn is_plain<const N: usize>(datagram: &Datagram<N>) -> bool {
    let [to, ..] = datagram.ethernet.read::<0, 6>();
    let is_group = to & 1 != 0;
    !is_group && !datagram.has_options
}

/// Swaps source and destination in all headers. `payload` is the ones' complement sum of the new
/// payload, which has the length of the old one.
#[inline(always)]
pub fn turn<const N: usize>(datagram: &Datagram<N>, payload: Sum) {
    turn_addresses(datagram);
    let udp = datagram.udp;
    udp.swap::<0, 2, 2>();
    // An incremental update would be wrong for `CHECKSUM_PARTIAL` packets, as on a veth pair.
    let ends = [datagram.destination, datagram.source];
    let checksum = checksum::udp(ends, N as u16, payload);
    udp.write::<6, 2>(checksum.to_ne_bytes());
}

/// Swaps the MAC and IP addresses, and resets the TTL.
#[inline(always)]
pub fn turn_addresses<const N: usize>(datagram: &Datagram<N>) {
    let ethernet = datagram.ethernet;
    ethernet.swap::<0, 6, 4>();
    ethernet.swap::<4, 10, 2>();
    match datagram.version {
        IpVersion::V4 => reverse_v4(datagram.ip),
        IpVersion::V6 => reverse_v6(datagram.ip),
    }
}

#[inline(always)]
fn reverse_v4(ip: FramePart<SHORTEST>) {
    let [ttl, protocol] = ip.read::<8, 2>();
    let checksum = u16::from_ne_bytes(ip.read::<10, 2>());
    let [old, new] = [ttl, TTL].map(|ttl| u16::from_ne_bytes([ttl, protocol]));
    ip.write::<8, 1>([TTL]);
    // Swapping addresses preserves the checksum.
    ip.write::<10, 2>(checksum::updated(checksum, old, new).to_ne_bytes());
    ip.swap::<12, 16, 4>();
}

#[inline(always)]
fn reverse_v6(ip: FramePart<SHORTEST>) {
    ip.write::<7, 1>([TTL]);
    ip.swap::<8, 24, 8>();
    ip.swap::<16, 32, 8>();
}
