//! Frames made by hand, and the kernel's own way of running a program over one.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    os::fd::{AsRawFd as _, BorrowedFd},
};

use probe_common::{stamp::StampPacket, wire::Packet};

use crate::syscall::{BPF_PROG_TEST_RUN, TestRun, bpf};

/// A UDP datagram or an ICMP echo message in an Ethernet frame; each field may be what it should not be.
#[derive(Clone, Debug)]
pub struct TestFrame {
    pub macs: [[u8; 6]; 2],
    pub vlan: Vec<u16>,
    pub traffic_class: u8,
    pub identification: u16,
    /// Words of four bytes in the IPv4 header's options.
    pub options: u8,
    pub fragment: u16,
    pub protocol: u8,
    /// The type of the ICMP message; `None` for UDP.
    pub icmp: Option<u8>,
    pub ttl: u8,
    pub source: SocketAddr,
    pub destination: SocketAddr,
    pub udp_checksum: u16,
    pub payload: Vec<u8>,
}

impl TestFrame {
    pub fn new(source: SocketAddr, destination: SocketAddr, packet: &Packet) -> Self {
        let mut frame = Self {
            macs: [[2, 0, 0, 0, 0, 1], [2, 0, 0, 0, 0, 2]],
            vlan: Vec::new(),
            traffic_class: 0,
            identification: 0x1234,
            options: 0,
            fragment: 0x4000,
            protocol: 17,
            icmp: None,
            ttl: 17,
            source,
            destination,
            udp_checksum: 0,
            payload: packet.to_bytes().into(),
        };
        frame.udp_checksum = frame.right_checksum();
        frame
    }

    /// Returns the same datagram with a message of STAMP.
    pub fn stamp(mut self, packet: &StampPacket) -> Self {
        self.payload = packet.to_bytes().into();
        self.udp_checksum = self.right_checksum();
        self
    }

    /// Returns the same message in an ICMP echo request, or in a reply. The port of the monitor is its identifier.
    pub fn echo(mut self, is_reply: bool) -> Self {
        let (protocol, request, reply) =
            if self.source.is_ipv4() { (1, 8, 0) } else { (58, 128, 129) };
        self.protocol = protocol;
        self.icmp = Some(if is_reply { reply } else { request });
        self.udp_checksum = self.right_checksum();
        self
    }

    /// Returns the bytes from the Ethernet header on.
    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes = self.macs.concat();
        let udp = self.udp();
        for tag in &self.vlan {
            bytes.extend([&tag.to_be_bytes()[..], &[0, 7]].concat());
        }
        match (self.source.ip(), self.destination.ip()) {
            (IpAddr::V4(source), IpAddr::V4(destination)) => {
                bytes.extend([0x08, 0x00]);
                let length = 20 + 4 * self.options;
                let mut header = vec![0x40 | (length / 4), self.traffic_class];
                header.extend((u16::from(length) + udp.len() as u16).to_be_bytes());
                header.extend(self.identification.to_be_bytes());
                header.extend(self.fragment.to_be_bytes());
                header.extend([self.ttl, self.protocol, 0, 0]);
                header.extend(source.octets());
                header.extend(destination.octets());
                header.resize(length.into(), 1);
                let checksum = checksum(&header);
                header[10..12].copy_from_slice(&checksum.to_be_bytes());
                bytes.extend(header);
            }
            (IpAddr::V6(source), IpAddr::V6(destination)) => {
                let class = self.traffic_class;
                bytes.extend([0x86, 0xdd, 0x60 | class >> 4, class << 4, 0, 0]);
                bytes.extend((udp.len() as u16).to_be_bytes());
                bytes.extend([self.protocol, self.ttl]);
                bytes.extend(source.octets());
                bytes.extend(destination.octets());
            }
            _ => panic!("one family"),
        }
        bytes.extend(udp);
        bytes
    }

    fn udp(&self) -> Vec<u8> {
        if let Some(kind) = self.icmp {
            let is_request = [8, 128].contains(&kind);
            let monitor = if is_request { self.source } else { self.destination };
            let seq = self.payload.get(14..16).unwrap_or(&[0, 0]);
            let header = [
                &[kind, 0][..],
                &self.udp_checksum.to_be_bytes(),
                &monitor.port().to_be_bytes(),
                seq,
            ];
            return [&header.concat()[..], &self.payload].concat();
        }
        let mut udp = Vec::new();
        udp.extend(self.source.port().to_be_bytes());
        udp.extend(self.destination.port().to_be_bytes());
        udp.extend((8 + self.payload.len() as u16).to_be_bytes());
        udp.extend(self.udp_checksum.to_be_bytes());
        udp.extend(&self.payload);
        udp
    }

    /// Returns the checksum of UDP or ICMP that is right for what the frame holds.
    pub fn right_checksum(&self) -> u16 {
        let bare = Self { udp_checksum: 0, ..self.clone() };
        let mut pseudo = Vec::new();
        for ip in [self.source.ip(), self.destination.ip()] {
            match ip {
                IpAddr::V4(ip) => pseudo.extend(ip.octets()),
                IpAddr::V6(ip) => pseudo.extend(ip.octets()),
            }
        }
        let protocol = if self.icmp.is_some() { 58 } else { 17 };
        pseudo.extend([0, 0, 0, 8 + self.payload.len() as u8, 0, 0, 0, protocol]);
        if self.protocol == 1 {
            pseudo.clear();
        }
        pseudo.extend(bare.udp());
        match checksum(&pseudo) {
            0 if self.icmp.is_none() => 0xffff,
            sum => sum,
        }
    }

    /// Returns the message that it carries.
    pub fn packet(&self) -> Packet {
        Packet::from_bytes(&self.payload).unwrap()
    }
}

