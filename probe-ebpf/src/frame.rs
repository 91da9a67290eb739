//! A frame as XDP and TC pass it, and the position of a message in it.

use core::arch::asm;

use aya_ebpf::programs::{TcContext, XdpContext};
use probe_common::{
    address::Address,
    checksum::{DATAGRAM, UDP, UDP_HEADER},
    headers::{IPV4_HEADER, IPV6_HEADER},
    icmp,
    maps::ProbeKind,
    ping::{ETHERNET_HEADER, IPV4, IPV6, VLAN},
    stamp::{SHORTEST_ANSWER, STAMP, STAMP_DATAGRAM, StampPacket},
    wire::{LEN, MAGIC, Packet},
};

/// More fragments, or an offset: this is not a whole packet (RFC 791).
const FRAGMENT: u16 = 0x3fff;

/// The shortest packet with a UDP datagram: an IPv4 one without data.
const SHORTEST_DATAGRAM: usize = IPV4_HEADER + UDP_HEADER;

/// The frame is not for this program: it passes untouched.
#[derive(Clone, Copy)]
pub struct Foreign;

/// The shortest IP packet that holds a message: IPv4 without options, and the shortest answer of STAMP.
pub const SHORTEST: usize = IPV4_HEADER + UDP_HEADER + SHORTEST_ANSWER;

/// All offsets of headers are below this power of two.
const OFFSETS: usize = 128;

/// The bytes of a frame.
pub struct Frame {
    start: usize,
    end: usize,
    /// The ether type, if the frame begins with its IP header, as in a tunnel.
    bare: Option<u16>,
}

impl From<&XdpContext> for Frame {
    #[inline(always)]
    fn from(ctx: &XdpContext) -> Self {
        Self {
            start: ctx.data(),
            end: ctx.data_end(),
            bare: None,
        }
    }
}

/// Only what lies in the packet's first piece of memory, as a small datagram of a socket does whole.
impl From<&TcContext> for Frame {
    #[inline(always)]
    fn from(ctx: &TcContext) -> Self {
        let mut frame = Self {
            start: ctx.data(),
            end: ctx.data_end(),
            bare: None,
        };
        // The context does not say whether the interface has a link layer. An Ethernet header repeats the protocol.
        let protocol = u16::from_be(ctx.skb.protocol() as u16);
        if let Ok(head) = frame.head::<ETHERNET_HEADER>()
            && head.u16::<12>() != protocol
        {
            frame.bare = Some(protocol);
        }
        frame
    }
}

impl Frame {
    /// Returns the first `N` bytes, if the frame is that long.
    #[inline(always)]
    pub fn head<const N: usize>(&self) -> Result<FramePart<N>, Foreign> {
        self.part_at(self.start)
    }

    /// Returns the `N` bytes at `offset`, which is below [`OFFSETS`], if the frame is that long.
    ///
    /// In assembly for the sake of the verifier. To it, the difference of two pointers is any number: so it forgets how
    /// `offset` was found, and goes through what follows once, not once for each combination of headers. And it allows
    /// accesses through the very pointer that was compared with the end, not through one that the compiler computes again.
    #[inline(always)]
    pub fn part<const N: usize>(&self, offset: usize) -> Result<FramePart<N>, Foreign> {
        let mut at = self.start;
        // SAFETY: additions and subtractions of numbers.
        unsafe {
            asm!(
                "{at} -= {start}",
                "{at} += {offset}",
                "{at} &= {mask}",
                "{at} += {start}",
                at = inout(reg) at,
                start = in(reg) self.start,
                offset = in(reg) offset,
                mask = const OFFSETS - 1,
                options(pure, nomem, nostack),
            );
        }
        self.part_at(at)
    }

    #[inline(always)]
    fn part_at<const N: usize>(&self, at: usize) -> Result<FramePart<N>, Foreign> {
        if at + N > self.end {
            return Err(Foreign);
        }
        Ok(FramePart(at as *mut u8))
    }

