//! Checks each death by silence against this machine's links. Linux can report a lost carrier up to a second late, so a death waits
//! until the links have been read again, usually for a millisecond. Pings and all other verdicts go on meanwhile.
//!
//! The check includes the links below a VLAN, bond or bridge. A verdict waits at most 2 s for it.

use std::{collections::VecDeque, time::Duration};

use heartprobe_rows::in_flight::PingInFlight;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::verdict::{PingState, State};
use probe_common::index::{ServiceIndex, TargetIndex};

use super::Prober;

/// The longest time that a death waits for the check. Reading links blocks while any process holds the lock of the network
/// configuration.
const PATIENCE: Duration = Duration::from_secs(2);

/// What has been silent for long enough to be dead.
#[derive(Clone, Copy, Debug)]
pub(super) enum Silent {
    Target(TargetIndex),
    Service(ServiceIndex),
}

/// The deaths that wait for a check.
#[derive(Debug, Default)]
pub(super) struct PendingDeaths {
    /// When the last check began; `None`: nobody checks links, and no death waits.
    checked: Option<Moment>,
    /// Each with the time at which it was found.
    waiting: VecDeque<(Silent, Moment)>,
    needs_check: bool,
}

impl PendingDeaths {
    /// Returns whether a death that was found at `now` has to wait.
    pub(super) fn defer(&mut self, silent: Silent, now: Moment) -> bool {
        if self.checked.is_some() {
            self.waiting.push_back((silent, now));
            self.needs_check = true;
        }
        self.checked.is_some()
    }

    fn pop_due(&mut self, now: Moment) -> Option<(Silent, Moment)> {
        let checked = self.checked?;
        let is_due = |found| found <= checked || now.since(found) >= nanos(PATIENCE);
        self.waiting.pop_front_if(|&mut (_, found)| is_due(found))
    }
}

impl Prober {
    /// Notes that the last [interfaces](Self::set_interfaces) were read at `at` or later.
    pub fn set_links_checked(&mut self, at: Moment) {
        self.follow_ups.deaths.checked = Some(at);
    }

    /// Returns whether a death was found since the last call, so that the links have to be read again.
    pub fn take_link_check_request(&mut self) -> bool {
        std::mem::take(&mut self.follow_ups.deaths.needs_check)
    }

    /// Decides on the deaths whose check has arrived. All beats until `beats_until` have been read.
    pub(super) fn judge_deaths(&mut self, beats_until: Moment, now: Moment) {
        while let Some((silent, found)) = self.follow_ups.deaths.pop_due(now) {
            match silent {
                Silent::Target(target) => self.judge_death(target, found, now),
                Silent::Service(service) => self.judge_service(service, beats_until, true),
            }
        }
    }

    fn judge_death(&mut self, target: TargetIndex, found: Moment, now: Moment) {
        let observed = self.observed.clone();
        let row = &observed.table.rows()[target];
        let class = &self.fleet.classes[row.class().get()];
        let (dead_after, timeout) = (class.policy.dead_after, class.timeout.as_nanos() as u64);
        let mut ping_state = observed.target_states.get(target);
        // It may have answered since, or have been removed.
        if ping_state.state == State::Dead
            || ping_state.missed < dead_after
            || !self.has_target(target)
        {
            return;
        }
        let last_ping = PingInFlight::new(target, row.sent(), found.saturating_sub(timeout));
        if self.may_have_lost(row, last_ping) {
            self.need_return_link(row);
            ping_state = PingState::in_state(State::Unknown);
        } else if self.follow_ups.witnesses.prove_life(target, dead_after) {
            ping_state.state = State::Critical;
        } else {
            ping_state.state = State::Dead;
        }
        self.conclude(target, ping_state, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn death_waits_for_a_later_check_but_not_for_ever() {
        let (silent, found) = (Silent::Target(TargetIndex(1)), Moment(100));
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
