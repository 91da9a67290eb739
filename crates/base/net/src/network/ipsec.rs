//! The IPsec policies of this machine (`ip xfrm policy`), which raw frames would bypass.

use std::{io, net::IpAddr};

use futures_util::stream::BoxStream;
use ipnet::IpNet;
use rustix::net::netlink::XFRM;

use super::dump::{attribute, dump, notifications};

/// Of linux/xfrm.h: `XFRM_MSG_GETPOLICY`, the bit of `XFRMNLGRP_POLICY`, `XFRMA_TMPL`, `XFRMA_IF_ID`, `XFRM_POLICY_OUT` and
/// `XFRM_POLICY_ALLOW`.
const GET_POLICY: u16 = 0x15;
const POLICY_GROUP: u32 = 1 << 3;
const TEMPLATES: u16 = 5;
const INTERFACE_ID: u16 = 31;
const OUT: u8 = 1;
const ALLOW: u8 = 0;

/// The size of `struct xfrm_userpolicy_info`, and offsets in it. It begins with the destination address.
const POLICY: usize = 168;
const FAMILY: usize = 40;
const PREFIX_LENGTH: usize = 42;
const PROTOCOL: usize = 44;
const DIRECTION: usize = 160;
const ACTION: usize = 161;

/// The protocols of a selector that can match a ping: any, ICMP, UDP and ICMPv6.
const PING_PROTOCOLS: [u8; 4] = [0, 1, 17, 58];

/// Returns the destinations to which policies may encrypt or block pings.
///
/// # Errors
/// Without the capability `CAP_NET_ADMIN`.
pub(super) fn destinations() -> io::Result<Vec<IpNet>> {
    let mut prefixes = Vec::new();
    let each = |policy: &[u8]| prefixes.extend(destination(policy));
    match dump(Some(XFRM), (GET_POLICY, &[]), each) {
        // This kernel has no IPsec.
        Err(error) if error.raw_os_error() == Some(libc::EPROTONOSUPPORT) => Ok(prefixes),
        result => result.map(|()| prefixes),
    }
}

/// Returns the destination of a policy, if it may encrypt or block pings.
pub(super) fn destination(message: &[u8]) -> Option<IpNet> {
    let (policy, attributes) = message.split_at_checked(POLICY)?;
    let is_bypass = policy[ACTION] == ALLOW && attribute(attributes, TEMPLATES).is_none();
    // Such a policy applies only to traffic routed to its XFRM interface, which is not Ethernet and gets no raw frames.
    let is_routed = attribute(attributes, INTERFACE_ID).is_some_and(|id| id != [0; 4]);
    let may_match = policy[DIRECTION] == OUT && PING_PROTOCOLS.contains(&policy[PROTOCOL]);
    if is_bypass || is_routed || !may_match {
        return None;
    }
    let address = match u16::from_ne_bytes([policy[FAMILY], policy[FAMILY + 1]]).into() {
        libc::AF_INET => IpAddr::from(*policy.first_chunk::<4>()?),
        libc::AF_INET6 => IpAddr::from(*policy.first_chunk::<16>()?),
        _ => return None,
    };
    Some(IpNet::new(address, policy[PREFIX_LENGTH]).ok()?.trunc())
}

/// Returns an item for each change of the policies. There are none if the policies cannot be read.
pub(super) fn changes() -> BoxStream<'static, ()> {
    notifications(Some(XFRM), POLICY_GROUP)
}
