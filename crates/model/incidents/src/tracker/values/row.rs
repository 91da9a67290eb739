//! A row of the table of faults: one check of one subject, and what the pager knows of it.
//!
//! [`Row::advance`] has all transitions. The pager's promise is a property of one row: only a page
//! that was sent during the present failure makes it [`State::Told`], and every other cover ends at
//! a time that the state holds.
//!
//! The rows are kept by their incident, and not by their subject. Monitors that were apart can have
//! two incidents for one fault, and each must stay open until that fault has ended.

use std::{sync::Arc, time::Duration};

use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::step::Clock;
use crate::tracker::thresholds::{MAX_VERDICT_WAIT, RELAPSE_SPREAD};

/// What can have a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Host(TargetIndex),
    /// A job, a path, a group, a host that the fleet lacks, or one that has restarted.
    Key(u64),
}

/// What can fail on a subject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    /// What the kind of the incident names, such as answers to pings or the runs of a job.
    Symptom,
    /// A service of a host. The empty name stands for its reflector, port or URL.
    Service(Arc<str>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaultId {
    pub subject: Subject,
    pub check: Check,
}

impl FaultId {
    pub const fn of(subject: Subject) -> Self {
        Self { subject, check: Check::Symptom }
    }

    pub const fn host(&self) -> Option<TargetIndex> {
        match self.subject {
            Subject::Host(host) => Some(host),
            Subject::Key(_) => None,
        }
    }

    pub const fn service(&self) -> Option<&Arc<str>> {
        match &self.check {
            Check::Symptom => None,
            Check::Service(name) => Some(name),
        }
    }
}

/// What a review finds for one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    Fails,
    /// It fails, and needs a page that this incident cannot give: a more urgent one, one for
    /// another owner, one for another cause, or one that follows a silence.
    Outgrown,
    /// It fails, although most others have long recovered.
    LeftBehind,
    /// The host is heard again, but a service is dead. It may still be starting.
    Starting,
    /// The host is heard again, but a service has no verdict yet, or the monitors disagree.
    Unproven,
    /// Something else hides whether it works.
    Hidden,
    Works,
    /// It went into maintenance, or was removed.
    Withdrawn,
}

/// It is saved on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The page has counted it, and it has not worked since.
    Told,
    /// Like `Told`, for a host whose services have time to start.
    Starting {
        until: Clock,
    },
    /// It has failed again while most others are silent. Their verdicts will tell whether that is
    /// a relapse.
    Suspect {
        until: Clock,
    },
    /// It is part of a relapse.
    Excused {
        until: Clock,
    },
    /// It needs another incident, and stays in this one until it has that.
    Owed(Debt),
    Recovered {
        since: Clock,
    },
    /// It was `Told`, and is again if it returns from maintenance without having worked.
    Withdrawn {
        since: Clock,
    },
}

/// Why a row needs another incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Debt {
    StillDown,
    Outgrown,
    LastingRelapse,
    /// It had recovered, so the incident does not count this failure.
    NewFailure,
}

/// Whether most subjects of an incident have failed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relapse {
    No,
    /// Too few of them have a verdict yet.
    Possible,
    /// A few hosts are lossy once more, which pings that were lost in the old fault can cause.
    Echo,
    /// They are excused until this time.
    Confirmed(Clock),
    /// The fault has no deadline, so they simply belong to the incident again.
    Joins,
}

/// What a transition depends on, besides the row and its reading.
#[derive(Clone, Copy, Debug)]
pub struct Review {
    pub clock: Clock,
    /// How long a subject must work before its row goes. This is also the length of each allowance.
    pub linger: Duration,
    pub relapse: Relapse,
    /// Whether the time to start has run out for a row. Those that follow soon share its page.
    pub is_start_over: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// Identifies its subject in the next run, and on other monitors.
    pub key: u64,
    pub state: State,
    /// That of the last review; `None` before the first.
    pub reading: Option<Reading>,
}

impl State {
    /// Returns whether it has worked at any time since its page.
    pub const fn has_worked(self) -> bool {
        self.is_released()
            || matches!(self, Self::Excused { .. } | Self::Owed(Debt::LastingRelapse))
    }

    /// Returns whether it has worked since its page, and has not relapsed since.
    pub const fn is_released(self) -> bool {
        matches!(self, Self::Recovered { .. } | Self::Suspect { .. } | Self::Owed(Debt::NewFailure))
    }

    pub const fn is_owed(self) -> bool {
        matches!(self, Self::Owed(_))
    }

    /// Returns whether its failure needs no other page now.
    pub const fn is_covered(self) -> bool {
        matches!(self, Self::Told | Self::Starting { .. }) || self.excused_until().is_some()
    }

    /// Returns the end of the allowance for a failure that no page has counted.
    pub const fn excused_until(self) -> Option<Clock> {
        match self {
            Self::Suspect { until } | Self::Excused { until } => Some(until),
            _ => None,
        }
    }
}

impl Row {
    pub const fn new(key: u64) -> Self {
        Self { key, state: State::Told, reading: None }
    }

