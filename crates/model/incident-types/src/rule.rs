//! Why an incident opened.

use serde::{Deserialize, Serialize};

/// The rule that opened an incident. It is saved on disk, and sent to other monitors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// Rule 1 of the paging contract.
    Deadline,
    /// Rule 1, for hosts that failed together.
    SharedCause,
    /// Rule 2.
    Backoff,
    /// Rule 3.
    Half,
    /// Rule 3, with hosts that have never answered.
    HalfUnanswered,
    /// Further zones of a wider zone have failed.
    Spreading,
    /// The monitor started without history.
    ColdStart,
    /// No host of a group is up.
    NoneUp,
    /// Too few hosts of an elastic group work.
    MinUp,
    /// The last working host of a group has failed.
    LastHost,
    /// New hosts have not answered.
    NeverAnswered,
    /// Hosts of an earlier incident have not recovered with the others.
    StillDown,
    /// Hosts came back before their deadline.
    Restarts,
    /// The fault is not an outage of hosts, so it has no deadline.
    Immediate,
    /// Another release opened the incident.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Rule {
    /// Returns whether its pages count hosts that were removed while they were unannounced.
    #[doc(hidden)]
    pub const fn counts_removed(self) -> bool {
        matches!(self, Self::Half | Self::HalfUnanswered | Self::NoneUp)
    }

    /// Returns its name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deadline => "deadline",
            Self::SharedCause => "shared_cause",
            Self::Backoff => "backoff",
            Self::Half => "half",
            Self::HalfUnanswered => "half_unanswered",
            Self::Spreading => "spreading",
            Self::ColdStart => "cold_start",
            Self::NoneUp => "none_up",
            Self::MinUp => "min_up",
            Self::LastHost => "last_host",
            Self::NeverAnswered => "never_answered",
            Self::StillDown => "still_down",
            Self::Restarts => "restarts",
            Self::Immediate => "immediate",
            Self::Unknown => "unknown",
        }
    }

    /// Returns a clause that explains it to the person on call.
    pub const fn explanation(self) -> &'static str {
        match self {
            Self::Deadline => "a host was down for incident_after",
            Self::SharedCause => {
                "hosts failed together, so they waited at most for shared_incident_after"
            }
            Self::Backoff => "a host reached its deadline while its group was in backoff",
            Self::Half => "half of a failure domain, or 100 hosts and a tenth of it, went down",
            Self::HalfUnanswered => "much of a failure domain is down or has never answered",
            Self::Spreading => "three zones of this wider zone had paged, and more went down",
            Self::ColdStart => "hosts were down when the monitor started without history",
            Self::NoneUp => "the group had no host up for five minutes",
            Self::MinUp => "fewer hosts of the group worked than min_up",
            Self::LastHost => "the last working host of its group went down",
            Self::NeverAnswered => "new hosts did not answer",
            Self::StillDown => "hosts stayed down after most of their outage had recovered",
            Self::Restarts => "hosts came back before their deadline",
            Self::Immediate => "this kind of fault is reported as soon as it is found",
            Self::Unknown => "another release opened the incident",
        }
    }
}
