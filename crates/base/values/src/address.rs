//! Parses the address of a target, or the `match` of an override: an IP address, a DNS name or a network.

mod error;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

pub use self::error::AddressError;

/// A target as it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedAddress<'a> {
    /// The host or the network.
    pub kind: AddressKind<'a>,
    /// The port, if the text includes one.
    pub port: Option<u16>,
}

/// One host or many.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AddressKind<'a> {
    /// An IP address, and the address as written, without port and brackets.
    Ip(IpAddr, &'a str),
    /// A DNS name as it is written, without port.
    Name(&'a str),
    /// All hosts of a network.
    Network(IpNet),
}

/// Reads an address, a name or a network, with or without a port.
pub fn parse(text: &str) -> Result<ParsedAddress<'_>, AddressError> {
    let (host, port) = split_port(text)?;
    let kind = match host.split_once('/') {
        Some(_) => AddressKind::Network(network(host)?),
        None => match host.parse::<IpAddr>() {
            Ok(ip) => AddressKind::Ip(usable(ip)?, host),
            Err(_) => AddressKind::Name(name(host)?),
        },
    };
    Ok(ParsedAddress { kind, port })
}

/// Splits a port from the text before it.
fn split_port(text: &str) -> Result<(&str, Option<u16>), AddressError> {
    if text.is_empty() {
        return Err(AddressError::Empty);
    }
    // A search for one character is far cheaper, and lists have a million entries.
    if text.contains('/')
        && let Some((_, rest)) = text.split_once("://")
    {
        let host = rest.split(['/', '?', '#']).next().unwrap_or(rest);
        // The user information can contain a password or a token, which the message must not repeat.
        let host = host.rsplit('@').next().unwrap_or(host);
        return Err(AddressError::Url(host.into()));
    }
    if let Some((host, path)) = text.split_once('/')
        && path.starts_with(char::is_alphabetic)
    {
        // The path can contain a token, which the message must not repeat.
        return Err(AddressError::Path(host.into()));
    }
    let (host, port) = if let Some(rest) = text.strip_prefix('[') {
        let Some((host, rest)) = rest.split_once(']') else {
            return Err(AddressError::UnclosedBracket(text.into(), rest.into()));
        };
        if host.parse::<Ipv6Addr>().is_err() && !host.contains('/') {
            return Err(AddressError::NeedlessBrackets(host.into()));
        }
        match rest.strip_prefix(':') {
            Some(port) => (host, Some(port)),
            None if rest.is_empty() => (host, None),
            None => {
                return Err(AddressError::AfterBracket(host.into(), rest.into()));
            }
        }
    } else {
        match text.split_once(':') {
            // More than one colon means IPv6. An address needs brackets to take a port; a network's port follows its prefix length.
            Some((_, rest)) if rest.contains(':') => match text.split_once('/') {
                Some((address, rest)) => match rest.split_once(':') {
                    Some((length, port)) => (&text[..=address.len() + length.len()], Some(port)),
                    None => (text, None),
                },
                None => (text, None),
            },
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        }
    };
    match port.map(|port| (port, port.parse::<u16>())) {
        None => Ok((host, None)),
        Some((digits, Ok(port))) if port > 0 && !digits.starts_with('+') => Ok((host, Some(port))),
        Some((port, _)) => Err(AddressError::Port(port.into())),
    }
}

/// Reads a CIDR network.
fn network(text: &str) -> Result<IpNet, AddressError> {
    let (address, length) = text.split_once('/').unwrap_or((text, ""));
    let address: IpAddr =
        address.parse().map_err(|_| AddressError::NetworkAddress(address.into()))?;
    let longest = if address.is_ipv4() { 32 } else { 128 };
    let net = length
        .parse()
        .ok()
        .and_then(|length| IpNet::new(address, length).ok())
        .ok_or_else(|| AddressError::PrefixLength(length.into(), address, longest))?;
    if net.addr() != net.network() {
        return Err(AddressError::HostBits(text.into(), net.trunc(), address));
    }
    Ok(net)
}

