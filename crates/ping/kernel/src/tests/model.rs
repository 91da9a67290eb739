//! What the programs are to make of a frame: written after the RFCs, without what programs need for the verifier. Messages are
//! judged by the functions that the sockets use.

use std::{collections::HashMap, net::IpAddr};

use probe_common::{
    beat::{Beat, BeatFate},
    icmp::{self, Echo},
    maps::{Fate, ProbeKind, ProbePolicy, Reflection, Reflector, Settings},
    pong::Pong,
    row::Row,
    stamp::{STAMP, StampPacket},
    wire::{Kind, Packet},
};

use super::frames::sum;

/// An IP packet that is no fragment, in an Ethernet frame with up to two VLAN tags.
pub struct IpPacket<'a> {
    frame: &'a [u8],
    /// Where its header begins in the frame, and what follows the header.
    at: [usize; 2],
    /// How many bytes follow the header, as the header has it.
    length: Option<usize>,
    protocol: u8,
    ttl: u8,
    source: IpAddr,
}

/// A datagram of UDP.
struct Udp<'a> {
    source: u16,
    destination: u16,
    /// Empty unless the datagram is whole, and all headers agree on its length. Who sends from port 0 gets no answer (RFC 768).
    payload: &'a [u8],
}

fn word(bytes: &[u8], at: usize) -> Option<u16> {
    let bytes = bytes.get(at..at + 2)?;
    Some(u16::from_be_bytes([bytes[0], bytes[1]]))
}

impl<'a> IpPacket<'a> {
    pub fn read(frame: &'a [u8]) -> Option<Self> {
        let mut at = 12;
        for _ in 0..2 {
            if [0x8100, 0x88a8].contains(&word(frame, at)?) {
                at += 4;
            }
        }
        let ether_type = word(frame, at)?;
        at += 2;
        let ip = frame.get(at..)?;
        let version = ip.first()? >> 4;
        let (header, length, protocol, ttl, source) = match (ether_type, version) {
            (0x0800, 4) => {
                let header = usize::from(ip[0] & 0xf) * 4;
                let all = word(ip, 2)?;
                let fragment = word(ip, 6)?;
                if header < 20 || fragment & 0x3fff != 0 {
                    return None;
                }
                let length = usize::from(all).checked_sub(header);
                let source = IpAddr::from(*ip.get(12..20)?.first_chunk::<4>()?);
                (header, length, ip[9], ip[8], source)
            }
            (0x86dd, 6) => {
                let length = word(ip, 4).map(usize::from);
                let source = IpAddr::from(*ip.get(8..40)?.first_chunk::<16>()?);
                (40, length, ip[6], ip[7], source)
            }
            _ => return None,
        };
        Some(Self { frame, at: [at, at + header], length, protocol, ttl, source })
    }

    /// Returns 0 for IPv4 and 1 for IPv6.
    fn family(&self) -> usize {
        self.source.is_ipv6().into()
    }

    fn has_options(&self) -> bool {
        self.source.is_ipv4() && self.at[1] - self.at[0] > 20
    }

