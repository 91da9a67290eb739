//! XDP or TC ingress on the monitor: receives pongs, STAMP replies and beats.
//!
//! Both hooks also see the traffic that this machine routes or bridges. A packet is dropped only if
//! its destination is a local address, or if its tag and epoch prove that it answers a ping of this
//! very process. So valid pongs need no address lookup.

use aya_ebpf::programs::TcContext;
use probe_common::{
    address::Address,
    beat::{Beat, BeatFate},
    icmp,
    index::InterfaceIndex,
    maps::{Fate, ProbeKind, Settings},
    pong::Pong,
};

use crate::{
    ack,
    frame::{self, Datagram, Foreign, Frame, StampAnswer},
    maps::{self, CLASSES, SETTINGS},
};

/// The kind of a consumed message, and the counter to increment for it.
pub enum MessageFate {
    Pong(Fate),
    Beat(BeatFate),
    /// A recorded beat, whose frame now holds the ack, but lacks this VLAN tag unless it is 0.
    Acked(u16),
}

/// Validates a message that arrived on `interface` for one of this monitor's ports, and records it
/// in its row. The caller then drops the frame, or sends the ack. Messages that need a decision
/// from the daemon pass to its sockets, which apply the same rules. A rate-limited sample of
/// invalid packets and overdue replies also reaches the sockets. `tc` is the context at TC ingress.
#[inline(always)]
pub fn receive(
    frame: &Frame,
    interface: InterfaceIndex,
    tc: Option<&TcContext>,
) -> Result<MessageFate, Foreign> {
    let settings = SETTINGS.get(0).ok_or(Foreign)?;
    let datagram = Datagram::parse_with_echo(frame, icmp::REPLY).ok();
    // A STAMP reply can have the same length as a message, so check the magic.
    let is_message =
        |datagram: &Datagram| datagram.probe == ProbeKind::Icmp || datagram.has_magic();
    let Some(datagram) = datagram.filter(is_message) else {
        return other((frame, tc), interface, settings);
    };
    let family = datagram.version as usize;
    let port = datagram.destination.1;
    if settings.ports.contain(family, port) {
        return pong(&datagram, interface, settings).map(MessageFate::Pong);
    }
    if settings.ports.is_for_beats(port) && datagram.probe == ProbeKind::Heartprobe {
        require_local(datagram.destination.0)?;
        return beat((frame, tc), &datagram, interface, settings);
    }
    Err(Foreign)
}

/// Handles a datagram that is not in heartprobe's format: a STAMP reply, junk, or several messages
/// that the kernel has merged. These pass to the sockets, which get them one by one. Merged STAMP
/// replies have no tag that tells them from a flood, so they are rate-limited like junk.
#[inline(always)]
fn other(
    (frame, tc): (&Frame, Option<&TcContext>),
    interface: InterfaceIndex,
    settings: &Settings,
) -> Result<MessageFate, Foreign> {
    if frame::is_stray(frame) {
        maps::count(&maps::STRAYS, 0);
    }
    let (version, (to, port), payload) = frame::destination(frame)?;
    let is_for_replies = settings.ports.contain(version as usize, port);
    if !is_for_replies && !settings.ports.is_for_beats(port) {
        return Err(Foreign);
    }
    let is_merged = match tc {
        Some(tc) => frame::skb_has_merged_messages(tc, payload, &settings.keys),
        None => frame::has_merged_messages(frame, &settings.keys),
    };
    if is_merged {
        return Err(Foreign);
    }
    if is_for_replies {
        return match StampAnswer::parse_answer(frame) {
            Ok(datagram) => stamp_pong(&datagram, interface, settings),
            Err(Foreign) => invalid(to, Fate::Malformed),
        }
        .map(MessageFate::Pong);
    }
    invalid(to, MessageFate::Beat(BeatFate::Malformed))
}

/// Passes packets that are addressed to another machine.
#[inline(always)]
fn require_local(destination: Address) -> Result<(), Foreign> {
    maps::is_local(destination).then_some(()).ok_or(Foreign)
}

/// Rate-limits an invalid packet, if it is addressed to this machine.
#[inline(always)]
fn invalid<F>(destination: Address, fate: F) -> Result<F, Foreign> {
    require_local(destination)?;
    maps::limited(fate)
}

