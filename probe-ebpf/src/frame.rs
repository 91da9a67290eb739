//! Bounds-checked packet access for XDP and TC, and the parsing of headers.

use core::arch::asm;

use aya_ebpf::programs::{TcContext, XdpContext};
use probe_common::{
    address::Address,
    checksum::{DATAGRAM, UDP, UDP_HEADER},
    headers::{IPV4_HEADER, IPV6_HEADER},
    icmp,
    maps::ProbeKind,
    ping::{ETHERNET_HEADER, IPV4, IPV6, VLAN},
    siphash::Key,
    stamp::{SHORTEST_ANSWER, STAMP, STAMP_DATAGRAM, StampPacket},
    wire::{LEN, MAGIC, Packet},
};

/// The More Fragments flag and the fragment offset of an IPv4 header (RFC 791).
const FRAGMENT: u16 = 0x3fff;

/// The length of an IPv4 packet with an empty UDP datagram.
const SHORTEST_DATAGRAM: usize = IPV4_HEADER + UDP_HEADER;

/// The program does not handle this frame, and passes it to the network stack unchanged.
#[derive(Clone, Copy)]
pub struct Foreign;

/// The shortest IP packet that holds a message: IPv4 without options, and the shortest answer of
/// STAMP.
pub const SHORTEST: usize = IPV4_HEADER + UDP_HEADER + SHORTEST_ANSWER;

/// All offsets of headers are below this power of two.
const OFFSETS: usize = 128;

/// The packet data between the context's `data` and `data_end`.
pub struct Frame {
    start: usize,
    end: usize,
    /// The EtherType, if the frame has no link-layer header, as on a layer 3 tunnel.
    bare: Option<u16>,
}

impl From<&XdpContext> for Frame {
    #[inline(always)]
    fn from(ctx: &XdpContext) -> Self {
        Self { start: ctx.data(), end: ctx.data_end(), bare: None }
    }
}

