//! The value types of the BPF maps other than the table of rows, including the per-CPU counters.

use core::num::NonZeroU16;

use crate::{
    address::Address,
    checksum::{DATAGRAM, UDP},
    icmp,
    index::InterfaceIndex,
    ports::Ports,
    siphash::Key,
    sizes::STAMP_DATAGRAM,
};

/// The result of validating a pong. The discriminant indexes [`Fates`].
#[repr(u32)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// In time.
    Ok = 0,
    /// Within the timeout, but after `late_after`.
    Late = 1,
    /// Its ping had been answered before.
    Duplicate = 2,
    /// From another epoch, for a ping that is no longer open, or after the timeout.
    Stale = 3,
    /// Wrong tag, or from another address, port or host than was pinged.
    Forged = 4,
    /// Not a pong at all: wrong length, magic or kind.
    Malformed = 5,
}

impl Fate {
    /// Every fate, in the order of [`Fates`].
    pub const ALL: [Self; 6] =
        [Self::Ok, Self::Late, Self::Duplicate, Self::Stale, Self::Forged, Self::Malformed];

    /// Returns the value of the `fate` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Late => "late",
            Self::Duplicate => "duplicate",
            Self::Stale => "stale",
            Self::Forged => "forged",
            Self::Malformed => "malformed",
        }
    }
}

/// Counts of pongs, indexed by [`Fate`].
pub type Fates = [u64; Fate::ALL.len()];

/// The monitor's settings for the eBPF programs. A key rotation replaces the whole value.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// The signing key, and a second accepted key. Without a second key, both are equal.
    pub keys: [Key; 2],
    /// Drawn at random at start.
    pub epoch: u32,
    /// How many rows there are.
    pub rows: u32,
    /// The UDP ports that the monitor sends from.
    pub ports: Ports,
}

/// How a target is probed. Engines look at it when they make a ping, receivers when they judge an
/// answer.
#[repr(u32)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ProbeKind {
    /// A signed UDP message, which heartprobe's reflector answers.
    #[default]
    Heartprobe = 0,
    /// The same message within an ICMP echo request, which every host returns.
    Icmp = 1,
    /// A message of STAMP (RFC 8762), which routers answer.
    Stamp = 2,
}

impl ProbeKind {
    /// Every kind, by the value of the configuration key `probe` that selects it.
    pub const WORDS: [(&str, Self); 3] =
        [("heartprobe", Self::Heartprobe), ("icmp", Self::Icmp), ("stamp", Self::Stamp)];
}

impl ProbeKind {
    /// Returns the IP protocol number.
    #[inline(always)]
    pub const fn protocol(self, is_ipv6: bool) -> u8 {
        let [v4, v6] = icmp::PROTOCOL;
        match self {
            Self::Heartprobe | Self::Stamp => UDP,
            Self::Icmp if is_ipv6 => v6,
            Self::Icmp => v4,
        }
    }

    /// Returns the length of the datagram that holds a ping, with the header of its protocol.
    #[inline(always)]
    pub const fn datagram(self) -> u16 {
        match self {
            Self::Heartprobe | Self::Icmp => DATAGRAM,
            Self::Stamp => STAMP_DATAGRAM,
        }
    }
}

/// What engines and receivers need to know of a class of targets: one group under one policy.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProbePolicy {
    /// A pong after this is stale, ns.
    pub timeout_ns: u32,
    /// A pong after this is late, ns.
    pub late_after_ns: u32,
    /// The group, which selects the histogram of round-trip times.
    pub group: u32,
    /// How its targets are probed.
    pub probe: ProbeKind,
}

/// A next hop, with all header fields that raw frames to it need. Rows refer to it by index.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hop {
    /// The source address of the route, in the address family of its targets.
    pub source: Address,
    /// The destination and source MAC addresses, in wire order.
    pub macs: [[u8; 6]; 2],
    /// The egress interface. It is 0 while the neighbour is unresolved, and the transmit program
    /// then leaves the targets to the sockets.
    pub interface: InterfaceIndex,
    /// The tag of IEEE 802.1Q: priority and VLAN; 0 = none.
    pub vlan: u16,
    /// IPv4's time to live, IPv6's hop limit.
    pub ttl: u8,
    /// IPv4's type of service, IPv6's traffic class: DSCP in the upper six bits (RFC 2474).
    pub traffic_class: u8,
    /// Keeps the struct free of padding.
    pub reserved: u32,
}

impl Hop {
    /// Returns the MAC addresses as words in memory order. LLVM would copy a byte array bytewise.
    #[inline(always)]
    pub const fn addresses(&self) -> [u32; 3] {
        let [to, from] = self.macs;
        [
            u32::from_ne_bytes([to[0], to[1], to[2], to[3]]),
            u32::from_ne_bytes([to[4], to[5], from[0], from[1]]),
            u32::from_ne_bytes([from[2], from[3], from[4], from[5]]),
        ]
    }
}

