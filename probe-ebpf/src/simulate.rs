//! XDP on the link to a simulated fleet: answers for each host according to its role.

use probe_common::{
    address::Address,
    checksum::UDP_HEADER,
    icmp,
    maps::{ProbeKind, Reflection},
    simulation::Reply,
};

use crate::{
    frame::{Datagram, Foreign, Frame, IpVersion, StampDatagram},
    maps::{self, REFLECTOR, SIMULATION},
    reflect,
};

/// The offset of the message's sequence number from the UDP header.
const SEQUENCE: usize = UDP_HEADER + 12;

/// Rewrites a ping to a simulated host into its reply, in place, unless the host drops or delays
/// it. Other traffic, such as neighbour discovery, passes to the network stack.
#[inline(always)]
pub fn simulate(frame: &Frame) -> Result<Reply, Foreign> {
    let reflector = REFLECTOR.get(0).ok_or(Foreign)?;
    let now = maps::now();
    let Ok(datagram) = Datagram::parse_with_echo(frame, icmp::REQUEST) else {
        let datagram = StampDatagram::parse_stamp(frame)?;
        let (to, port) = datagram.destination;
        if !reflector.answers_stamp(port) {
            return Err(Foreign);
        }
        let seq = u32::from_be(datagram.stamp_packet().0[0]);
        let reply = reply(to, seq, now)?;
        if matches!(reply, Reply::AtOnce) {
            answered(reflect::answer_stamp(&datagram, reflector, now)?)?;
        }
        return Ok(reply);
    };
    let (to, port) = datagram.destination;
    let is_echo = datagram.probe == ProbeKind::Icmp;
    if !is_echo && !reflector.answers(port) {
        return Err(Foreign);
    }
    let seq = u32::from_be_bytes(datagram.udp.read::<SEQUENCE, 4>());
    let reply = reply(to, seq, now)?;
    if matches!(reply, Reply::AtOnce) {
        if is_echo {
            echo(&datagram);
        } else {
            answered(reflect::answer(&datagram, reflector, now)?)?;
        }
    }
    Ok(reply)
}

/// Returns how the host with this address reacts to ping `seq`.
#[inline(always)]
fn reply(to: Address, seq: u32, now: u64) -> Result<Reply, Foreign> {
    let simulation = SIMULATION.get(0).ok_or(Foreign)?;
    let number = simulation.number(to).ok_or(Foreign)?;
    Ok(simulation.reply(number, seq, now))
}

#[inline(always)]
const fn answered(reflection: Reflection) -> Result<(), Foreign> {
    match reflection {
        Reflection::Answered => Ok(()),
        _ => Err(Foreign),
    }
}

/// Turns an echo request into its reply.
#[inline(always)]
fn echo(datagram: &Datagram) {
    let message = datagram.udp;
    let is_ipv6 = matches!(datagram.version, IpVersion::V6);
    let start = icmp::reply_start(is_ipv6, message.read::<2, 2>());
    message.write::<0, 4>(start);
    reflect::turn_addresses(datagram);
}
