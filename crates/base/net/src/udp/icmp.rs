//! Sockets for ICMP echo (icmp(7)): either one unprivileged socket for each identifier, or one raw socket for all identifiers.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::RangeInclusive,
};

use probe_common::icmp::{REPLY, REQUEST};
use socket2::{Protocol, SockFilter, Type};

use super::{Socket, SocketOptions};

/// What a process needs to ping by ICMP.
pub const ICMP_NEEDS: &str = "allow it to all users (sysctl net.ipv4.ping_group_range='0 2147483647', also for IPv6), or give it CAP_NET_RAW";

impl Socket {
    /// Opens a socket for each of these identifiers, in their order; a single one for all of them if only raw sockets are
    /// allowed.
    ///
    /// # Errors
    /// If neither is allowed, this machine does not have the family, or another process has one of the identifiers.
    pub fn open_icmp(
        is_ipv6: bool,
        identifiers: RangeInclusive<u16>,
        options: &SocketOptions,
    ) -> io::Result<Vec<Self>> {
        let open = |kind, identifier| Self::open_for_icmp(is_ipv6, kind, identifier, options);
        let unprivileged: io::Result<_> =
            identifiers.clone().map(|identifier| open(Type::DGRAM, identifier)).collect();
        let Err(refused) = unprivileged else {
            return unprivileged;
        };
        let raw = open(Type::RAW, 0).map_err(|_| refused)?;
        raw.inner.attach_filter(&echoes(is_ipv6, REPLY, &identifiers))?;
        Ok(vec![raw])
    }

    /// Opens a raw socket that receives nothing. Other raw sockets get the replies and errors.
    pub fn open_icmp_sender(is_ipv6: bool, options: &SocketOptions) -> io::Result<Self> {
        let raw = Self::open_for_icmp(is_ipv6, Type::RAW, 0, options)?;
        let drop_all = SockFilter::new((libc::BPF_RET | libc::BPF_K) as u16, 0, 0, 0);
        raw.inner.attach_filter(&[drop_all])?;
        Ok(raw)
    }

    /// Opens a raw socket that gets all echo requests.
    pub fn open_icmp_requests(is_ipv6: bool, options: &SocketOptions) -> io::Result<Self> {
        let raw = Self::open_for_icmp(is_ipv6, Type::RAW, 0, options)?;
        let filter = echoes(is_ipv6, REQUEST, &(0..=u16::MAX));
        raw.inner.attach_filter(&filter)?;
        Ok(raw)
    }

    fn open_for_icmp(
        is_ipv6: bool,
        kind: Type,
        identifier: u16,
        options: &SocketOptions,
    ) -> io::Result<Self> {
        let (any, protocol): (IpAddr, _) = if is_ipv6 {
            (Ipv6Addr::UNSPECIFIED.into(), Protocol::ICMPV6)
        } else {
            (Ipv4Addr::UNSPECIFIED.into(), Protocol::ICMPV4)
        };
        Self::open(SocketAddr::new(any, identifier), kind, protocol, options)
    }
}

/// Returns a filter (bpf(4)) that accepts only echo messages of one of these types, for IPv4 and IPv6, with one of these
/// identifiers: a raw socket gets all ICMP messages of the machine.
fn echoes(is_ipv6: bool, types: [u8; 2], identifiers: &RangeInclusive<u16>) -> [SockFilter; 8] {
    use libc::{
        BPF_ALU, BPF_B, BPF_H, BPF_IMM, BPF_IND, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_K, BPF_LD, BPF_LDX,
        BPF_MSH, BPF_RET, BPF_SUB,
    };
    let step = |code: u32, jump_true, jump_false, value: u32| {
        SockFilter::new(code as u16, jump_true, jump_false, value)
    };
    // Only for IPv4 does the packet begin with its IP header.
    let header = if is_ipv6 {
        step(BPF_LDX | BPF_IMM, 0, 0, 0)
    } else {
        step(BPF_LDX | BPF_B | BPF_MSH, 0, 0, 0)
    };
    let type_and_code = u32::from(types[usize::from(is_ipv6)]) << 8;
    [
        header,
        step(BPF_LD | BPF_H | BPF_IND, 0, 0, 0),
        step(BPF_JMP | BPF_JEQ | BPF_K, 0, 4, type_and_code),
        step(BPF_LD | BPF_H | BPF_IND, 0, 0, 4),
        step(BPF_ALU | BPF_SUB | BPF_K, 0, 0, (*identifiers.start()).into()),
        step(BPF_JMP | BPF_JGE | BPF_K, 1, 0, identifiers.len() as u32),
        step(BPF_RET | BPF_K, 0, 0, u32::MAX),
        step(BPF_RET | BPF_K, 0, 0, 0),
    ]
}
