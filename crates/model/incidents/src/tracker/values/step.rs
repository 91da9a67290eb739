//! The input, the times and the result of one step.

use std::{sync::Arc, time::Duration};

use heartprobe_time::Moment;

use crate::{FleetView, Headline, Incident, IncidentSettings};

/// A reading of the tracker's monotonic clock, which continues across restarts.
pub type Clock = Duration;

/// The clock starts here, so that it can express times before the start.
pub const START: Clock = Duration::from_hours(48);

/// What a monitor may do at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It cannot judge, so it opens and ends no incident of hosts.
    Unable,
    /// It belongs to no cluster.
    Alone,
    /// It names new incidents for its cluster.
    Leader,
    /// It adopts the incidents of others, and opens one only if they do not.
    Follower,
}

/// The input of one step.
pub struct Step<'a> {
    /// The hosts.
    pub view: &'a dyn FleetView,
    /// The configuration.
    pub settings: &'a IncidentSettings,
    /// The time for timers.
    pub now: Moment,
    /// The time for people, ms since the Unix epoch.
    pub time: u64,
    /// What this monitor may do.
    pub role: Role,
    /// The incidents that other monitors have announced.
    pub peers: &'a [Headline],
}

impl Step<'_> {
    /// Returns the age of a time in ms since the Unix epoch, at most a day. A time in the future
    /// has none.
    pub(crate) fn age_of(&self, time: u64) -> Duration {
        Duration::from_millis(self.time.saturating_sub(time)).min(START / 2)
    }
}

/// The result of one step.
#[derive(Debug, Default)]
pub struct Changes {
    /// The incidents that opened.
    pub opened: Vec<Arc<Incident>>,
    /// The incidents that ended.
    pub ended: Vec<Arc<Incident>>,
}

#[derive(Clone, Copy, Debug)]
pub struct Times {
    pub clock: Clock,
    /// The time for deadlines. That of a follower lags, so that the leader decides first.
    pub now: Clock,
    /// Since when the monitor has watched the hosts without a gap that could hide a verdict.
    pub watching: Clock,
}