    /// Returns where a part begins.
    #[inline(always)]
    pub fn offset<const N: usize>(&self, part: FramePart<N>) -> usize {
        part.0 as usize - self.start
    }
}

/// `N` bytes that a frame has.
#[derive(Clone, Copy)]
pub struct FramePart<const N: usize>(*mut u8);

impl<const N: usize> FramePart<N> {
    /// Returns where the `M` bytes at `AT` are.
    #[inline(always)]
    const fn at<const AT: usize, const M: usize>(self) -> *mut [u8; M] {
        const { assert!(AT + M <= N) };
        // SAFETY: `Frame::part` saw that they lie within the frame.
        unsafe { self.0.add(AT) }.cast()
    }

    /// Reads the `M` bytes at `AT`.
    #[inline(always)]
    pub fn read<const AT: usize, const M: usize>(self) -> [u8; M] {
        // SAFETY: the frame is there as long as the program runs.
        unsafe { self.at::<AT, M>().read() }
    }

    /// Writes the `M` bytes at `AT`.
    #[inline(always)]
    pub fn write<const AT: usize, const M: usize>(self, bytes: [u8; M]) {
        // SAFETY: as in `read`; nobody holds a reference into the frame.
        unsafe { self.at::<AT, M>().write(bytes) };
    }

    /// Lends all `N` bytes to `edit`, which must not use another part of the frame.
    #[inline(always)]
    pub fn edit<R>(self, edit: impl FnOnce(&mut [u8; N]) -> R) -> R {
        // SAFETY: as in `write`; the reference ends with the call.
        edit(unsafe { &mut *self.at::<0, N>() })
    }

    /// Writes `M` words at `AT`, which are integers. One by one: as bytes, the compiler would copy each.
    #[inline(always)]
    pub fn write_words<const AT: usize, const M: usize, T>(self, words: [T; M]) {
        const { assert!(AT + size_of::<T>() * M <= N) };
        for (i, word) in words.into_iter().enumerate() {
            // SAFETY: all `M` words lie within the frame.
            let at = unsafe { self.0.add(AT + size_of::<T>() * i) };
            // SAFETY: as in `write`.
            unsafe { at.cast::<T>().write_unaligned(word) };
        }
    }

    /// Lets the `M` bytes at `A` and those at `B` change places; more than eight, or a number that is no word's, the
    /// compiler would copy one by one.
    #[inline(always)]
    pub fn swap<const A: usize, const B: usize, const M: usize>(self) {
        let (a, b) = (self.read::<A, M>(), self.read::<B, M>());
        self.write::<A, M>(b);
        self.write::<B, M>(a);
    }

    #[inline(always)]
    fn u16<const AT: usize>(self) -> u16 {
        u16::from_be_bytes(self.read::<AT, 2>())
    }

    #[inline(always)]
    fn v4<const AT: usize>(self) -> Address {
        Address::from_v4(self.read::<AT, 4>())
    }

    #[inline(always)]
    fn v6<const AT: usize>(self) -> Address {
        let bytes = self.read::<AT, 16>();
        let (words, _) = bytes.as_chunks::<8>();
        Address::from_v6([u64::from_ne_bytes(words[0]), u64::from_ne_bytes(words[1])])
    }
}

/// The version of IP; its number is the place of its port in [`probe_common::maps::Settings::ports`].
#[derive(Clone, Copy)]
pub enum IpVersion {
    V4 = 0,
    V6 = 1,
}

/// A UDP datagram of `N` bytes, just long enough for one message: where it stands in its frame, from whom and to whom it is. Or an ICMP
/// echo message of that length: both of its ports are its identifier.
pub struct Datagram<const N: usize = { DATAGRAM as usize }> {
    /// For which pings such messages are.
    pub probe: ProbeKind,
    pub version: IpVersion,
    pub ethernet: FramePart<ETHERNET_HEADER>,
    /// From the IP header on.
    pub ip: FramePart<SHORTEST>,
    /// From the UDP header on.
    pub udp: FramePart<N>,
    pub source: (Address, u16),
    pub destination: (Address, u16),
    /// Whether its IPv4 header has options.
    pub has_options: bool,
}

