//! Which probes share threads.

use heartprobe_fleet::Probe;

/// The probes that share threads. TLS handshakes must not delay the cheap ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    Tcp,
    Dns,
    /// HTTP, TLS and dialogues.
    Http,
}

impl Lane {
    pub(super) const ALL: [Self; 3] = [Self::Tcp, Self::Dns, Self::Http];

    pub(super) const fn of(probe: Probe) -> Option<Self> {
        match probe {
            Probe::Heartprobe | Probe::Icmp | Probe::Stamp => None,
            Probe::Tcp => Some(Self::Tcp),
            Probe::Dns => Some(Self::Dns),
            Probe::Dialogue | Probe::Tls | Probe::Http => Some(Self::Http),
        }
    }

    /// Returns the name of its threads.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp-probes",
            Self::Dns => "dns-probes",
            Self::Http => "http-probes",
        }
    }
}