/// Covers only the skb's linear data. A small datagram from a local socket is entirely linear.
impl From<&TcContext> for Frame {
    #[inline(always)]
    fn from(ctx: &TcContext) -> Self {
        let mut frame = Self { start: ctx.data(), end: ctx.data_end(), bare: None };
        // The context does not say whether the device has a link-layer header. If it has one, the
        // EtherType equals `skb->protocol`.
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
    /// The assembly serves the verifier in two ways. A difference of two pointers is an unknown
    /// scalar, so all combinations of headers lead to the same state, which is verified only once.
    /// And the accesses use the register that was compared with `data_end`, because LLVM cannot
    /// recompute the pointer.
    #[inline(always)]
    pub fn part<const N: usize>(&self, offset: usize) -> Result<FramePart<N>, Foreign> {
        let mut at = self.start;
        // SAFETY: only integer arithmetic on registers.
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

    /// Returns the offset of a part from the start of the frame.
    #[inline(always)]
    pub fn offset<const N: usize>(&self, part: FramePart<N>) -> usize {
        part.0 as usize - self.start
    }
}

/// `N` bytes of a frame that have been checked against `data_end`.
#[derive(Clone, Copy)]
pub struct FramePart<const N: usize>(*mut u8);

impl<const N: usize> FramePart<N> {
    /// Returns a pointer to the `M` bytes at offset `AT`.
    #[inline(always)]
    const fn at<const AT: usize, const M: usize>(self) -> *mut [u8; M] {
        const { assert!(AT + M <= N) };
        // SAFETY: `Frame::part_at` has checked that all `N` bytes lie within the frame.
        unsafe { self.0.add(AT) }.cast()
    }

    /// Reads the `M` bytes at `AT`.
    #[inline(always)]
    pub fn read<const AT: usize, const M: usize>(self) -> [u8; M] {
        // SAFETY: the packet data stays valid while the program runs.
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

    /// Writes `M` integers at `AT`, with one store each. LLVM would copy a byte array bytewise.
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

    /// Swaps the `M` bytes at `A` with the `M` bytes at `B`. Sizes other than 1, 2, 4 and 8 are
    /// copied bytewise.
    #[inline(always)]
    pub fn swap<const A: usize, const B: usize, const M: usize>(self) {
        let a = self.read::<A, M>();
        let b = self.read::<B, M>();
        self.write::<A, M>(b);
        self.write::<B, M>(a);
    }

    /// Reads a big-endian integer at `AT`.
    #[inline(always)]
    pub fn u16<const AT: usize>(self) -> u16 {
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

/// The IP version. The discriminant indexes [`probe_common::ports::Ports::first`].
#[derive(Clone, Copy)]
pub enum IpVersion {
    V4 = 0,
    V6 = 1,
}

/// A parsed UDP datagram or ICMP echo message of `N` bytes, including its header. For ICMP, both
/// ports hold the echo identifier.
pub struct Datagram<const N: usize = { DATAGRAM as usize }> {
    /// `Icmp` for an echo message, and `Heartprobe` for any UDP datagram.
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
    /// Parses an unfragmented UDP datagram. Accepts up to two VLAN tags and IPv4 options, but no
    /// IPv6 extension headers.
    #[inline(always)]
    pub fn parse(frame: &Frame) -> Result<Self, Foreign> {
        Self::find::<false>(frame, None)
    }

    /// Works like [`Self::parse`], but also accepts ICMP echo messages. `types` holds the ICMP type
    /// for IPv4 and for IPv6.
    #[inline(always)]
    pub fn parse_with_echo(frame: &Frame, types: [u8; 2]) -> Result<Self, Foreign> {
        Self::find::<false>(frame, Some(types))
    }

    /// Returns whether the payload starts with [`MAGIC`].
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

/// A datagram with a STAMP test packet.
pub type StampDatagram = Datagram<{ STAMP_DATAGRAM as usize }>;

impl StampDatagram {
    /// Works like [`Datagram::parse`], for a datagram with the length of a STAMP packet.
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

/// The start of a datagram that is long enough for a STAMP or TWAMP Light reply.
pub type StampAnswer = Datagram<{ UDP_HEADER + SHORTEST_ANSWER }>;

impl StampAnswer {
    /// Works like [`Datagram::parse`], but accepts any datagram of at least this length.
    #[inline(always)]
    pub fn parse_answer(frame: &Frame) -> Result<Self, Foreign> {
        Self::find::<true>(frame, None)
    }

    /// Returns the answer.
    #[inline(always)]
    pub fn answer(&self) -> StampPacket {
        StampPacket::from_answer(&self.udp.read::<UDP_HEADER, SHORTEST_ANSWER>())
    }
}

impl<const N: usize> Datagram<N> {
    /// Returns how many bytes follow the UDP header.
    #[inline(always)]
    pub fn payload_length(&self) -> usize {
        self.udp.u16::<4>() as usize - UDP_HEADER
    }

    #[inline(always)]
    fn find<const MAY_BE_LONGER: bool>(
        frame: &Frame,
        echo: Option<[u8; 2]>,
    ) -> Result<Self, Foreign> {
        // This one bounds check covers the Ethernet header and two VLAN tags.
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
            // Source port 0 means that no reply is possible (RFC 768).
            if udp.u16::<4>() != length || ports[0] == 0 {
                return Err(Foreign);
            }
            (ProbeKind::Heartprobe, ports)
        } else {
            let [v4, v6] = icmp::PROTOCOL;
            let [v4_type, v6_type] = echo.ok_or(Foreign)?;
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

/// Returns whether the payload of a UDP datagram is several messages, and the first has a valid
/// tag. Generic XDP gets such packets from GRO or GSO, and cannot read their `gso_size`. The tag
/// keeps junk of the same length away from the sockets.
#[inline(always)]
pub fn has_merged_messages(frame: &Frame, keys: &[Key; 2]) -> bool {
    let Ok(datagram) = <Datagram>::find::<true>(frame, None) else {
        return false;
    };
    let length = datagram.payload_length();
    length > LEN
        && length.is_multiple_of(LEN)
        && datagram.has_magic()
        && datagram.packet().is_ok_and(|first| first.signer(keys).is_some())
}

/// Works like [`has_merged_messages`] at TC, where the payload, at offset `payload`, need not be in
/// the skb's linear data.
#[inline(always)]
pub fn skb_has_merged_messages(tc: &TcContext, payload: usize, keys: &[Key; 2]) -> bool {
    // Words, because a buffer on the stack must be aligned.
    segment_length(tc) as usize == LEN
        && tc.load::<[u64; LEN / 8]>(payload).is_ok_and(|words| {
            Packet::from_bytes(words.map(u64::to_ne_bytes).as_flattened())
                .is_ok_and(|first| first.signer(keys).is_some())
        })
}

/// Returns the payload length of each datagram in a merged packet; 0 if it is not merged.
#[inline(always)]
pub fn segment_length(tc: &TcContext) -> u32 {
    // SAFETY: the kernel passes a valid `__sk_buff`.
    unsafe { (*tc.skb.skb).gso_size }
}

/// Returns the IP version, the destination and the payload's offset of a UDP datagram of any
/// length. Accepts the same headers as [`Datagram::parse`].
#[inline(always)]
pub fn destination(frame: &Frame) -> Result<(IpVersion, (Address, u16), usize), Foreign> {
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
    Ok((version, (to, port), at + header + UDP_HEADER))
}

/// Returns whether a frame is neither IP nor ARP, apart from VLAN tags.
#[inline(always)]
pub fn is_stray(frame: &Frame) -> bool {
    const ARP: u16 = 0x0806;
    let head = frame.head::<{ ETHERNET_HEADER + 8 }>();
    head.is_ok_and(|head| !matches!(ether_type(frame, head), (IPV4 | IPV6 | ARP, _)))
}

/// Returns the version of IP in a frame, and the offset of its header.
#[inline(always)]
fn internet<const N: usize>(
    frame: &Frame,
    head: FramePart<N>,
) -> Result<(IpVersion, usize), Foreign> {
    match ether_type(frame, head) {
        (IPV4, at) => Ok((IpVersion::V4, at)),
        (IPV6, at) => Ok((IpVersion::V6, at)),
        _ => Err(Foreign),
    }
}

/// Returns the EtherType behind up to two VLAN tags, and the offset of its payload.
#[inline(always)]
fn ether_type<const N: usize>(frame: &Frame, head: FramePart<N>) -> (u16, usize) {
    let mut at = ETHERNET_HEADER;
    let mut ether_type = head.u16::<12>();
    if let Some(protocol) = frame.bare {
        at = 0;
        ether_type = protocol;
    } else if VLAN.contains(&ether_type) {
        ether_type = head.u16::<16>();
        at += 4;
        if VLAN.contains(&ether_type) {
            ether_type = head.u16::<20>();
            at += 4;
        }
    }
    (ether_type, at)
}

/// Returns the header length, payload length and protocol of an IPv4 packet.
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

/// Returns the header length, payload length and next header of an IPv6 packet.
#[inline(always)]
fn v6_header<const N: usize>(ip: FramePart<N>) -> Result<(usize, u16, u8), Foreign> {
    let [version] = ip.read::<0, 1>();
    let [next_header] = ip.read::<6, 1>();
    if version >> 4 != 6 {
        return Err(Foreign);
    }
    Ok((IPV6_HEADER, ip.u16::<4>(), next_header))
}
