//! DNS names of targets: resolved as `getent hosts` does, by `/etc/hosts`, DNS, and whatever else the system asks.

mod follower;
mod hosts;
mod names;
mod records;
mod system;

use std::{net::IpAddr, time::Duration};

pub use hickory_resolver::proto::rr::RecordType;

pub use self::{
    follower::NameFollower,
    names::{Addresses, summary},
    system::System,
};

/// Lookups under way at once. Each holds several sockets while DNS does not answer.
pub const AT_ONCE: usize = 64;

/// What a name resolved to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedName {
    /// At least one, all of them usable.
    pub addresses: Vec<IpAddr>,
    /// For how long they are valid.
    pub ttl: Duration,
    /// Why it may have other addresses, before these: a question was not answered.
    pub doubt: Option<Unresolved>,
}

/// Why a name has no address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Unresolved {
    /// The name does not exist.
    #[error("no such name")]
    NoSuchName,
    /// It exists, but not as a host.
    #[error("no A or AAAA record")]
    NoAddress,
    /// It is an alias, but what it stands for does not exist or has no such records.
    #[error("an alias that leads to nothing")]
    DanglingAlias,
    /// It has only addresses that the configuration refuses, too. Holds the reason for the first one.
    #[error("{0}")]
    Unusable(String),
    /// DNS could not be asked. Holds the reason.
    #[error("{0}")]
    NoAnswer(String),
}

/// The result of one lookup.
pub type LookupResult = Result<ResolvedName, Unresolved>;

/// Has a static glibc look up names in `/etc/hosts` and DNS alone. It would otherwise load the modules that `nsswitch.conf` names,
/// which belong to the system's version of glibc and can crash this one. To be called before the first lookup.
pub fn use_only_built_in_resolvers() {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        // SAFETY: both texts end with a zero and are static, and glibc locks its table of databases.
        unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    }
}