    /// Returns what follows the header, if the frame holds all of it.
    fn content(&self) -> Option<&'a [u8]> {
        self.frame.get(self.at[1]..self.at[1] + self.length?)
    }

    fn udp(&self) -> Option<Udp<'a>> {
        let header = self.frame.get(self.at[1]..self.at[1] + 8)?;
        if self.protocol != 17 {
            return None;
        }
        let [source, destination, length] = [0, 2, 4].map(|at| word(header, at).unwrap_or(0));
        let whole = |content: &&[u8]| source != 0 && content.len() == usize::from(length);
        let content = self.content().filter(whole);
        Some(Udp {
            source,
            destination,
            payload: content.and_then(|content| content.get(8..)).unwrap_or(&[]),
        })
    }

    /// Returns an echo message of this type that is as long as one with a message of ours.
    fn echo(&self, types: [u8; 2]) -> Option<&'a [u8]> {
        let is_one = |content: &&[u8]| {
            let start = [self.protocol, content[0], content[1]];
            start == [icmp::PROTOCOL[self.family()], types[self.family()], 0]
        };
        let content = self.content();
        content.filter(|content| content.len() == icmp::ECHO).filter(is_one)
    }

    /// Returns the sum that the checksum of UDP or ICMP makes 0xffff.
    pub fn checked_sum(&self) -> u16 {
        let content = self.content().unwrap_or_default();
        let mut bytes = Vec::new();
        // ICMP for IPv4 covers no addresses (RFC 792).
        if self.protocol != 1 {
            let start = if self.source.is_ipv4() { 12 } else { 8 };
            let end = if self.source.is_ipv4() { 20 } else { 40 };
            bytes.extend(&self.frame[self.at[0] + start..self.at[0] + end]);
            bytes.extend((content.len() as u32).to_be_bytes());
            bytes.extend([0, 0, 0, self.protocol]);
        }
        bytes.extend(content);
        match sum(&bytes) {
            0 => 0xffff,
            sum => sum,
        }
    }

    /// Returns the sum of an IPv4 header, which is 0xffff if its checksum is right.
    pub fn header_sum(&self) -> Option<u16> {
        let is_ipv4 = self.source.is_ipv4();
        is_ipv4.then(|| sum(&self.frame[self.at[0]..self.at[1]]))
    }

    /// Returns where the checksum of UDP or ICMP is, and then that of an IPv4 header.
    pub fn checksums(&self) -> Vec<usize> {
        let [ip, content] = self.at;
        let transport = content + if self.protocol == 17 { 6 } else { 2 };
        let header = self.source.is_ipv4().then_some(ip + 10);
        [transport].into_iter().chain(header).collect()
    }
}

/// What becomes of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameFate<F> {
    /// It goes on to the network stack, and nothing is counted.
    Foreign,
    /// It is counted so, and consumed.
    Consumed(F),
    /// Either of these: a rate-limited sample of invalid packets also reaches the sockets.
    Limited(F),
}

/// Which counter a message is counted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counter {
    Pong(Fate),
    Beat(BeatFate),
}

/// What a monitor knows.
pub struct MonitorModel {
    pub settings: Settings,
    pub classes: Vec<ProbePolicy>,
    pub rows: Vec<Row>,
    pub services: HashMap<[u64; 2], usize>,
}

impl MonitorModel {
    /// Judges a frame that arrives at `now`, and writes rows as the program does.
    pub fn receive(&self, frame: &[u8], now: u64) -> FrameFate<Counter> {
        let Some(ip) = IpPacket::read(frame) else {
            return FrameFate::Foreign;
        };
        let ports = &self.settings.ports;
        if let Some(echo) = ip.echo(icmp::REPLY) {
            let is_own = |echo: &Echo<'_>| ports.contain(ip.family(), echo.identifier);
            return match Echo::reply(echo).filter(is_own) {
                Some(_) => self.pong(echo, ProbeKind::Icmp, ip.source, icmp::PORT, now),
                None => FrameFate::Foreign,
            };
        }
        let Some(udp) = ip.udp() else {
            return FrameFate::Foreign;
        };
        if ports.contain(ip.family(), udp.destination) {
            let probe = ProbeKind::Heartprobe;
            self.pong(udp.payload, probe, ip.source, udp.source, now)
        } else if ports.is_for_beats(udp.destination) {
            self.beat(udp.payload, now)
        } else {
            FrameFate::Foreign
        }
    }

    fn pong(
        &self,
        message: &[u8],
        probe: ProbeKind,
        source: IpAddr,
        port: u16,
        now: u64,
    ) -> FrameFate<Counter> {
        let fate = match Pong::read(message, probe, &self.rows, &self.settings, now) {
            Ok(pong) => {
                let row = &self.rows[pong.target().0 as usize];
                let class = &self.classes[usize::from(row.class().0)];
                let (fate, _) = pong.apply(row, class, (source.into(), port), now);
                let rtt = now.saturating_sub(pong.message().time);
                let is_overdue = fate == Fate::Stale && rtt > u64::from(class.timeout_ns);
                if fate != Fate::Forged && !is_overdue {
                    return FrameFate::Consumed(Counter::Pong(fate));
                }
                fate
            }
            // It may be for another pinger.
            Err(_) if probe == ProbeKind::Icmp => return FrameFate::Foreign,
            Err(fate) => fate,
        };
        FrameFate::Limited(Counter::Pong(fate))
    }

