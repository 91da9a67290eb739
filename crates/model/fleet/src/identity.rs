//! The identity of a target within its group.

use std::net::IpAddr;

use probe_common::wire::REFLECTOR_PORT;

use super::{Target, TargetAddress};

/// Identifies a target within its group, also across reloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Identity<'a> {
    /// A host name without its trailing dot, and the port as written.
    Name(&'a str, &'a str),
    /// An address; `None` if it is not known yet.
    Address(Option<TargetAddress>),
}

impl<'a> Identity<'a> {
    /// Returns the identity of a target with this name, which may be an address in any notation.
    pub fn of_name(name: &'a str) -> Self {
        let address = name.parse().map(|ip: IpAddr| (ip, REFLECTOR_PORT).into());
        if let Ok(address) = address.or_else(|_| name.parse()) {
            return Self::Address(Some(address));
        }
        let (host, port) = name.split_once(':').unwrap_or((name, ""));
        Self::Name(host.trim_end_matches('.'), port)
    }

    /// Returns the identity of a target.
    pub fn of(target: &'a Target) -> Self {
        match target.name.text() {
            Some(name) => Self::of_name(name),
            None => Self::Address(target.address),
        }
    }
}
