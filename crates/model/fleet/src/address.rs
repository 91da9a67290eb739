//! The address of a target.

use std::{
    fmt,
    net::{AddrParseError, IpAddr, SocketAddr},
    str::FromStr,
};

/// An IP address and a UDP port. A fleet can have a million: these take 20 bytes, a `SocketAddr` 32.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TargetAddress {
    ip: IpAddr,
    port: u16,
}

impl TargetAddress {
    /// Returns the IP address.
    pub const fn ip(&self) -> IpAddr {
        self.ip
    }

    /// Returns the port.
    pub const fn port(&self) -> u16 {
        self.port
    }
}

impl<I: Into<IpAddr>> From<(I, u16)> for TargetAddress {
    fn from((ip, port): (I, u16)) -> Self {
        let ip = ip.into();
        Self { ip, port }
    }
}

impl From<SocketAddr> for TargetAddress {
    fn from(at: SocketAddr) -> Self {
        (at.ip(), at.port()).into()
    }
}

impl From<TargetAddress> for SocketAddr {
    fn from(at: TargetAddress) -> Self {
        (at.ip, at.port).into()
    }
}

impl FromStr for TargetAddress {
    type Err = AddrParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(SocketAddr::into)
    }
}

impl fmt::Display for TargetAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        SocketAddr::from(*self).fmt(f)
    }
}