#[inline(always)]
fn pong(
    datagram: &Datagram,
    interface: InterfaceIndex,
    settings: &Settings,
) -> Result<Fate, Foreign> {
    let probe = datagram.probe;
    let pong = match Pong::verify(&datagram.packet()?, probe, settings) {
        Ok(pong) => pong,
        // Echo identifiers are not exclusive like ports: another process may await this reply.
        Err(_) if probe == ProbeKind::Icmp => return Err(Foreign),
        Err(fate) => return invalid(datagram.destination.0, fate),
    };
    let row = maps::row(pong.target().0).ok_or(Foreign)?;
    let (address, port) = datagram.source;
    let source = (address, probe.source_port(port));
    record(&pong, row, source, interface, maps::now())
}

#[inline(always)]
fn stamp_pong(
    datagram: &StampAnswer,
    interface: InterfaceIndex,
    settings: &Settings,
) -> Result<Fate, Foreign> {
    let packet = datagram.answer();
    let now = maps::now();
    if let Some(row) = maps::row(packet.target())
        && let Ok(pong) = Pong::verify_stamp(&packet, row.0, settings, now)
    {
        return record(&pong, row, datagram.source, interface, now);
    }
    let fate = Fate::of_unproven_stamp(datagram.payload_length());
    invalid(datagram.destination.0, fate)
}

/// Writes a pong into the row of its target.
#[inline(always)]
fn record(
    pong: &Pong,
    (row, clock, host): maps::Entry,
    source: (Address, u16),
    interface: InterfaceIndex,
    now: u64,
) -> Result<Fate, Foreign> {
    let class = CLASSES.get(row.class().0.into()).ok_or(Foreign)?;
    // The sockets count the pongs of a group that has no histogram here.
    let histogram = maps::histogram(class.group).ok_or(Foreign)?;
    let (fate, rtt) = pong.apply_checked(row, host, class, source, now);
    // Only the daemon knows whether an overdue reply belongs to a scheduled ping.
    let is_overdue = || now.saturating_sub(pong.message().time) > class.timeout_ns.into();
    if matches!(fate, Fate::Forged) || matches!(fate, Fate::Stale) && is_overdue() {
        return maps::limited(fate);
    }
    if let Some(rtt) = rtt {
        host.set_interface(interface);
        maps::observe(histogram, rtt);
        if let Some(exchange) = pong.exchange(row, rtt) {
            clock.set(exchange);
        }
    }
    Ok(fate)
}

/// Records a beat of an open session. Beats of unknown services or senders, failure reports and
/// announced restarts pass to the socket.
#[inline(always)]
fn beat(
    frame: (&Frame, Option<&TcContext>),
    datagram: &Datagram,
    interface: InterfaceIndex,
    settings: &Settings,
) -> Result<MessageFate, Foreign> {
    let (beat, key) = match Beat::verify_with_signer(&datagram.packet()?, &settings.keys) {
        Ok(verified) => verified,
        Err(fate) => return maps::limited(MessageFate::Beat(fate)),
    };
    // Reading the clock waits for all earlier loads, so it must not stand between two cache misses.
    let now = maps::now();
    let entry @ ((row, source, check), _) = maps::service(&beat.identity()).ok_or(Foreign)?;
    // Only the daemon notes which key a sender uses.
    if !check.admits_beats_by(key) {
        return Err(Foreign);
    }
    if beat.is_for_daemon() {
        let tag = ack::acknowledge(frame, datagram, (&beat, key), entry, now)?;
        check.set_interface(interface);
        return Ok(MessageFate::Acked(tag));
    }
    // Only the daemon knows the other monitors, which may relay beats.
    if !source.admits_beats_from(datagram.source.0) {
        return Err(Foreign);
    }
    match beat.apply(row, now) {
        Ok(BeatFate::Stranger) | Err(_) => Err(Foreign),
        Ok(fate) => {
            // A replayed beat says nothing about the sender's path.
            if fate == BeatFate::Ok {
                check.set_interface(interface);
            }
            Ok(MessageFate::Beat(fate))
        }
    }
}