impl Datagram {
    /// Ethernet, up to two VLAN tags, IPv4 with or without options or IPv6 without extension headers, not a fragment, UDP.
    #[inline(always)]
    pub fn parse(frame: &Frame) -> Result<Self, Foreign> {
        Self::find::<false>(frame, None)
    }

    /// The same, or an ICMP echo message of this type, which differs between IPv4 and IPv6.
    #[inline(always)]
    pub fn parse_with_echo(frame: &Frame, types: [u8; 2]) -> Result<Self, Foreign> {
        Self::find::<false>(frame, Some(types))
    }

    /// Returns whether it begins like a message.
    #[inline(always)]
    pub fn has_magic(&self) -> bool {
        u32::from_be_bytes(self.udp.read::<UDP_HEADER, 4>()) == MAGIC
    }

    /// Returns the message.
    #[inline(always)]
    pub fn packet(&self) -> Result<Packet, Foreign> {
        let bytes = self.udp.read::<UDP_HEADER, LEN>();
        Packet::from_bytes(&bytes).map_err(|_| Foreign)
    }
}

/// A datagram with a message of STAMP.
pub type StampDatagram = Datagram<{ STAMP_DATAGRAM as usize }>;

impl StampDatagram {
    /// Finds a UDP datagram in the same frames.
    #[inline(always)]
    pub fn parse_stamp(frame: &Frame) -> Result<Self, Foreign> {
        Self::find::<false>(frame, None)
    }

    /// Returns the message.
    #[inline(always)]
    pub fn stamp_packet(&self) -> StampPacket {
        StampPacket::from_bytes(&self.udp.read::<UDP_HEADER, STAMP>())
    }
}

/// The beginning of a datagram that is long enough for an answer of STAMP or TWAMP Light.
pub type StampAnswer = Datagram<{ UDP_HEADER + SHORTEST_ANSWER }>;

impl StampAnswer {
    /// Finds a UDP datagram of at least this length in the same frames.
    #[inline(always)]
    pub fn parse_answer(frame: &Frame) -> Result<Self, Foreign> {
        Self::find::<true>(frame, None)
    }

    /// Returns the answer.
    #[inline(always)]
    pub fn answer(&self) -> StampPacket {
        StampPacket::from_answer(&self.udp.read::<UDP_HEADER, SHORTEST_ANSWER>())
    }

    /// Returns how many bytes follow the UDP header.
    #[inline(always)]
    pub fn payload_length(&self) -> usize {
        self.udp.u16::<4>() as usize - UDP_HEADER
    }
}

impl<const N: usize> Datagram<N> {
    #[inline(always)]
    fn find<const MAY_BE_LONGER: bool>(
        frame: &Frame,
        echo: Option<[u8; 2]>,
    ) -> Result<Self, Foreign> {
        // Two tags end before the shortest packet does.
        let head = frame.head::<SHORTEST>()?;
        let (version, at) = internet(frame, head)?;
        let ip = frame.part(at)?;
        let (header, length, protocol) = match version {
            IpVersion::V4 => v4_header(ip)?,
            IpVersion::V6 => v6_header(ip)?,
        };
        let udp: FramePart<N> = frame.part(at + header)?;
        let is_whole = || at + header + length as usize <= frame.end - frame.start;
        if length != N as u16 && !(MAY_BE_LONGER && length > N as u16 && is_whole()) {
            return Err(Foreign);
        }
        let (probe, ports) = if protocol == UDP {
            let ports = [udp.u16::<0>(), udp.u16::<2>()];
            // Who sends from port 0 cannot be answered (RFC 768).
            if udp.u16::<4>() != length || ports[0] == 0 {
                return Err(Foreign);
            }
            (ProbeKind::Heartprobe, ports)
        } else {
            let ([v4, v6], [v4_type, v6_type]) = (icmp::PROTOCOL, echo.ok_or(Foreign)?);
            let expected = match version {
                IpVersion::V4 => [v4, v4_type, 0],
                IpVersion::V6 => [v6, v6_type, 0],
            };
            let [kind, code] = udp.read::<0, 2>();
            if [protocol, kind, code] != expected {
                return Err(Foreign);
            }
            (ProbeKind::Icmp, [udp.u16::<4>(); 2])
        };
        let [source, destination] = match version {
            IpVersion::V4 => [ip.v4::<12>(), ip.v4::<16>()],
            IpVersion::V6 => [ip.v6::<8>(), ip.v6::<24>()],
        };
        Ok(Self {
            probe,
            version,
            ethernet: FramePart(head.0),
            ip,
            udp,
            source: (source, ports[0]),
            destination: (destination, ports[1]),
            has_options: matches!(version, IpVersion::V4) && header != IPV4_HEADER,
        })
    }
}

