//! Builds the IP and UDP headers of raw frames, as words that are stored without a byte swap.

use crate::{
    address::Address,
    checksum::{self, Sum},
};

/// Bytes of an IPv4 header without options.
pub const IPV4_HEADER: usize = 20;

/// Bytes of an IPv6 header.
pub const IPV6_HEADER: usize = 40;

/// Returns an IPv4 header without options (RFC 791) for a payload of `length` bytes. It sets Don't
/// Fragment, so the identification can be constant (RFC 6864 §4.1). Some filters drop the value 0.
#[inline(always)]
pub fn ipv4(
    protocol: u8,
    length: u16,
    source: [u8; 4],
    destination: [u8; 4],
    ttl: u8,
    class: u8,
) -> [u32; IPV4_HEADER / 4] {
    const IDENTIFICATION: u32 = 0x4862;
    const DO_NOT_FRAGMENT: u32 = 0x4000;
    let length = IPV4_HEADER as u32 + length as u32;
    let mut words = [
        (0x4500_0000 | (class as u32) << 16 | length).to_be(),
        (IDENTIFICATION << 16 | DO_NOT_FRAGMENT).to_be(),
        ((ttl as u32) << 24 | (protocol as u32) << 16).to_be(),
        u32::from_ne_bytes(source),
        u32::from_ne_bytes(destination),
    ];
    let mut sum = Sum::default();
    for word in words {
        sum = sum.with(word as u64);
    }
    words[2] |= (u16::from_be(sum.checksum()) as u32).to_be();
    words
}

/// Returns an IPv6 header without a flow label (RFC 8200 §3) for a payload of `length` bytes.
#[inline(always)]
pub fn ipv6(
    protocol: u8,
    length: u16,
    source: Address,
    destination: Address,
    ttl: u8,
    class: u8,
) -> [u64; IPV6_HEADER / 8] {
    let first = 6_u64 << 60
        | (class as u64) << 52
        | (length as u64) << 16
        | (protocol as u64) << 8
        | ttl as u64;
    let Address([a, b]) = source;
    let Address([c, d]) = destination;
    [first.to_be(), a, b, c, d]
}

/// Returns the UDP header (RFC 768) of a datagram of `length` bytes, whose payload has the sum
/// `payload`.
#[inline(always)]
pub fn udp(ends: [(Address, u16); 2], length: u16, payload: Sum) -> u64 {
    let checksum = u16::from_be(checksum::udp(ends, length, payload));
    let [(_, source), (_, destination)] = ends;
    ((source as u64) << 48 | (destination as u64) << 32 | (length as u64) << 16 | checksum as u64)
        .to_be()
}

#[cfg(test)]
mod tests {
    extern crate std;

    use core::net::{Ipv4Addr, Ipv6Addr};
    use std::vec::Vec;

    use proptest::prelude::*;

    use super::*;
    use crate::{checksum::UDP, wire::Packet};

    #[test]
    fn ipv4_header_matches_a_captured_one() {
        // Word by word: 4504 + 005c + 4862 + 4000 + 4011 + c612 + 0001 + c612 + 0002 = 0x2_99fa,
        // folded 0x99fc.
        let bytes: Vec<u8> = ipv4(UDP, 72, [198, 18, 0, 1], [198, 18, 0, 2], 64, 4)
            .into_iter()
            .flat_map(u32::to_ne_bytes)
            .collect();
        let expected =
            [0x45, 4, 0, 92, 0x48, 0x62, 0x40, 0, 64, 17, 0x66, 0x03, 198, 18, 0, 1, 198, 18, 0, 2];
        assert_eq!(bytes, expected);
    }

    proptest! {
        #[test]
        fn ipv4_checksum_is_valid(source: [u8; 4], destination: [u8; 4], ttl: u8, class: u8) {
            let words = ipv4(UDP, 72, source, destination, ttl, class);
            let sum = words.into_iter().fold(Sum::default(), |sum, word| sum.with(word.into()));
            prop_assert_eq!(sum.checksum(), 0);
        }

        #[test]
        fn ipv6_header_matches_the_rfc(source: Ipv6Addr, destination: Ipv6Addr, ttl: u8, class: u8) {
            let [from, to] = [source, destination].map(|ip| Address::from(core::net::IpAddr::V6(ip)));
            let bytes: Vec<u8> = ipv6(UDP, 72, from, to, ttl, class).into_iter().flat_map(u64::to_ne_bytes).collect();
            let mut expected = Vec::from([0x60 | class >> 4, class << 4, 0, 0, 0, 72, 17, ttl]);
            expected.extend(source.octets());
            expected.extend(destination.octets());
            prop_assert_eq!(bytes, expected);
        }

        #[test]
        fn udp_header_has_ports_length_and_checksum(ports: [u16; 2], words: [u64; 8], ips: [Ipv4Addr; 2]) {
            let ends = [0, 1].map(|i| (Address::from_v4(ips[i].octets()), ports[i]));
            let sum = Packet(words).sum();
            let bytes = udp(ends, 72, sum).to_ne_bytes();
            prop_assert_eq!(&bytes[..2], ports[0].to_be_bytes());
            prop_assert_eq!(&bytes[2..4], ports[1].to_be_bytes());
            prop_assert_eq!(&bytes[4..6], [0, 72]);
            prop_assert_eq!(&bytes[6..], checksum::udp(ends, 72, sum).to_ne_bytes());
        }
    }
}