/// Returns the checksum of these bytes.
fn checksum(bytes: &[u8]) -> u16 {
    !sum(bytes)
}

/// Returns the sum of these bytes (RFC 1071 §4.1).
pub fn sum(bytes: &[u8]) -> u16 {
    let pairs = bytes.chunks(2);
    let words = pairs.map(|pair| u16::from_be_bytes([pair[0], *pair.get(1).unwrap_or(&0)]));
    let mut sum: u32 = words.map(u32::from).sum();
    while sum > 0xffff {
        sum = (sum >> 16) + (sum & 0xffff);
    }
    sum as u16
}

/// Runs a program over a frame: what it returned, and the frame as it left it.
pub fn run(program: BorrowedFd<'_>, frame: &[u8]) -> io::Result<(u32, Vec<u8>)> {
    test(program, frame, &[], 1)
}

/// Asserts that of a flood of this frame a little passes to the sockets, and all the rest is counted as `fate` and nothing else.
pub fn assert_limited<const N: usize>(
    program: BorrowedFd<'_>,
    frame: &[u8],
    fate: usize,
    counts: impl Fn() -> [u64; N],
) {
    let before = counts();
    flood(program, frame);
    let mut after = counts();
    let dropped = after[fate] - before[fate];
    let fewest = u64::from(FLOOD / 2);
    let all = u64::from(FLOOD);
    assert!((fewest..=all).contains(&dropped), "{dropped} dropped: {frame:02x?}");
    if before == [0; N] {
        assert!(dropped < all, "a little passes");
    }
    after[fate] = before[fate];
    assert_eq!(after, before, "{frame:02x?}");
}

const FLOOD: u32 = 5_000;

/// Runs a program thousands of times over a frame and returns what it answered last.
pub fn flood(program: BorrowedFd<'_>, frame: &[u8]) -> u32 {
    test(program, frame, &[], FLOOD).unwrap().0
}

/// Runs a program over a frame of so many bytes after so many of metadata, as over a live one; the frame is not sent.
pub fn run_as_live(
    program: BorrowedFd<'_>,
    metadata: usize,
    length: usize,
) -> io::Result<(u32, Vec<u8>)> {
    // `struct xdp_md` begins with where the data begin and end.
    let context = [metadata as u32, (metadata + length) as u32, 0, 0, 0, 0];
    let (action, mut out) = test(program, &vec![0xa5; metadata + length], &context, 1)?;
    out.drain(..metadata);
    Ok((action, out))
}

fn test(
    program: BorrowedFd<'_>,
    frame: &[u8],
    context: &[u32],
    repeat: u32,
) -> io::Result<(u32, Vec<u8>)> {
    let mut out = vec![0; frame.len() + 128];
    let mut test = TestRun {
        program: program.as_raw_fd(),
        data_size_in: frame.len() as u32,
        data_size_out: out.len() as u32,
        data_in: frame.as_ptr() as u64,
        data_out: out.as_mut_ptr() as u64,
        repeat,
        context_size_in: size_of_val(context) as u32,
        context_in: if context.is_empty() { 0 } else { context.as_ptr() as u64 },
        ..TestRun::default()
    };
    // SAFETY: `frame`, `context` and `out` have the given sizes, and the kernel writes only `out`.
    unsafe { bpf(BPF_PROG_TEST_RUN, &mut test) }?;
    out.truncate(test.data_size_out as usize);
    Ok((test.returned, out))
}
