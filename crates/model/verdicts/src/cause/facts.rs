//! A cause as fields, for the history and the API. Code reads these, and people read the text.

use serde::{Deserialize, Serialize};

use super::Cause;
use crate::{check_failure::FailedCheck, connection::Failure};

/// The kind of a [`Cause`]. The history stores the position, so add a kind just before `Other`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the variants of `Cause` describe them")]
pub enum CauseKind {
    NoResult,
    Renamed,
    Answers,
    Late,
    CpuLoad,
    MemoryUsed,
    Missed,
    Rejected,
    NoNeighbour,
    RepliesOverdue,
    AnotherHost,
    PortClosed,
    ProbeFailed,
    PingsBlocked,
    ServiceSilent,
    ServicesDead,
    HostSilent,
    PingsUnsent,
    NameUnresolved,
    Beats,
    BeatsOverdue,
    SessionEnded,
    BeatsUnheard,
    ReachableFrom,
    TooFewHeard,
    TooFewJudge,
    FailureReported,
    RestartAnnounced,
    ReachedFrom,
    KnownAlive,
    Behind,
    MassFailure,
    Removed,
    Discovered,
    MaintenanceBegins,
    MaintenanceEnds,
    /// Only the text is known, or a later release has added the kind. It is never stored.
    #[default]
    #[serde(other)]
    Other,
}

impl CauseKind {
    /// Returns whether an `unknown` verdict with this cause is an outage.
    pub const fn is_cut_off(self) -> bool {
        matches!(self, Self::Behind | Self::MassFailure)
    }

    /// Returns whether the host lives, and a service of it does not.
    pub const fn is_of_services(self) -> bool {
        matches!(
            self,
            Self::ServiceSilent | Self::ServicesDead | Self::FailureReported
        )
    }
}

/// The kind of a cause, with its figures and names. A new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CauseFacts {
    /// The kind.
    pub kind: CauseKind,
    /// The first figure of the [`Cause`], or the HTTP status of a failed probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The number of all monitors, if `number` counts some of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<u8>,
    /// The services, the dead parent, or the hosts that reach the target.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<Box<str>>,
    /// Whether heartbeats of the host arrive with an invalid signature.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wrong_key: bool,
    /// Why the checks of its services have not passed, as far as their agent has said.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<FailedCheck>,
}

impl CauseFacts {
    /// Creates the facts of a cause that has one name. An empty name is not known.
    pub fn named(kind: CauseKind, name: &str) -> Self {
        Self {
            names: Vec::from_iter((!name.is_empty()).then(|| name.into())),
            ..kind.into()
        }
    }

    /// Returns the name of the dead parent, if the cause has one.
    pub fn dead_parent(&self) -> Option<&str> {
        let name = self.names.first().map(|name| &**name);
        name.filter(|_| self.kind == CauseKind::Behind)
    }
}

impl From<CauseKind> for CauseFacts {
    fn from(kind: CauseKind) -> Self {
        Self {
            kind,
            ..Self::default()
        }
    }
}

impl Cause {
    /// Returns the cause as fields.
    pub fn facts(&self) -> CauseFacts {
        use CauseKind as Kind;
        let counted = |kind: Kind, number: &u32| CauseFacts {
            number: Some((*number).into()),
            ..kind.into()
        };
        let of_monitors = |kind: Kind, some: &u8, all: &u8| CauseFacts {
            total: Some(*all),
            ..counted(kind, &(*some).into())
        };
        match self {
            Self::NoResult => Kind::NoResult.into(),
            Self::Renamed => Kind::Renamed.into(),
            Self::Answers => Kind::Answers.into(),
            Self::Late(ms) => counted(Kind::Late, ms),
            Self::CpuLoad(load) => counted(Kind::CpuLoad, load),
            Self::MemoryUsed(used) => counted(Kind::MemoryUsed, used),
            Self::Missed(missed) => counted(Kind::Missed, missed),
            Self::Rejected(missed, ..) => counted(Kind::Rejected, missed),
            Self::NoNeighbour(missed) => counted(Kind::NoNeighbour, missed),
            Self::RepliesOverdue(missed) => counted(Kind::RepliesOverdue, missed),
            Self::AnotherHost => Kind::AnotherHost.into(),
            Self::PortClosed => Kind::PortClosed.into(),
            Self::Failed(probe) => match probe.failure {
                Failure::Status(status) => counted(Kind::ProbeFailed, &status.into()),
                _ => Kind::ProbeFailed.into(),
            },
            Self::PingsBlocked(missed, service) => CauseFacts {
                number: Some((*missed).into()),
                ..CauseFacts::named(Kind::PingsBlocked, service)
            },
            Self::ServiceSilent(service) => CauseFacts::named(Kind::ServiceSilent, service),
            Self::ServicesDead(services) => CauseFacts {
                names: (services.iter().map(|service| (*service.name).into())).collect(),
                ..Kind::ServicesDead.into()
            },
            Self::HostSilent(service) => CauseFacts::named(Kind::HostSilent, service),
            Self::PingsUnsent => Kind::PingsUnsent.into(),
            Self::NameUnresolved => Kind::NameUnresolved.into(),
            Self::Beats => Kind::Beats.into(),
            Self::BeatsOverdue => Kind::BeatsOverdue.into(),
            Self::SessionEnded => Kind::SessionEnded.into(),
            Self::BeatsUnheard => Kind::BeatsUnheard.into(),
            Self::ReachableFrom(some, all) => of_monitors(Kind::ReachableFrom, some, all),
            Self::TooFewHeard(some, all) => of_monitors(Kind::TooFewHeard, some, all),
            Self::TooFewJudge(some, all) => of_monitors(Kind::TooFewJudge, some, all),
            Self::FailureReported(service) => CauseFacts::named(Kind::FailureReported, service),
            Self::RestartAnnounced => Kind::RestartAnnounced.into(),
            Self::ReachedFrom(hosts) => CauseFacts {
                names: hosts.iter().map(|host| (**host).into()).collect(),
                ..Kind::ReachedFrom.into()
            },
            Self::KnownAlive => Kind::KnownAlive.into(),
            Self::Behind(parent) => CauseFacts::named(Kind::Behind, parent),
            Self::MassFailure(_) => Kind::MassFailure.into(),
            Self::Removed => Kind::Removed.into(),
            Self::Discovered => Kind::Discovered.into(),
            Self::MaintenanceBegins(window) => CauseFacts {
                number: window.0,
                ..Kind::MaintenanceBegins.into()
            },
            Self::MaintenanceEnds(_) => Kind::MaintenanceEnds.into(),
            Self::WrongKey(cause) => CauseFacts {
                wrong_key: true,
                ..cause.facts()
            },
            Self::Traced(traced) => traced.0.facts(),
            Self::Checked(checked) => CauseFacts {
                checks: checked.1.clone(),
                ..checked.0.facts()
            },
        }
    }
}
