//! The ways in which an address can be wrong, each with its remedy.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

/// Why a text is not the address of a host or a network. No variant holds a path or a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The text is empty.
    #[error("empty; write an address, a name or a network")]
    Empty,
    /// The text is a URL with this host.
    #[error("this is a URL; write only the host: {0:?}")]
    Url(String),
    /// This host is followed by a path.
    #[error("only a URL can have a path; for probe: http, write http://{0}/PATH")]
    Path(String),
    /// The text, and what follows its opening bracket.
    #[error("{0:?} has no closing bracket; write [{1}]")]
    UnclosedBracket(String, String),
    /// This text in brackets is no IPv6 address.
    #[error("invalid IPv6 address {0:?}; only IPv6 addresses have brackets")]
    NeedlessBrackets(String),
    /// The host in brackets is followed by this text, which is not a valid port.
    #[error("unexpected {1:?} after the bracket; write a port as [{0}]:4862")]
    AfterBracket(String, String),
    /// This port is invalid.
    #[error("invalid port {0:?}: expected 1 to 65535")]
    Port(String),
    /// This address of a network is invalid.
    #[error("invalid address {0:?}; write a network as 198.51.100.0/24")]
    NetworkAddress(String),
    /// The prefix length is invalid for the address, which allows at most this length.
    #[error("invalid prefix length {0:?}: expected 0 to {2}, as in {1}/{2}")]
    PrefixLength(String, IpAddr, u8),
    /// The network has host bits. It could mean this network, or this host.
    #[error("{0} has host bits set; write {1} for the network or {2} for the host")]
    HostBits(String, IpNet, IpAddr),
    /// The address is 255.255.255.255.
    #[error("255.255.255.255 is the broadcast address")]
    Broadcast,
    /// The IPv6 address stands for this IPv4 address.
    #[error("{0} is an IPv4 address in IPv6 form; write {1}")]
    Mapped(IpAddr, Ipv4Addr),
    /// The address is link-local.
    #[error(
        "{0} is a link-local address, which may be a different host on each link; write its global address"
    )]
    LinkLocal(IpAddr),
    /// The address is all zeros.
    #[error("{0} is not the address of a host")]
    Unspecified(IpAddr),
    /// The address is that of a multicast group.
    #[error("{0} is a multicast address; list the hosts one by one")]
    Multicast(IpAddr),
    /// The address has a scope, such as `%eth0`.
    #[error("{0:?} names an interface; write a global address")]
    Scope(String),
    /// The text has colons, but is no IPv6 address.
    #[error("invalid IPv6 address {0:?}; write a port after brackets: [2001:db8::7]:4862")]
    Ipv6(String),
    /// The text is a range of addresses.
    #[error("{0:?} is a range; write a network such as 192.0.2.0/24, or each address")]
    Range(String),
    /// The name is not ASCII. It has this form in DNS.
    #[error("{0:?} is an internationalised name; write it as it is in DNS: {1}")]
    Internationalised(String, String),
    /// The name has this forbidden character.
    #[error("invalid host name {0:?}: {1:?} is not allowed")]
    Character(String, char),
    /// The name or one of its parts is too long or empty.
    #[error(
        "invalid host name {0:?}: expected parts of 1 to 63 characters, and at most 253 in total"
    )]
    NameLength(String),
    /// The address has leading zeros. Read as decimal, it is this one.
    #[error(
        "invalid IPv4 address {0:?}: some programs read leading zeros as octal; if they are not, write {1}"
    )]
    LeadingZeros(String, Ipv4Addr),
    /// The text ends with a number, but is no IPv4 address.
    #[error("invalid IPv4 address {0:?}: expected four numbers from 0 to 255")]
    Ipv4(String),
}

impl From<AddressError> for String {
    fn from(error: AddressError) -> Self {
        error.to_string()
    }
}
