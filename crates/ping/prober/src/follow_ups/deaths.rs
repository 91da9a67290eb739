//! Checks each death by silence against this machine's links. Linux can report a lost carrier up to a second late, so a death waits
//! until the links have been read again, usually for a millisecond. Pings and all other verdicts go on meanwhile.
//!
//! The check includes the links below a VLAN, bond or bridge. A verdict waits at most 2 s for it.

use std::{collections::VecDeque, time::Duration};

use heartprobe_time::{Moment, nanos};
use probe_common::index::{ServiceIndex, TargetIndex};

/// The longest time that a death waits for the check. Reading links blocks while any process holds the lock of the network
/// configuration.
const PATIENCE: Duration = Duration::from_secs(2);

/// What has been silent for long enough to be dead.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Silent {
    Target(TargetIndex),
    Service(ServiceIndex),
}

/// The deaths that wait for a check.
#[derive(Debug, Default)]
pub(crate) struct PendingDeaths {
    /// When the last check began; `None`: nobody checks links, and no death waits.
    pub(crate) checked: Option<Moment>,
    /// Each with the time at which it was found.
    waiting: VecDeque<(Silent, Moment)>,
    pub(crate) needs_check: bool,
}

impl PendingDeaths {
    /// Returns whether a death that was found at `now` has to wait.
    pub(crate) fn defer(&mut self, silent: Silent, now: Moment) -> bool {
        if self.checked.is_some() {
            self.waiting.push_back((silent, now));
            self.needs_check = true;
        }
        self.checked.is_some()
    }

    pub(crate) fn pop_due(&mut self, now: Moment) -> Option<(Silent, Moment)> {
        let checked = self.checked?;
        let is_due = |found| found <= checked || now.since(found) >= nanos(PATIENCE);
        self.waiting.pop_front_if(|&mut (_, found)| is_due(found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn death_waits_for_a_later_check_but_not_for_ever() {
        let silent = Silent::Target(TargetIndex(1));
        let found = Moment(100);
        let mut deaths = PendingDeaths::default();
        assert!(!deaths.defer(silent, found), "nobody checks");
        deaths.checked = Some(Moment(99));
        assert!(deaths.defer(silent, found) && deaths.needs_check);
        assert!(deaths.pop_due(found + 1).is_none());
        deaths.checked = Some(found);
        assert!(deaths.pop_due(found + 1).is_some());

        assert!(deaths.defer(silent, found + 1));
        assert!(deaths.pop_due(found + PATIENCE).is_none());
        assert!(deaths.pop_due(found + 1 + PATIENCE).is_some());
    }
}
