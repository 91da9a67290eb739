//! Builds a ping as a whole Ethernet frame. The transmit program and the AF_XDP engine share this.
//!
//! The frame is written in three parts of fixed sizes, because the verifier must see the bounds of
//! each.

use crate::{
    address::Address,
    checksum::{DATAGRAM, UDP_HEADER},
    headers::{self, IPV4_HEADER, IPV6_HEADER},
    icmp,
    index::TargetIndex,
    maps::{Hop, ProbeKind, Settings},
    row::Row,
    stamp::StampPacket,
    wire::Message,
};

/// Bytes of an Ethernet header without tags.
pub const ETHERNET_HEADER: usize = 14;

/// Bytes of an Ethernet header with a VLAN tag.
pub const TAGGED_HEADER: usize = ETHERNET_HEADER + 4;

/// Bytes of the longest frame: IPv6 in a VLAN.
pub const LONGEST_FRAME: usize = TAGGED_HEADER + IPV6_HEADER + DATAGRAM as usize;

/// The ether type of IPv4.
pub const IPV4: u16 = 0x0800;

/// The ether type of IPv6.
pub const IPV6: u16 = 0x86dd;

/// The tag protocol identifiers of IEEE 802.1Q and 802.1ad.
pub const VLAN: [u16; 2] = [0x8100, 0x88a8];

/// The frame of a target's next ping.
#[derive(Clone, Copy, Debug)]
pub struct PingFrame<'a> {
    row: &'a Row,
    hop: &'a Hop,
    settings: &'a Settings,
    probe: ProbeKind,
    to: (Address, u16),
    /// Source and destination, if the ping uses IPv4.
    v4: Option<([u8; 4], [u8; 4])>,
    first_port: u16,
}

impl<'a> PingFrame<'a> {
    /// Returns `None` if the target has no address, or if its next hop or the monitor's ports lack
    /// its address family.
    #[inline(always)]
    pub fn new(
        row: &'a Row,
        probe: ProbeKind,
        hop: &'a Hop,
        settings: &'a Settings,
    ) -> Option<Self> {
        let to = row.address()?;
        let [first_v4, first_v6] = settings.ports.first;
        let (v4, first_port) = match (hop.source.v4(), to.0.v4()) {
            (Some(source), Some(to)) => (Some((source, to)), first_v4?),
            (None, None) => (None, first_v6?),
            _ => return None,
        };
        Some(Self { row, hop, settings, probe, to, v4, first_port: first_port.get() })
    }

    /// Returns the offset of the IP header.
    #[inline(always)]
    pub const fn ip_offset(&self) -> usize {
        if self.hop.vlan == 0 { ETHERNET_HEADER } else { TAGGED_HEADER }
    }

    /// Returns the offset of the UDP or ICMP header.
    #[inline(always)]
    pub const fn datagram_offset(&self) -> usize {
        match self.v4 {
            Some(_) => self.ip_offset() + IPV4_HEADER,
            None => self.ip_offset() + IPV6_HEADER,
        }
    }

    /// Writes the Ethernet header.
    #[inline(always)]
    pub fn write_ethernet(&self, to: &mut [u8; TAGGED_HEADER]) {
        put(to, 0, self.hop.addresses().map(u32::to_ne_bytes));
        let ether_type = if self.v4.is_some() { IPV4 } else { IPV6 };
        if self.hop.vlan == 0 {
            put(to, 12, [ether_type.to_be_bytes()]);
        } else {
            let tag = (VLAN[0] as u32) << 16 | self.hop.vlan as u32;
            put(to, 12, [tag.to_be_bytes()]);
            put(to, 16, [ether_type.to_be_bytes()]);
        }
    }

    /// Writes the IP header.
    #[inline(always)]
    pub fn write_ip(&self, to: &mut [u8; IPV6_HEADER]) {
        let protocol = self.probe.protocol(self.v4.is_none());
        let length = self.probe.datagram();
        let Hop { source, ttl, traffic_class, .. } = *self.hop;
        if let Some((source, target)) = self.v4 {
            let header = headers::ipv4(protocol, length, source, target, ttl, traffic_class);
            put(to, 0, header.map(u32::to_ne_bytes));
        } else {
            let header = headers::ipv6(protocol, length, source, self.to.0, ttl, traffic_class);
            put(to, 0, header.map(u64::to_ne_bytes));
        }
    }

    /// Writes the datagram of ping `seq`, which leaves at `now` (ns of the monotonic clock), and
    /// returns its length.
    #[inline(always)]
    pub fn write_datagram(
        &self,
        to: &mut [u8; DATAGRAM as usize],
        (target, seq): (TargetIndex, u32),
        now: u64,
    ) -> u16 {
        let settings = self.settings;
        let packet = Message::ping(target.0, seq, settings.epoch, now).encode(&settings.keys[0]);
        let index = settings.ports.index(self.row.round(), seq);
        let from = self.first_port.wrapping_add(index);
        let ends = [(self.hop.source, from), self.to];
        let length = self.probe.datagram();
        let header = match self.probe {
            ProbeKind::Heartprobe => headers::udp(ends, length, packet.sum()),
            ProbeKind::Stamp => {
                let ping = StampPacket::ping(&packet);
                let header = headers::udp(ends, length, ping.sum());
                put(to, 0, [header.to_ne_bytes()]);
                put(to, UDP_HEADER, ping.0.map(u32::to_ne_bytes));
                return length;
            }
            ProbeKind::Icmp => {
                let ends = self.v4.is_none().then_some([self.hop.source, self.to.0]);
                icmp::header(ends, from, seq as u16, &packet)
            }
        };
        put(to, 0, [header.to_ne_bytes()]);
        put(to, UDP_HEADER, packet.0.map(u64::to_ne_bytes));
        length
    }

    /// Writes the whole frame, and returns its length.
    pub fn write(&self, to: &mut [u8; LONGEST_FRAME], ping: (TargetIndex, u32), now: u64) -> usize {
        // The longest frame has room for each part.
        if let Some(ethernet) = to.first_chunk_mut() {
            self.write_ethernet(ethernet);
        }
        if let Some(ip) = to[self.ip_offset()..].first_chunk_mut() {
            self.write_ip(ip);
        }
        let offset = self.datagram_offset();
        let datagram = to[offset..].first_chunk_mut();
        offset + datagram.map_or(0, |to| self.write_datagram(to, ping, now).into())
    }
}

/// Stores words one by one: the BPF compiler would copy a longer array byte by byte.
#[inline(always)]
fn put<const WORD: usize, const WORDS: usize>(
    to: &mut [u8],
    offset: usize,
    words: [[u8; WORD]; WORDS],
) {
    for (i, word) in words.into_iter().enumerate() {
        let rest = to.get_mut(offset + WORD * i..);
        if let Some(place) = rest.and_then(<[u8]>::first_chunk_mut) {
            *place = word;
        }
    }
}
