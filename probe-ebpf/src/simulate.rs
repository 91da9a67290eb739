//! XDP on the link to a simulated fleet: answers for each host according to its role.

use aya_ebpf::bindings::BPF_RB_NO_WAKEUP;
use probe_common::{
    address::Address,
    checksum::UDP_HEADER,
    icmp,
    maps::{ProbeKind, Reflection},
    simulation::{AGENT_PORT, AgentAnswer, Reply},
    wire::BEAT_PORT,
};

use crate::{
    frame::{Datagram, Foreign, Frame, IpVersion, StampDatagram},
    maps::{self, ANSWERS, REFLECTOR, SIMULATION},
    reflect,
};

/// The offset of the message's sequence number from the UDP header.
const SEQUENCE: usize = UDP_HEADER + 12;

/// The agents' socket gets one of this many answers, so that the kernel checks their headers.
const SAMPLED_ANSWERS: u64 = 16;

/// Copies a monitor's answer to an agent into the ring, which costs less than the network stack.
#[inline(always)]
pub fn take_answer(frame: &Frame) -> Result<(), Foreign> {
    let datagram = Datagram::parse(frame)?;
    let ((Address(from), BEAT_PORT), (Address(to), AGENT_PORT)) =
        (datagram.source, datagram.destination)
    else {
        return Err(Foreign);
    };
    let words @ [.., tag] = datagram.packet()?.0;
    if tag.is_multiple_of(SAMPLED_ANSWERS) {
        return Err(Foreign);
    }
    let mut entry = ANSWERS.reserve::<AgentAnswer>(0).ok_or(Foreign)?;
    entry.write([
        from[0], from[1], to[0], to[1], words[0], words[1], words[2], words[3], words[4], words[5],
        words[6], tag,
    ]);
    entry.submit(BPF_RB_NO_WAKEUP.into());
    Ok(())
}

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
