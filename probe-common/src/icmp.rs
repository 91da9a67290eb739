//! ICMP echo (RFC 792, RFC 4443 §4). A host echoes the payload, so a signed ping returns unchanged.
//!
//! The identifier of a request is the port that the same ping would leave from over UDP, see
//! [`crate::ports`].

use crate::{
    address::Address,
    checksum::updated,
    headers::{IPV4_HEADER, IPV6_HEADER},
    wire::{LEN, Packet, REFLECTOR_PORT},
};

/// Bytes of the header of an echo request or reply.
pub const ECHO_HEADER: usize = 8;

/// Bytes of an echo request that contains a ping.
pub const ECHO: usize = ECHO_HEADER + LEN;

/// The placeholder port in the rows of ICMP targets. Echo replies count as sent from it.
pub const PORT: u16 = REFLECTOR_PORT;

/// The IP protocol numbers of ICMP for IPv4 and for IPv6.
pub const PROTOCOL: [u8; 2] = [1, 58];

/// The type of an echo request over IPv4 and over IPv6.
pub const REQUEST: [u8; 2] = [8, 128];
/// The type of an echo reply over IPv4 and over IPv6.
pub const REPLY: [u8; 2] = [0, 129];

/// The identifier and the payload of an echo request or reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Echo<'a> {
    /// Matches replies to the process that sent the requests.
    pub identifier: u16,
    /// The echoed data, which may be truncated.
    pub payload: &'a [u8],
}

/// Returns the header of an echo request that contains this ping, as a word in memory order. `ends`
/// are the addresses of IPv6, which its checksum covers, too (RFC 4443 §2.3); `None` for IPv4.
#[inline(always)]
pub fn header(ends: Option<[Address; 2]>, identifier: u16, seq: u16, ping: &Packet) -> u64 {
    let [v4, v6] = REQUEST;
    let kind = if ends.is_some() { v6 } else { v4 };
    let header = (kind as u64) << 56 | (identifier as u64) << 16 | seq as u64;
    let mut sum = ping.sum().with(header.to_be());
    if let Some([Address([a, b]), Address([c, d])]) = ends {
        let [_, protocol] = PROTOCOL;
        let rest = ((ECHO as u64) << 32 | protocol as u64).to_be();
        sum = sum.with(a).with(b).with(c).with(d).with(rest);
    }
    header.to_be() | ((u16::from_be(sum.checksum()) as u64) << 32).to_be()
}

/// Returns an echo request that contains this ping, for a socket. For IPv6 the kernel corrects the
/// checksum.
pub fn request(is_ipv6: bool, identifier: u16, seq: u16, ping: &Packet) -> [u8; ECHO] {
    let ends = is_ipv6.then(Default::default);
    let mut bytes = [0; ECHO];
    let (to, payload) = bytes.split_at_mut(ECHO_HEADER);
    to.copy_from_slice(&header(ends, identifier, seq, ping).to_ne_bytes());
    payload.copy_from_slice(&ping.to_bytes());
    bytes
}

/// Returns the reply to an echo request that contains a ping, as a raw socket has received it.
pub fn reply(request: &[u8]) -> Option<[u8; ECHO]> {
    // A raw socket delivers the IP header only for IPv4, so read from the end.
    let mut message = *request.last_chunk::<ECHO>()?;
    let is_ipv6 = REQUEST.iter().position(|&kind| kind == message[0])? == 1;
    let [_, _, a, b, ..] = message;
    message[..4].copy_from_slice(&reply_start(is_ipv6, [a, b]));
    Some(message)
}

/// Returns type, code and checksum of the reply to a request with that checksum.
#[inline(always)]
pub fn reply_start(is_ipv6: bool, checksum: [u8; 2]) -> [u8; 4] {
    // A branch instead of an index, because the verifier rejects variable stack offsets.
    let start = |[v4, v6]: [u8; 2]| u16::from_ne_bytes([if is_ipv6 { v6 } else { v4 }, 0]);
    let [old, new] = [REQUEST, REPLY].map(start);
    let checksum = updated(u16::from_ne_bytes(checksum), old, new);
    let [kind, code] = new.to_ne_bytes();
    let [a, b] = checksum.to_ne_bytes();
    [kind, code, a, b]
}

