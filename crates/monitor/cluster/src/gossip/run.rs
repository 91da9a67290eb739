//! The runs of monitors: to foca, each is a member of its own.

use std::net::SocketAddr;

use foca::Identity;
use serde::{Deserialize, Serialize};

/// The address of a monitor that does not know its own.
pub const NOWHERE: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED), 0);

/// A run of a monitor. After a restart, or when the others took it for missing, it has a higher `since`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Run {
    /// The identity of the monitor's name.
    pub name: u64,
    pub since: u64,
    /// Whether the monitor has been stopped by its operator.
    pub has_left: bool,
    /// Where its messages come from. Receivers fill this in: a monitor does not know how others reach it.
    pub address: SocketAddr,
}

impl Run {
    /// Returns what stands for any run of a monitor at an address.
    pub fn unknown(name: u64, address: SocketAddr) -> Self {
        Self { name, since: 0, has_left: false, address }
    }
}

/// The address is not part of the identity, because every monitor may use another one.
impl PartialEq for Run {
    fn eq(&self, other: &Self) -> bool {
        (self.name, self.since, self.has_left) == (other.name, other.since, other.has_left)
    }
}

impl Eq for Run {}

impl Identity for Run {
    type Addr = u64;

    fn renew(&self) -> Option<Self> {
        let since = self.since + 1;
        (!self.has_left).then_some(Self { since, ..*self })
    }

    fn addr(&self) -> u64 {
        self.name
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.since > adversary.since
    }
}
