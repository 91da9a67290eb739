//! When loss or delay began and ended. The monitor needs minutes to be sure of either, and then
//! looks back. These times are for display and search: no id or deadline depends on them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What is known of the start or the end of a symptom. It is saved on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Timing {
    /// The pings show a change at this time, ms since the Unix epoch.
    Dated(u64),
    /// Only the time at which the monitor noticed the change is known.
    Noticed,
    /// A delay has not ended, but has lasted so long that it counts as usual.
    Usual,
}

impl Timing {
    /// A change is dated only if its time is known this well.
    pub const MAX_ERROR: Duration = Duration::from_secs(50);

    /// Returns its name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Dated(_) => "dated",
            Self::Noticed => "noticed",
            Self::Usual => "usual",
        }
    }
}

/// The start or the end of a symptom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edge {
    /// The start.
    Start,
    /// The end.
    End,
}
