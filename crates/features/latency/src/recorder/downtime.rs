//! Counts downtime as reports do: an outage includes the `critical` time before and after it.
//!
//! Reports read the event files, which would be too slow for every graph, and may not reach back a
//! year. Here the events in memory give the exact times between two samples. In a storm, of which
//! only the last events are kept, a host's verdict still gives the time of its latest change.
//! Times are in ms of the monotonic clock.

use std::{collections::BTreeMap, ops::Range};

use heartprobe_fleet::Fleet;
use heartprobe_live::{events::Subject, snapshot::Live, verdicts::Verdict};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use crate::HostState;

/// A verdict and its start. A host that is cut off counts as dead.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    at: u64,
    state: State,
}

impl Change {
    /// Returns whether the host is dead or cut off.
    pub fn is_unreachable(self) -> bool {
        self.state == State::Dead
    }
}

impl From<Verdict> for Change {
    fn from(verdict: Verdict) -> Self {
        let is_cut_off = verdict.state() == State::Unknown
            && matches!(verdict.bare_cause(), Cause::Behind(_) | Cause::MassFailure(_));
        Self {
            at: verdict.since().0 / 1_000_000,
            state: if is_cut_off { State::Dead } else { verdict.state() },
        }
    }
}

/// Returns the known changes of each host from `start` on, the oldest first.
pub(super) fn changes_since(
    live: &Live,
    fleet: &Fleet,
    start: u64,
) -> BTreeMap<TargetIndex, Vec<Change>> {
    let mut changes = BTreeMap::<_, Vec<_>>::new();
    for event in live.events.recent() {
        if let (Subject::Target(id), Some(state)) = (&event.subject, event.to)
            && let change = Change::from(Verdict::new(state, &event.cause, event.at))
            && change.at >= start
            && let Some(host) = fleet.find(id)
        {
            changes.entry(host).or_default().push(change);
        }
    }
    changes
}

/// Resets the clocks of removed hosts, or the next host with that number would inherit an outage.
pub(super) fn forget_removed(clocks: &mut [OutageClock], old: &Fleet, new: &Fleet) {
    for (host, clock) in (0..).map(TargetIndex).zip(clocks) {
        let key = |fleet: &Fleet| fleet.target(host).map(|target| fleet.key_of(target));
        if *clock != OutageClock::UP && key(old) != key(new) {
            *clock = OutageClock::UP;
        }
    }
}

/// For how long a host has been `critical`, or that it is in an outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct OutageClock(u16);

impl OutageClock {
    const UP: Self = Self(0);
    const DOWN: Self = Self(u16::MAX);

    /// The host has been neither up nor down yet, so its `critical` time is not uptime.
    pub const NEW: Self = Self(u16::MAX - 1);

    /// Written steps do not change, so a longer time would be drawn far from where it belongs.
    const MAX_CRITICAL: u64 = 60_000;

    /// Follows a host through a period. Returns its state, and how much longer it was down than that
    /// state implies, in periods.
    pub fn sample(
        &mut self,
        period: &Range<u64>,
        changes: &[Change],
        latest: Change,
    ) -> (HostState, f64) {
        if changes.is_empty() && latest.at <= period.start {
            // Nearly all hosts are as they were at the last sample.
            match (*self, latest.state) {
                (Self::UP, State::Up) => return (HostState::Up, 0.0),
                (Self::DOWN, State::Dead) => return (HostState::Down, 0.0),
                _ => {}
            }
        }
        if *self == Self::NEW {
            let was_up = changes.iter().chain([&latest]).any(|change| change.state.is_up());
            *self = match latest.state {
                _ if was_up => Self::UP,
                State::Dead | State::Zombie => Self::DOWN,
                _ => return (HostState::Unknown, 0.0),
            };
        }
        let mut state = match *self {
            Self::UP => State::Up,
            Self::DOWN => State::Dead,
            _ => State::Critical,
        };
        let mut since = period.start;
        let mut down = 0;
        for change in changes.iter().chain([&latest]).filter(|change| change.at < period.end) {
            let at = change.at.max(since);
            down += self.pass(state, at - since);
            state = change.state;
            since = at;
        }
        down += self.pass(state, period.end - since);
        let periods = down as f64 / (period.end - period.start) as f64;
        match state {
            State::Pending | State::Unknown => (HostState::Unknown, 0.0),
            _ if *self == Self::DOWN => (HostState::Down, periods - 1.0),
            _ => (HostState::Up, periods),
        }
    }