    fn beat(&self, message: &[u8], now: u64) -> FrameFate<Counter> {
        let limited = |fate| FrameFate::Limited(Counter::Beat(fate));
        let Ok(packet) = Packet::from_bytes(message) else {
            return limited(BeatFate::Malformed);
        };
        let beat = match Beat::verify(&packet, &self.settings.keys) {
            Ok(beat) => beat,
            Err(fate) => return limited(fate),
        };
        let service = self.services.get(&beat.identity());
        let row = service.filter(|_| !beat.is_for_daemon());
        match row.map(|&row| beat.apply(&self.rows[row], now)) {
            None | Some(Ok(BeatFate::Stranger) | Err(_)) => FrameFate::Foreign,
            Some(Ok(fate)) => FrameFate::Consumed(Counter::Beat(fate)),
        }
    }
}

/// What a host makes of a frame.
pub struct ReflectedFrame {
    /// The frame with its answer, but for checksums; or what else becomes of it.
    pub answer: Result<Vec<u8>, FrameFate<Reflection>>,
    /// Whether it is a request of STAMP, of which each source may send so many.
    pub is_stamp: bool,
}

/// Judges a frame as a host whose clock is not known.
pub fn reflect(frame: &[u8], reflector: &Reflector) -> ReflectedFrame {
    let mut is_stamp = false;
    let mut answer = || -> Result<Vec<u8>, FrameFate<Reflection>> {
        let ip = IpPacket::read(frame).ok_or(FrameFate::Foreign)?;
        let udp = ip.udp().ok_or(FrameFate::Foreign)?;
        let payload = if reflector.answers_stamp(udp.destination) {
            let request = <&[u8; STAMP]>::try_from(udp.payload).map_err(|_| FrameFate::Foreign)?;
            is_stamp = true;
            let answer = StampPacket::from_bytes(request).answer(0, 0, ip.ttl);
            let fate = FrameFate::Consumed(Reflection::Malformed);
            answer.map(|answer| answer.to_bytes().to_vec()).ok_or(fate)
        } else if reflector.answers(udp.destination) {
            let malformed = FrameFate::Limited(Reflection::Malformed);
            let ping = Packet::from_bytes(udp.payload).map_err(|_| malformed)?;
            let pong = reflector.answer(&ping, 0, 0);
            pong.map(|pong| pong.to_bytes().to_vec()).map_err(FrameFate::Limited)
        } else {
            return Err(FrameFate::Foreign);
        };
        if frame[0] & 1 != 0 || ip.has_options() {
            return Err(FrameFate::Foreign);
        }
        Ok(ip.answer(&payload?))
    };
    ReflectedFrame { answer: answer(), is_stamp }
}

impl IpPacket<'_> {
    /// Returns the frame that brings a payload of the same length back to the sender.
    fn answer(&self, payload: &[u8]) -> Vec<u8> {
        let mut frame = self.frame.to_vec();
        let [ip, udp] = self.at;
        let mut swap = |a: usize, b: usize, length: usize| {
            for i in 0..length {
                frame.swap(a + i, b + i);
            }
        };
        swap(0, 6, 6);
        swap(udp, udp + 2, 2);
        let ttl = if self.source.is_ipv4() {
            swap(ip + 12, ip + 16, 4);
            8
        } else {
            swap(ip + 8, ip + 24, 16);
            7
        };
        frame[ip + ttl] = 64;
        frame[udp + 8..udp + 8 + payload.len()].copy_from_slice(payload);
        frame
    }
}

/// Returns where the message of a ping begins in a frame that leaves this monitor, if it is one.
pub fn leaving_ping(frame: &[u8], settings: &Settings) -> Option<usize> {
    let ip = IpPacket::read(frame)?;
    let (port, payload) = match ip.echo(icmp::REQUEST) {
        Some(echo) => Echo::quoted(echo).map(|echo| (echo.identifier, echo.payload))?,
        None => ip.udp().map(|udp| (udp.source, udp.payload))?,
    };
    let message = Packet::from_bytes(payload).ok()?.message().ok()?;
    let is_own = settings.ports.contain(ip.family(), port)
        && message.kind == Kind::Ping
        && message.epoch == settings.epoch;
    is_own.then_some(ip.at[1] + 8)
}
