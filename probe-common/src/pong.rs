//! Validates and records pongs. The eBPF programs and the daemon's sockets share this code.

use crate::{
    address::Address,
    clock::Exchange,
    host::HostCheck,
    icmp::{self, Echo},
    index::TargetIndex,
    maps::{Fate, ProbeKind, ProbePolicy, Settings},
    row::{PingAnswer, Row},
    stamp::{STAMP, StampPacket},
    wire::{Kind, LEN, MAGIC, Message, Packet},
};

impl ProbeKind {
    /// Extracts the message from a datagram that a socket for this kind of probe has received.
    pub fn answer(self, bytes: &[u8]) -> Result<Packet, Fate> {
        let message = match self {
            Self::Heartprobe | Self::Stamp => Some(bytes),
            // Some devices pad their replies.
            Self::Icmp => Echo::reply(bytes).and_then(|echo| echo.payload.get(..LEN)),
        };
        let packet = message.and_then(|bytes| Packet::from_bytes(bytes).ok());
        packet.ok_or(Fate::Malformed)
    }

    /// Returns the source port to compare with the row. ICMP has a placeholder.
    #[inline(always)]
    pub const fn source_port(self, port: u16) -> u16 {
        match self {
            Self::Heartprobe | Self::Stamp => port,
            Self::Icmp => icmp::PORT,
        }
    }
}

impl Fate {
    /// Classifies a datagram that is neither a message nor a STAMP reply with a valid tag. It is
    /// forged if it has the exact length of STAMP, and malformed otherwise.
    #[inline(always)]
    pub const fn of_unproven_stamp(length: usize) -> Self {
        if length == STAMP { Self::Forged } else { Self::Malformed }
    }
}

/// A reply with a valid tag and this monitor's epoch.
///
/// The remaining checks need the target's row, see [`Pong::apply`].
#[derive(Clone, Copy, Debug)]
pub struct Pong {
    message: Message,
    probe: ProbeKind,
}

impl Pong {
    /// Checks everything that needs no row. `probe` is the protocol by which the packet arrived.
    /// The tag is checked before the epoch and the target, which are untrusted until then.
    #[inline(always)]
    pub fn verify(packet: &Packet, probe: ProbeKind, settings: &Settings) -> Result<Self, Fate> {
        let Ok(message) = packet.message() else {
            return Err(Fate::Malformed);
        };
        let answer = match probe {
            ProbeKind::Heartprobe => Kind::Pong,
            ProbeKind::Icmp => Kind::Ping,
            ProbeKind::Stamp => return Err(Fate::Malformed),
        };
        if message.kind != answer {
            return Err(Fate::Malformed);
        }
        if packet.signer(&settings.keys).is_none() {
            return Err(Fate::Forged);
        }
        if message.epoch != settings.epoch || message.target >= settings.rows {
            return Err(Fate::Stale);
        }
        Ok(Self { message, probe })
    }

    /// Verifies a STAMP reply against the row of [`StampPacket::target`]. `now` is the receive
    /// time, in ns of the monotonic clock.
    #[inline(always)]
    pub fn verify_stamp(
        packet: &StampPacket,
        row: &Row,
        settings: &Settings,
        now: u64,
    ) -> Result<Self, Fate> {
        Ok(Self { message: packet.pong(row, settings, now)?, probe: ProbeKind::Stamp })
    }

    /// Parses and verifies a datagram that a socket received at `now`. UDP sockets receive both
    /// pongs and STAMP replies.
    pub fn read(
        bytes: &[u8],
        probe: ProbeKind,
        rows: &[Row],
        settings: &Settings,
        now: u64,
    ) -> Result<Self, Fate> {
        let is_message = bytes.len() == LEN && bytes.starts_with(&MAGIC.to_be_bytes());
        match bytes.first_chunk() {
            Some(answer) if probe != ProbeKind::Icmp && !is_message => {
                let packet = StampPacket::from_answer(answer);
                let row = rows.get(packet.target() as usize);
                row.and_then(|row| Self::verify_stamp(&packet, row, settings, now).ok())
                    .ok_or(Fate::of_unproven_stamp(bytes.len()))
            }
            _ => Self::verify(&probe.answer(bytes)?, probe, settings),
        }
    }

    /// Returns the decoded message.
    pub const fn message(&self) -> &Message {
        &self.message
    }

    /// Returns the target that it belongs to.
    #[inline(always)]
    pub fn target(&self) -> TargetIndex {
        TargetIndex(self.message.target)
    }

    /// Checks the pong against its target's row, and records it if it is valid. Also returns the
    /// round-trip time (ns) of a recorded pong. `now` is the monotonic receive time (ns).
    #[inline(always)]
    pub fn apply(
        &self,
        row: &Row,
        class: &ProbePolicy,
        source: (Address, u16),
        now: u64,
    ) -> (Fate, Option<u32>) {
        self.apply_checked(row, &HostCheck::default(), class, source, now)
    }

    /// Works like [`Self::apply`], but also updates `host`. A pong that `host` refuses is forged.
    #[inline(always)]
    pub fn apply_checked(
        &self,
        row: &Row,
        host: &HostCheck,
        class: &ProbePolicy,
        source: (Address, u16),
        now: u64,
    ) -> (Fate, Option<u32>) {
        let message = &self.message;
        // The target was removed while its ping was in flight.
        let Some(address) = row.address() else {
            return (Fate::Stale, None);
        };
        if self.probe != class.probe || address != source {
            let has_moved = row.is_abandoned(message.seq);
            return (if has_moved { Fate::Stale } else { Fate::Forged }, None);
        }
        // Saturate, because the clocks of two CPUs may differ by a few ns.
        let rtt = now.saturating_sub(message.time);
        if !row.is_open(message.seq) {
            return (Fate::Stale, None);
        }
        if rtt > class.timeout_ns as u64 {
            if matches!(row.answer(message.seq), PingAnswer::None) {
                host.record_overdue();
            }
            return (Fate::Stale, None);
        }
        if !host.admit(message.session) {
            return (Fate::Forged, None);
        }
        let rtt = rtt as u32;
        let late = rtt > class.late_after_ns;
        if !row.record(message.seq, rtt, late, message.health, message.boot) {
            return (Fate::Duplicate, None);
        }
        (if late { Fate::Late } else { Fate::Ok }, Some(rtt))
    }

    /// Returns the host's times, if this is its newest pong. `rtt` is the round-trip time (ns).
    #[inline(always)]
    pub fn exchange(&self, row: &Row, rtt: u32) -> Option<Exchange> {
        let message = &self.message;
        if message.received == 0 || row.pong().0 != message.seq {
            return None;
        }
        let Message { seq, time, received, sent, .. } = *message;
        Exchange::new(seq, time, received, sent, rtt)
    }
}

#[cfg(test)]
mod tests;
