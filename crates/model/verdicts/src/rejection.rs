//! The reasons that ICMP errors give for a ping that was not delivered.

use serde::{Deserialize, Serialize};

/// Why a host or a router rejected a ping, by ICMP (RFC 792, RFC 1812 §5.2.7) or ICMPv6 (RFC 4443 §3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RejectionReason {
    /// Nothing listens on the port: there is no reflector.
    #[serde(rename = "port-unreachable")]
    Port,
    /// The host does not answer on its own link.
    #[serde(rename = "host-unreachable")]
    Host,
    /// A router has no route to the network.
    #[serde(rename = "net-unreachable")]
    Network,
    /// A firewall forbids it.
    #[serde(rename = "admin-prohibited")]
    Prohibited,
    /// The path has a loop, or is too long.
    #[serde(rename = "ttl-exceeded")]
    TtlExceeded,
    /// Any other reason.
    #[serde(rename = "other")]
    Other,
}

impl RejectionReason {
    /// All reasons, in the order of the counters.
    pub const ALL: [Self; 6] =
        [Self::Port, Self::Host, Self::Network, Self::Prohibited, Self::TtlExceeded, Self::Other];

    /// Returns the value of the `reason` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Port => "port-unreachable",
            Self::Host => "host-unreachable",
            Self::Network => "net-unreachable",
            Self::Prohibited => "admin-prohibited",
            Self::TtlExceeded => "ttl-exceeded",
            Self::Other => "other",
        }
    }

    /// Returns the reason in words, for messages.
    pub const fn words(self) -> &'static str {
        match self {
            Self::Port => "port unreachable",
            Self::Host => "host unreachable",
            Self::Network => "network unreachable",
            Self::Prohibited => "prohibited",
            Self::TtlExceeded => "too many hops",
            Self::Other => "not delivered",
        }
    }
}