impl<'a> Echo<'a> {
    /// Parses an echo reply from a socket. A raw IPv4 socket delivers it with its IP header.
    pub fn reply(bytes: &'a [u8]) -> Option<Self> {
        Self::of_type(REPLY, bytes)
    }

    /// Returns the echo request that an ICMP error quotes, with or without its IP header.
    pub fn quoted(bytes: &'a [u8]) -> Option<Self> {
        Self::of_type(REQUEST, bytes)
    }

    fn of_type(types: [u8; 2], bytes: &'a [u8]) -> Option<Self> {
        // No echo type has 4 or 6 in its upper nibble, so these values mark an IP header.
        let first = *bytes.first()?;
        let ip_header = match first >> 4 {
            4 => IPV4_HEADER.max(usize::from(first & 0xf) * 4),
            6 => IPV6_HEADER,
            _ => 0,
        };
        let (header, payload) = bytes.get(ip_header..)?.split_at_checked(ECHO_HEADER)?;
        (types.contains(&header[0]) && header[1] == 0)
            .then(|| Self { identifier: u16::from_be_bytes([header[4], header[5]]), payload })
    }
}

#[cfg(test)]
mod tests {
    extern crate std;

    use core::net::{IpAddr, Ipv6Addr};
    use std::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn request_matches_the_rfc(ends: Option<[Ipv6Addr; 2]>, identifier: u16, seq: u16, words: [u64; 8]) {
            let ping = Packet(words);
            let addresses = ends.map(|ends| ends.map(|ip| Address::from(IpAddr::V6(ip))));
            let mut bytes = request(ends.is_some(), identifier, seq, &ping);
            bytes[..8].copy_from_slice(&header(addresses, identifier, seq, &ping).to_ne_bytes());
            prop_assert_eq!(&bytes[..2], [if ends.is_some() { 128 } else { 8 }, 0]);
            prop_assert_eq!(&bytes[6..8], seq.to_be_bytes());
            let answer = reply(&bytes).unwrap();
            for message in [bytes, answer] {
                let mut summed = Vec::from(message);
                if let Some([from, to]) = ends {
                    summed.extend([from.octets(), to.octets()].as_flattened());
                    summed.extend([0, 0, 0, 72, 0, 0, 0, 58]);
                }
                let pairs = summed.as_chunks::<2>().0;
                let mut sum: u32 = pairs.iter().map(|&pair| u32::from(u16::from_be_bytes(pair))).sum();
                while sum > 0xffff {
                    sum = (sum >> 16) + (sum & 0xffff);
                }
                prop_assert_eq!(sum, 0xffff, "the right checksum");
            }
            let expected = Echo { identifier, payload: &ping.to_bytes() };
            prop_assert_eq!(Echo::quoted(&bytes), Some(expected));
            prop_assert_eq!(Echo::reply(&bytes), None);
            prop_assert_eq!(Echo::reply(&answer), Some(expected));
        }

        #[test]
        fn reply_is_found_after_any_ip_header(options in 0..=10_u8, identifier: u16, payload: Vec<u8>) {
            let [a, b] = identifier.to_be_bytes();
            let replies = [[0, 0, 9, 9, a, b, 7, 7], [129, 0, 9, 9, a, b, 7, 7]];
            let headers = [Vec::new(), [&[0x45 + options][..], &[0; 19], &[0; 40][..usize::from(options) * 4]].concat()];
            for (header, reply) in headers.iter().flat_map(|header| replies.map(|reply| (header, reply))) {
                let bytes = [&header[..], &reply, &payload].concat();
                prop_assert_eq!(Echo::reply(&bytes), Some(Echo { identifier, payload: &payload }));
                prop_assert_eq!(Echo::quoted(&bytes), None);
            }
        }

        #[test]
        fn any_bytes_decode_without_panic(bytes: Vec<u8>) {
            for echo in [Echo::reply(&bytes), Echo::quoted(&bytes)].into_iter().flatten() {
                prop_assert!(echo.payload.len() + ECHO_HEADER <= bytes.len());
            }
        }
    }
}
