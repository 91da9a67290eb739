//! What tells the targets of a group apart.

use std::net::IpAddr;

use probe_common::wire::REFLECTOR_PORT;

use super::{Target, TargetAddress};

/// Tells a target from the others of its group, also over configurations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Identity<'a> {
    /// The name of a host without the dot that it may end with, and its port as written.
    Name(&'a str, &'a str),
    /// An address; `None` if it is not known yet.
    Address(Option<TargetAddress>),
}

impl<'a> Identity<'a> {
    /// Returns that of a target with this name, which may be an address in any notation.
    pub fn of_name(name: &'a str) -> Self {
        let address = name.parse().map(|ip: IpAddr| (ip, REFLECTOR_PORT).into());
        if let Ok(address) = address.or_else(|_| name.parse()) {
            return Self::Address(Some(address));
        }
        let (host, port) = name.split_once(':').unwrap_or((name, ""));
        Self::Name(host.trim_end_matches('.'), port)
    }

    /// Returns that of a target.
    pub fn of(target: &'a Target) -> Self {
        match target.name.text() {
            Some(name) => Self::of_name(name),
            None => Self::Address(target.address),
        }
    }
}
