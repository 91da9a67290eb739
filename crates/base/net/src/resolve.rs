//! Resolves the DNS names of targets like `getent hosts`: from `/etc/hosts`, DNS, and the system's other name services.

mod follower;
mod hosts;
mod names;
mod records;
mod servers;
mod system;

use std::{net::IpAddr, time::Duration};

pub use hickory_resolver::proto::rr::RecordType;

pub use self::{
    follower::NameFollower,
    names::{Addresses, VanishedNames, summary},
    system::System,
};

/// Maximum number of concurrent lookups. Each holds several sockets while DNS does not answer.
pub const AT_ONCE: usize = 64;

/// What a name resolved to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedName {
    /// At least one, all of them usable.
    pub addresses: Vec<IpAddr>,
    /// For how long they are valid.
    pub ttl: Duration,
    /// Set if a query may have failed, so that preferable addresses may be missing.
    pub doubt: Option<Unresolved>,
    /// Set if only the AAAA query failed, which matters only to a host that is probed by IPv6.
    pub ipv6_failure: Option<Unresolved>,
}

impl ResolvedName {
    /// Returns whether IPv4 addresses may be missing only because their query failed.
    pub fn may_lack_ipv4(&self) -> bool {
        self.doubt.is_some() && !self.addresses.iter().any(IpAddr::is_ipv4)
    }
}

/// Why a name has no address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Unresolved {
    /// The name does not exist.
    #[error("no such name")]
    NoSuchName,
    /// The name exists, but has no address records.
    #[error("no A or AAAA record")]
    NoAddress,
    /// The name is an alias whose target does not exist or has no such records.
    #[error("an alias that leads to nothing")]
    DanglingAlias,
    /// All its addresses are unusable as targets. Holds the reason for the first one.
    #[error("{0}")]
    Unusable(String),
    /// DNS could not be asked. Holds the reason.
    #[error("{0}")]
    NoAnswer(String),
}

/// The result of one lookup.
pub type LookupResult = Result<ResolvedName, Unresolved>;

/// The name server of a [simulated](heartprobe_os::simulation) machine.
#[derive(Clone)]
pub struct SimulatedDns(pub std::sync::Arc<dyn Fn(&str) -> LookupResult + Send + Sync>);
