//! What is wrong, and how urgent it is.

use serde::{Deserialize, Deserializer, Serialize, de::Error as _};

/// The symptom that the hosts of an incident share. Each kind explains those after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum IncidentKind {
    /// Dead, or silent behind a dead parent or in a held mass failure.
    Down,
    /// Alive, but several services or the reflector are dead.
    Zombie,
    /// One service is dead.
    Service,
    /// Alive, but loses pings.
    Loss,
    /// Answers small pings, but not large ones.
    Mtu,
    /// Goes down repeatedly.
    Flapping,
    /// Replies late or much slower than usual, or reports excess load.
    Slow,
    /// Alive, but some or all monitors do not reach it.
    Disputed,
    /// A job failed, did not start or runs too long. No host has this symptom.
    Job,
    /// Zones cannot reach each other. No host has this symptom.
    Partition,
    /// Another cluster no longer writes to the archive. No host has this symptom.
    Cluster,
    /// A certificate expires soon. No host has this symptom.
    Certificate,
    /// The monitor cannot watch some hosts or jobs.
    Unwatched,
    /// A kind that a later release has written. No incident opens with it.
    #[serde(other)]
    Unknown,
}

impl IncidentKind {
    /// All known kinds, the worst first.
    pub const ALL: [Self; 13] = [
        Self::Down,
        Self::Zombie,
        Self::Service,
        Self::Loss,
        Self::Mtu,
        Self::Flapping,
        Self::Slow,
        Self::Disputed,
        Self::Job,
        Self::Partition,
        Self::Cluster,
        Self::Certificate,
        Self::Unwatched,
    ];

    /// Returns the kind with this [name](Self::name).
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Reads a filter of the API, where an unknown kind is a mistake.
    pub fn deserialize_known<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Self>, D::Error> {
        let name = String::deserialize(from)?;
        Self::from_name(&name).map(Some).ok_or_else(|| {
            let known = Self::ALL.map(Self::name).join("`, `");
            D::Error::custom(format!("unknown variant `{name}`, expected one of `{known}`"))
        })
    }

    /// Returns the value of the `kind` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::Zombie => "zombie",
            Self::Service => "service",
            Self::Loss => "loss",
            Self::Mtu => "mtu",
            Self::Flapping => "flapping",
            Self::Slow => "slow",
            Self::Disputed => "disputed",
            Self::Job => "job",
            Self::Partition => "partition",
            Self::Cluster => "cluster",
            Self::Certificate => "certificate",
            Self::Unwatched => "unwatched",
            Self::Unknown => "unknown",
        }
    }

    /// Returns whether a host with this symptom is not known to work, so that its clock runs.
    pub const fn is_outage(self) -> bool {
        self.is_silence() || self.is_of_services()
    }

    /// Returns whether no answer arrives from a host with this symptom.
    #[doc(hidden)]
    pub const fn is_silence(self) -> bool {
        matches!(self, Self::Down | Self::Unwatched)
    }

    #[doc(hidden)]
    pub const fn is_of_services(self) -> bool {
        matches!(self, Self::Zombie | Self::Service)
    }

    /// Returns whether its severity changes while the fault lasts. Each severity then has an incident of its own, because only a new
    /// alert pages.
    #[doc(hidden)]
    pub const fn escalates(self) -> bool {
        matches!(self, Self::Certificate | Self::Unwatched)
    }

    /// Returns its severity unless the configuration sets another.
    pub const fn default_severity(self) -> Severity {
        match self {
            Self::Down
            | Self::Zombie
            | Self::Service
            | Self::Job
            | Self::Partition
            | Self::Cluster
            | Self::Unwatched
            | Self::Unknown => Severity::Critical,
            Self::Loss
            | Self::Mtu
            | Self::Flapping
            | Self::Slow
            | Self::Disputed
            | Self::Certificate => Severity::Warning,
        }
    }
}

/// How urgent an incident is, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Shown, but nobody is notified.
    Info,
    /// Can wait for office hours.
    Warning,
    /// Pages. A severity of a later release is read as this one, so that it hides nothing.
    #[serde(other)]
    Critical,
}

impl Severity {
    /// All severities, the most urgent first.
    pub const ALL: [Self; 3] = [Self::Critical, Self::Warning, Self::Info];

    /// Returns the value of the `severity` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}