    /// Returns whether its incident counts it.
    pub fn is_affected(&self) -> bool {
        let is_over = matches!(
            self.state,
            State::Recovered { .. } | State::Withdrawn { .. } | State::Owed(Debt::NewFailure)
        );
        !is_over && self.reading != Some(Reading::Unproven)
    }

    pub fn is_failing(&self) -> bool {
        matches!(self.reading, Some(Reading::Fails | Reading::LeftBehind))
    }

    pub fn is_hidden(&self) -> bool {
        self.reading == Some(Reading::Hidden)
    }

    /// Returns when the row goes if it keeps working.
    pub fn expiry(&self, linger: Duration) -> Option<Clock> {
        match self.state {
            _ if self.is_hidden() => None,
            State::Recovered { since } | State::Withdrawn { since } => Some(since + linger),
            _ => None,
        }
    }

    /// Returns when its state changes without a new reading.
    pub fn timer(&self, linger: Duration) -> Option<Clock> {
        match self.state {
            State::Starting { until } => Some(until),
            state => state.excused_until().or_else(|| self.expiry(linger)),
        }
    }

    /// Returns whether its failure with a `verdict` at that time can be part of a relapse. A row
    /// that has long been owed a page has failed by itself.
    pub fn may_relapse(&self, verdict: Option<Clock>, clock: Clock) -> bool {
        let is_recent = verdict.is_none_or(|verdict| clock <= verdict + RELAPSE_SPREAD);
        self.state.is_released() && (is_recent || !self.state.is_owed())
    }

    /// Applies a reading. `verdict` returns since when a failing row has had its verdict.
    #[expect(clippy::match_same_arms, reason = "the arms are grouped by their reading")]
    pub fn advance(
        &mut self,
        reading: Reading,
        verdict: impl FnOnce() -> Option<Clock>,
        review: Review,
    ) {
        use State::{Excused, Owed, Recovered, Starting, Suspect, Told, Withdrawn};
        let Review { clock, linger, .. } = review;
        // A recovery counts only from when it can be seen.
        let seen = |since| if self.is_hidden() { clock } else { since };
        // No review may have come between its expiry and its failure.
        let has_expired = self.expiry(linger).is_some_and(|expiry| expiry < clock);
        let reading = if has_expired { Reading::Works } else { reading };

        let next = match (reading, self.state) {
            (Reading::Works, Recovered { since } | Withdrawn { since }) => {
                Recovered { since: seen(since) }
            }
            (Reading::Works, Starting { until }) => {
                Recovered { since: seen(until.saturating_sub(linger)) }
            }
            (Reading::Works, _) => Recovered { since: clock },

            (Reading::Withdrawn, Recovered { since }) => Recovered { since: seen(since) },
            (Reading::Withdrawn, Withdrawn { since }) => Withdrawn { since: seen(since) },
            (Reading::Withdrawn, state) if state.has_worked() => Recovered { since: clock },
            (Reading::Withdrawn, _) => Withdrawn { since: clock },

            (Reading::Starting, Told | Withdrawn { .. }) | (Reading::Unproven, Told) => {
                Starting { until: clock + linger }
            }
            (Reading::Starting | Reading::Unproven | Reading::Hidden, state) => state,

            (Reading::Outgrown, Told | Starting { .. } | Owed(Debt::StillDown)) => {
                Owed(Debt::Outgrown)
            }
            (Reading::Outgrown, Excused { .. }) => Owed(Debt::LastingRelapse),
            (Reading::Outgrown, state @ Owed(_)) => state,
            (Reading::Outgrown, _) => Owed(Debt::NewFailure),

            (Reading::LeftBehind, Told) => Owed(Debt::StillDown),
            (Reading::LeftBehind, state) => state,

            (Reading::Fails, Starting { .. } | Withdrawn { .. } | Owed(Debt::Outgrown)) => Told,
            (Reading::Fails, state) if state.is_released() => self.fail_again(verdict(), review),
            (Reading::Fails, state) => state,
        };
        self.state = match next {
            Starting { until }
                if review.is_start_over
                    && reading == Reading::Starting
                    && until <= clock + RELAPSE_SPREAD =>
            {
                Owed(Debt::Outgrown)
            }
            Suspect { until } if until <= clock && review.relapse != Relapse::Echo => {
                Owed(Debt::NewFailure)
            }
            Excused { until } if until <= clock => Owed(Debt::LastingRelapse),
            state => state,
        };
        self.reading = Some(reading);
    }

    /// Returns the state of a row that had worked again, and now fails.
    fn fail_again(&self, verdict: Option<Clock>, review: Review) -> State {
        let Review { clock, linger, relapse, .. } = review;
        match (relapse, self.state) {
            _ if !self.may_relapse(verdict, clock) => State::Owed(Debt::NewFailure),
            (Relapse::Joins, _) => State::Told,
            (Relapse::Confirmed(until), _) if clock < until => State::Excused { until },
            (Relapse::Possible, _) => State::Suspect { until: verdict.unwrap_or(clock) + linger },
            (Relapse::Echo, _) => State::Suspect { until: clock },
            // The others have only missed some pings, and this one may be the last to answer.
            (_, State::Suspect { until }) => {
                State::Suspect { until: until.min(clock + MAX_VERDICT_WAIT) }
            }
            _ => State::Owed(Debt::NewFailure),
        }
    }
}