    /// Lets time pass in a state, and returns the downtime that this adds.
    fn pass(&mut self, state: State, time: u64) -> u64 {
        let critical = u64::from(self.0) + time;
        let (clock, down) = match state {
            State::Up | State::Overloaded | State::Pending => (Self::UP, 0),
            State::Unknown => (*self, 0),
            _ if *self == Self::DOWN => (Self::DOWN, time),
            State::Critical => (Self(critical.min(Self::MAX_CRITICAL) as u16), 0),
            State::Dead | State::Zombie => (Self::DOWN, critical),
        };
        *self = clock;
        down
    }
}

#[cfg(test)]
mod tests {
    use State::{Critical, Dead, Up};
    use heartprobe_fleet::{Name, Target};
    use heartprobe_verdicts::availability::{StateChange, StateTimeline};

    use super::*;
    use crate::Samples;

    const END: u64 = 600_000;

    fn downtime_in_report(changes: &[Change]) -> u64 {
        let mut timeline = StateTimeline::default();
        for [before, change] in changes.array_windows() {
            let at = change.at;
            let from = Some(before.state);
            let to = Some(change.state);
            timeline.change(StateChange { at, from, to, cause: 0 }, &[]);
        }
        timeline.end(Up, END, &[]);
        timeline.outages().map(|(time, _)| time.end - time.start).sum()
    }

    fn downtime_in_history(changes: &[Change], period: u64, has_events: bool) -> u64 {
        let mut clock = OutageClock::UP;
        let mut samples = Samples::default();
        let mut down = 0.0;
        for start in (0..END).step_by(period as usize) {
            let end = start + period;
            let [first, next] =
                [start, end].map(|time| changes.partition_point(|change| change.at < time));
            let events = if has_events { &changes[first..next] } else { &[] };
            let (state, correction) = clock.sample(&(start..end), events, changes[next - 1]);
            samples.add(state, None, [0; 2]);
            samples.correct_downtime(correction);
            if end.is_multiple_of(60_000) {
                down += 60_000.0 * samples.take(1.0).unwrap().down;
            }
        }
        down.round() as u64
    }

    #[test]
    fn host_that_never_answered_has_no_uptime() {
        let mut clock = OutageClock::NEW;
        let mut samples = Samples::default();
        for (start, state) in [(0, State::Pending), (5_000, Critical), (10_000, Dead)] {
            let latest = Change { at: start + 2_000, state };
            let (state, correction) = clock.sample(&(start..start + 5_000), &[latest], latest);
            samples.add(state, None, [0; 2]);
            samples.correct_downtime(correction);
        }
        assert!(samples.take(1.0).unwrap().down >= 1.0);
    }

    #[test]
    fn new_host_inherits_no_outage() {
        let fleet = |names: &[&str]| {
            let targets = names.iter().map(|&name| Target {
                name: Name::Given(name.to_owned().into()),
                ..Target::default()
            });
            Fleet::of_group("web", targets.map(Some).collect())
        };
        let mut clocks = [OutageClock::DOWN; 3];
        forget_removed(&mut clocks, &fleet(&["a", "b", "c"]), &fleet(&["a", "d"]));
        assert_eq!(clocks, [OutageClock::DOWN, OutageClock::UP, OutageClock::UP]);
    }

    #[test]
    fn history_and_report_count_the_same_downtime() {
        let stories: [(&[(u64, State)], u64); 5] = [
            (&[(0, Critical), (10, Dead), (20, Up)], 20),
            (&[(0, Critical), (9, Up)], 0),
            (&[(0, Critical), (2, Dead), (3, Up)], 3),
            (&[(0, Critical), (10, Dead), (183, Up)], 183),
            (&[(0, Critical), (10, Dead), (17, Critical), (31, Up)], 31),
        ];
        for (story, seconds) in stories {
            for start in (700..61_000).step_by(1_300) {
                let mut changes = vec![Change { at: 0, state: Up }];
                changes.extend(
                    story
                        .iter()
                        .map(|&(second, state)| Change { at: start + 1_000 * second, state }),
                );
                let found = [
                    downtime_in_report(&changes),
                    downtime_in_history(&changes, 5_000, true),
                    downtime_in_history(&changes, 20_000, true),
                    // Without events, only states that last for a period are seen.
                    downtime_in_history(&changes, 5_000, seconds == 3),
                ];
                assert_eq!(found, [1_000 * seconds; 4], "{changes:?}");
            }
        }
    }
}
