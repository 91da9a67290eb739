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

    /// Returns whether its pages are for the hosts that failed together with one that is due.
    #[doc(hidden)]
    pub const fn is_at_deadline(self) -> bool {
        matches!(self, Self::Deadline | Self::SharedCause)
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
            Self::Deadline => "a host stayed down for longer than incident_after",
            Self::SharedCause => {
                "several hosts failed together, and stayed down for shared_incident_after"
            }
            Self::Backoff => {
                "the group had three recent alerts, so the monitor waited longer than usual (incident_backoff), and a host was still down"
            }
            Self::Half => {
                "half of a rack, site or group went down; in a large one, 10 % and at least 100 hosts are enough"
            }
            Self::HalfUnanswered => {
                "in one rack, site or group, many hosts are down or have never answered"
            }
            Self::Spreading => {
                "three zones, such as racks, had already paged, and then the outage reached more hosts"
            }
            Self::ColdStart => {
                "the monitor started without saved state, and these hosts were already down"
            }
            Self::NoneUp => "the group had no working host for five minutes",
            Self::MinUp => "the group had fewer working hosts than min_up",
            Self::LastHost => "the last working host of a group went down",
            Self::NeverAnswered => "new hosts did not answer",
            Self::StillDown => {
                "these hosts stayed down after most hosts of a larger outage had recovered"
            }
            Self::Restarts => {
                "several hosts went down and came back; each outage was too short to page by itself"
            }
            Self::Immediate => "this kind of fault is reported as soon as it is found",
            Self::Unknown => "another release opened the incident",
        }
    }
}
