//! The two parts of a scrape. Prometheus shows none of a scrape's samples to its rules until it has
//! stored all of them, so a large fleet scrapes each part in a job of its own.

/// Which series a scrape has. Each family belongs to exactly one of the two parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScrapePart {
    /// Both parts.
    All,
    /// Incidents, groups and the monitor itself: all that pages depend on.
    Alerts,
    /// The series that grow with the fleet: targets, services, jobs and zones.
    Details,
}

impl ScrapePart {
    /// Returns whether a scrape of this part has the series of `other`.
    pub fn includes(self, other: Self) -> bool {
        self == Self::All || self == other
    }
}