/// The settings of a reflector. User space refreshes the clock offset and the health.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Reflector {
    /// The signing key, and a second accepted key. Without a second key, both are equal.
    pub keys: [Key; 2],
    /// Added to the monotonic clock gives ns since the Unix epoch; 0 = not known.
    pub clock_offset_ns: u64,
    /// CPU load and memory used, see [`crate::wire::Message::health`].
    pub health: u32,
    /// A hash of the host's boot id.
    pub boot: u32,
    /// The UDP port for pings; `None` until the reflector is configured.
    pub port: Option<NonZeroU16>,
    /// The UDP port for STAMP; `None` if STAMP is off.
    pub stamp_port: Option<NonZeroU16>,
    /// The host's identity, see [`Self::set_host`]. Zeros mean none.
    pub reserved: [u16; 2],
}

/// The result for a packet to a reflector's port. The discriminant indexes the counters.
#[repr(u32)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reflection {
    /// A ping with the right tag, or a request of STAMP, answered.
    Answered = 0,
    /// A ping with the wrong tag: no answer.
    Forged = 1,
    /// Neither a ping nor a STAMP request: no answer.
    Malformed = 2,
    /// A STAMP request above its source's rate limit: no answer.
    Limited = 3,
}

impl Reflection {
    /// Every outcome, in the order of the counters.
    pub const ALL: [Self; 4] = [Self::Answered, Self::Forged, Self::Malformed, Self::Limited];
}

/// Upper bounds of the round-trip histogram's buckets in ns, 1-2-5 from 10 µs to 2 s. Timeouts end
/// at 4 s.
pub const RTT_BOUNDS_NS: [u32; 17] = [
    10_000,
    20_000,
    50_000,
    100_000,
    200_000,
    500_000,
    1_000_000,
    2_000_000,
    5_000_000,
    10_000_000,
    20_000_000,
    50_000_000,
    100_000_000,
    200_000_000,
    500_000_000,
    1_000_000_000,
    2_000_000_000,
];

/// Round-trip times of one group's pongs.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    /// Non-cumulative counts. The last bucket is for times above the greatest bound.
    pub buckets: [u64; RTT_BOUNDS_NS.len() + 1],
    /// Sum of the times, ns.
    pub sum_ns: u64,
}

impl Histogram {
    /// Counts one pong.
    #[inline(always)]
    pub fn observe(&mut self, rtt_ns: u32) {
        let mut bucket = RTT_BOUNDS_NS.len();
        for bound in RTT_BOUNDS_NS {
            // Subtracts 1 if `rtt_ns <= bound`, without a branch. A comparison in BPF is a jump,
            // and the verifier would explore every combination of jumps.
            bucket -= (((1 << 32 | bound as u64) - rtt_ns as u64) >> 32) as usize;
        }
        if let Some(count) = self.buckets.get_mut(bucket) {
            *count += 1;
        }
        self.sum_ns += rtt_ns as u64;
    }

    /// Adds another CPU's counts.
    pub fn add(&mut self, other: &Self) {
        for (to, count) in self.buckets.iter_mut().zip(other.buckets) {
            *to += count;
        }
        self.sum_ns += other.sum_ns;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_bounds_are_inclusive() {
        for (i, bound) in RTT_BOUNDS_NS.into_iter().enumerate() {
            let mut at = Histogram::default();
            at.observe(bound);
            assert_eq!(at.buckets[i], 1, "{bound}");
            let mut above = Histogram::default();
            above.observe(bound + 1);
            assert_eq!(above.buckets[i + 1], 1, "{bound} + 1");
        }
    }

    #[test]
    fn histograms_of_cpus_add_up() {
        let mut one = Histogram::default();
        one.observe(15_000);
        let mut two = Histogram::default();
        two.observe(u32::MAX);
        one.add(&two);
        assert_eq!(one.buckets.iter().sum::<u64>(), 2);
        assert_eq!(one.sum_ns, 15_000 + u64::from(u32::MAX));
    }

    #[test]
    fn hop_addresses_are_in_wire_order() {
        let hop = Hop { macs: [[1, 2, 3, 4, 5, 6], [7, 8, 9, 10, 11, 12]], ..Hop::default() };
        let bytes = hop.addresses().map(u32::to_ne_bytes);
        assert_eq!(bytes.as_flattened(), hop.macs.as_flattened());
    }

    #[test]
    fn fate_numbers_match_their_order() {
        for (i, fate) in Fate::ALL.into_iter().enumerate() {
            assert_eq!(fate as usize, i);
        }
        for (i, reflection) in Reflection::ALL.into_iter().enumerate() {
            assert_eq!(reflection as usize, i);
        }
    }
}