/// Returns the version of IP and the destination of a UDP datagram of any length, in a frame as [`Datagram::parse`] knows them.
#[inline(always)]
pub fn destination(frame: &Frame) -> Result<(IpVersion, (Address, u16)), Foreign> {
    let (version, at) = internet(frame, frame.head::<SHORTEST_DATAGRAM>()?)?;
    let ((header, _, protocol), to) = match version {
        IpVersion::V4 => {
            let ip = frame.part::<IPV4_HEADER>(at)?;
            (v4_header(ip)?, ip.v4::<16>())
        }
        IpVersion::V6 => {
            let ip = frame.part::<IPV6_HEADER>(at)?;
            (v6_header(ip)?, ip.v6::<24>())
        }
    };
    if protocol != UDP {
        return Err(Foreign);
    }
    let port = frame.part::<UDP_HEADER>(at + header)?.u16::<2>();
    Ok((version, (to, port)))
}

/// Returns the version of IP in a frame, and the offset of its header.
#[inline(always)]
fn internet<const N: usize>(
    frame: &Frame,
    head: FramePart<N>,
) -> Result<(IpVersion, usize), Foreign> {
    let mut at = ETHERNET_HEADER;
    let mut ether_type = head.u16::<12>();
    if let Some(protocol) = frame.bare {
        (at, ether_type) = (0, protocol);
    } else if VLAN.contains(&ether_type) {
        ether_type = head.u16::<16>();
        at += 4;
        if VLAN.contains(&ether_type) {
            ether_type = head.u16::<20>();
            at += 4;
        }
    }
    match ether_type {
        IPV4 => Ok((IpVersion::V4, at)),
        IPV6 => Ok((IpVersion::V6, at)),
        _ => Err(Foreign),
    }
}

/// Returns the length of an IPv4 header, and length and protocol of what follows it.
#[inline(always)]
fn v4_header<const N: usize>(ip: FramePart<N>) -> Result<(usize, u16, u8), Foreign> {
    let [version_length] = ip.read::<0, 1>();
    let header = (version_length & 0xf) as usize * 4;
    let [protocol] = ip.read::<9, 1>();
    if version_length >> 4 != 4 || header < IPV4_HEADER || ip.u16::<6>() & FRAGMENT != 0 {
        return Err(Foreign);
    }
    let length = ip.u16::<2>().wrapping_sub(header as u16);
    Ok((header, length, protocol))
}

/// The same of IPv6.
#[inline(always)]
fn v6_header<const N: usize>(ip: FramePart<N>) -> Result<(usize, u16, u8), Foreign> {
    let [version] = ip.read::<0, 1>();
    let [next_header] = ip.read::<6, 1>();
    if version >> 4 != 6 {
        return Err(Foreign);
    }
    Ok((IPV6_HEADER, ip.u16::<4>(), next_header))
}
