//! How the probes of a class leave the monitor.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

/// Source address, interface and DSCP of a class. `None` leaves the choice to the routing table or the monitor's default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Egress {
    /// The source address.
    pub source: Option<IpAddr>,
    /// The interface or VRF, by its name.
    pub interface: Option<Arc<str>>,
    /// The DSCP (RFC 2474); `None` uses the monitor's default.
    pub dscp: Option<u8>,
}

impl Egress {
    /// Returns whether nothing is overridden.
    pub const fn is_usual(&self) -> bool {
        self.source.is_none() && self.interface.is_none() && self.dscp.is_none()
    }

    /// Returns the type of service or traffic class, whose upper six bits are the DSCP.
    pub fn traffic_class(&self) -> Option<u8> {
        self.dscp.map(|dscp| dscp << 2)
    }
}

/// Which address of a name is probed: the key `address_family`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AddressFamily {
    /// IPv4 if the name has it, else IPv6.
    #[default]
    Any,
    /// IPv6 if the name has it, else IPv4.
    PreferIpv6,
    /// Only IPv4.
    Ipv4,
    /// Only IPv6.
    Ipv6,
}

impl AddressFamily {
    /// Every family, by its name in the configuration.
    pub const WORDS: &[(&str, Self)] = &[
        ("any", Self::Any),
        ("ipv4", Self::Ipv4),
        ("ipv6", Self::Ipv6),
        ("prefer-ipv6", Self::PreferIpv6),
    ];

    /// Returns the family of an address.
    pub const fn of(ip: IpAddr) -> Self {
        if ip.is_ipv4() { Self::Ipv4 } else { Self::Ipv6 }
    }

    /// Returns whether this address may be probed.
    pub fn admits(self, ip: IpAddr) -> bool {
        matches!(self, Self::Any | Self::PreferIpv6) || self == Self::of(ip)
    }
}

/// All addresses of the DNS names that have several, by name in lower case.
pub type AddressSets = HashMap<Arc<str>, Arc<[IpAddr]>>;

/// The addresses of a name, at most one of each family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostAddresses {
    /// The address for [`AddressFamily::Any`].
    pub usual: IpAddr,
    /// An address of the other family.
    pub other: Option<IpAddr>,
}

impl HostAddresses {
    /// Returns the address to probe for this setting of `address_family`.
    pub fn of(self, family: AddressFamily) -> Option<IpAddr> {
        let mut both = [self.usual].into_iter().chain(self.other);
        match family {
            AddressFamily::PreferIpv6 => both.find(IpAddr::is_ipv6).or(Some(self.usual)),
            _ => both.find(|&ip| family.admits(ip)),
        }
    }
}

impl<I: Into<IpAddr>> From<I> for HostAddresses {
    fn from(ip: I) -> Self {
        Self { usual: ip.into(), other: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn family_chooses_among_the_addresses_of_a_name() {
        let [v4, v6]: [IpAddr; 2] = ["192.0.2.1", "2001:db8::1"].map(|ip| ip.parse().unwrap());
        let chosen = |usual, other| -> Vec<_> {
            let families = AddressFamily::WORDS.iter();
            families.map(|&(_, family)| HostAddresses { usual, other }.of(family)).collect()
        };
        assert_eq!(chosen(v4, Some(v6)), [v4, v4, v6, v6].map(Some));
        assert_eq!(chosen(v4, None), [Some(v4), Some(v4), None, Some(v4)]);
        assert_eq!(chosen(v6, None), [Some(v6), None, Some(v6), Some(v6)]);
    }
}
