//! The ways in which a target can be probed.
//!
//! An ICMP echo request carries a signed ping, which the host returns unchanged. The monitor checks
//! the signature, the source address and the time as usual, so blind forgeries and replays fail. An
//! attacker on the path can reply for the host. Padding after the ping is ignored. A reply that
//! truncates the ping does not count, and is logged.
//!
//! STAMP is unsigned, so the monitor puts 32 bits of its signature into the sequence number and
//! timestamp, which the reflector echoes. An attacker who is not on the path must spoof the
//! router's address, and guess both the port and these bits. The chance of guessing the bits is one
//! in 4 billion. An attacker on the path can reply for the router.

use std::time::Duration;

use probe_common::maps::ProbeKind;

/// How a target is probed: the key `probe`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Probe {
    /// A signed UDP message, which heartprobe's reflector answers.
    #[default]
    Heartprobe,
    /// An ICMP echo request.
    Icmp,
    /// A message of STAMP (RFC 8762).
    Stamp,
    /// A TCP handshake.
    Tcp,
    /// `probe: tcp` with `query_response`.
    Dialogue,
    /// A TLS handshake, and the steps of `query_response`.
    Tls,
    /// An HTTP request.
    Http,
    /// A DNS query.
    Dns,
}

impl Probe {
    /// Every probe, by its name in the configuration.
    pub const WORDS: &[(&str, Self)] = &[
        ("heartprobe", Self::Heartprobe),
        ("icmp", Self::Icmp),
        ("stamp", Self::Stamp),
        ("tcp", Self::Tcp),
        ("tls", Self::Tls),
        ("http", Self::Http),
        ("dns", Self::Dns),
    ];

    /// Returns its name in the configuration.
    pub fn name(self) -> &'static str {
        let written = if self == Self::Dialogue { Self::Tcp } else { self };
        let word = Self::WORDS.iter().find(|(_, probe)| *probe == written);
        word.map_or("", |(name, _)| name)
    }

    /// Returns the datagram that sockets and eBPF programs exchange for it. `None`: it is a connection, and the eBPF programs
    /// know nothing of it.
    pub const fn datagram(self) -> Option<ProbeKind> {
        match self {
            Self::Heartprobe => Some(ProbeKind::Heartprobe),
            Self::Icmp => Some(ProbeKind::Icmp),
            Self::Stamp => Some(ProbeKind::Stamp),
            Self::Tcp | Self::Dialogue | Self::Tls | Self::Http | Self::Dns => None,
        }
    }

    /// Returns whether its delay and failures are also those of a server program.
    pub const fn measures_server(self) -> bool {
        matches!(self, Self::Dialogue | Self::Tls | Self::Http | Self::Dns)
    }

    /// Returns the longest timeout. The receivers of datagrams count nanoseconds in 32 bits.
    pub const fn max_timeout(self) -> Duration {
        Duration::from_secs(if self.is_connection() { 60 } else { 4 })
    }

    /// Returns whether each probe has a connected socket of its own.
    pub const fn is_connection(self) -> bool {
        self.datagram().is_none()
    }
}