/// Rejects addresses that cannot identify a single host, such as broadcast and multicast addresses.
pub fn usable(ip: IpAddr) -> Result<IpAddr, AddressError> {
    Err(match ip {
        IpAddr::V4(v4) if v4 == Ipv4Addr::BROADCAST => AddressError::Broadcast,
        IpAddr::V6(v6) if let Some(v4) = v6.to_ipv4_mapped() => AddressError::Mapped(ip, v4),
        IpAddr::V6(v6) if v6.is_unicast_link_local() => AddressError::LinkLocal(ip),
        _ if ip.is_unspecified() => AddressError::Unspecified(ip),
        _ if ip.is_multicast() => AddressError::Multicast(ip),
        _ => return Ok(ip),
    })
}

/// Rejects text that cannot be a DNS name (RFC 1035 §2.3.4). Underscores are allowed, because they are common in practice.
fn name(text: &str) -> Result<&str, AddressError> {
    let bare = text.strip_suffix('.').unwrap_or(text);
    if text.contains('%') {
        return Err(AddressError::Scope(text.into()));
    }
    if text.contains(':') {
        return Err(AddressError::Ipv6(text.into()));
    }
    let is_of_range = |c: u8| c.is_ascii_digit() || b".-*".contains(&c);
    if text.matches('.').count() >= 3 && text.contains(['-', '*']) && text.bytes().all(is_of_range)
    {
        return Err(AddressError::Range(text.into()));
    }
    if let Some(ascii) = ascii_form(bare) {
        return Err(AddressError::Internationalised(text.into(), ascii));
    }
    if let Some(c) =
        bare.chars().find(|&c| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_' | '.'))
    {
        return Err(AddressError::Character(text.into(), c));
    }
    if bare.len() > 253 || bare.split('.').any(|l| l.is_empty() || l.len() > 63) {
        return Err(AddressError::NameLength(text.into()));
    }
    let last = bare.rsplit('.').next().unwrap_or(bare);
    if last.bytes().all(|c| c.is_ascii_digit()) {
        let numbers: Result<Vec<u8>, _> = text.split('.').map(str::parse).collect();
        if let Ok(&[a, b, c, d]) = numbers.as_deref() {
            return Err(AddressError::LeadingZeros(text.into(), Ipv4Addr::new(a, b, c, d)));
        }
        return Err(AddressError::Ipv4(text.into()));
    }
    Ok(text)
}

/// Returns an internationalised name as it is in DNS (RFC 5891); `None` if it is not one.
fn ascii_form(name: &str) -> Option<String> {
    if name.is_ascii() {
        return None;
    }
    idna::domain_to_ascii_strict(name).ok()
}

/// Returns the number of hosts in a network. IPv4 networks up to /30 exclude their network and broadcast addresses.
pub fn host_count(net: IpNet) -> u128 {
    let bits = u32::from(net.max_prefix_len() - net.prefix_len());
    let all = 1_u128.checked_shl(bits).unwrap_or(u128::MAX);
    if has_ends(net) { all - 2 } else { all }
}

/// Returns the hosts of a network.
pub fn hosts(net: IpNet) -> impl Iterator<Item = IpAddr> {
    let skip = u128::from(has_ends(net));
    (skip..skip.saturating_add(host_count(net))).map(move |i| match net.network() {
        IpAddr::V4(first) => Ipv4Addr::from_bits(first.to_bits() + i as u32).into(),
        IpAddr::V6(first) => Ipv6Addr::from_bits(first.to_bits() + i).into(),
    })
}

/// Returns whether the first and the last address of a network are not hosts.
fn has_ends(net: IpNet) -> bool {
    net.addr().is_ipv4() && net.prefix_len() <= 30
}

#[cfg(test)]
mod tests;
