//! How long a target was available, from the changes of its state. Times are in ms.

use std::ops::{AddAssign, Range};

use super::verdict::State;

/// What became of the time of a target, or of all targets of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    /// It was up, or critical without being dead before or after.
    pub up: u64,
    /// It was dead or a zombie, or critical before or after that.
    pub down: u64,
    /// The monitor could not tell.
    pub unknown: u64,
    /// How often it was down.
    pub outages: u64,
    /// The longest outage.
    pub longest: u64,
}

impl Availability {
    /// Returns which part of the known time it was up, of 1; `None` if nothing is known.
    pub fn share(&self) -> Option<f64> {
        let known = self.up + self.down;
        (known > 0).then(|| self.up as f64 / known as f64)
    }

    /// Returns the mean length of an outage; `None` if there was none.
    pub const fn mean_outage(&self) -> Option<u64> {
        self.down.checked_div(self.outages)
    }
}

impl AddAssign for Availability {
    fn add_assign(&mut self, other: Self) {
        self.up += other.up;
        self.down += other.down;
        self.unknown += other.unknown;
        self.outages += other.outages;
        self.longest = self.longest.max(other.longest);
    }
}

/// Follows one target through a window of time. A time that nobody observed counts nowhere.
#[derive(Clone, Debug)]
pub struct StateTimeline {
    window: Range<u64>,
    counted: Availability,
    /// Its state since `at`; `None`: it was not configured or not observed.
    state: Option<State>,
    at: u64,
    /// For how long it has been critical without an outage before. The next state decides whether that was one.
    critical: u64,
    /// How long the current outage has lasted in the window, if there is one.
    outage: Option<u64>,
}

impl StateTimeline {
    /// Begins without any observation.
    pub fn new(window: Range<u64>) -> Self {
        Self {
            window,
            counted: Availability::default(),
            state: None,
            at: 0,
            critical: 0,
            outage: None,
        }
    }

    /// Notes that the observation ended at a time, and began again at another one. If the target is not well then, the next
    /// change says so.
    pub fn observe_again(&mut self, ended: u64, begun: u64) {
        // Who was removed is new when it comes back.
        let is_removed = self.state.is_none() && self.at > 0;
        if is_removed || ended == begun && self.state.is_some() {
            return;
        }
        self.pass(Some(State::Up), ended);
        self.state = Some(State::Pending);
        self.at = begun;
    }

    /// Takes in a change of its state. One from before the observation tells in which state it began.
    pub fn change(&mut self, [from, to]: [Option<State>; 2], at: u64) {
        self.pass(from, at);
        self.state = to;
    }

    /// Returns what became of the window, if its state is `now` after it.
    pub fn end(mut self, now: State) -> Availability {
        self.pass(Some(now), self.window.end);
        self.counted.up += self.critical;
        self.counted
    }

    /// Counts the time until `until`, when it left a state. The first answer of a new target is not recorded, so the next state
    /// shows it.
    fn pass(&mut self, left: Option<State>, until: u64) {
        let state = match self.state {
            Some(State::Pending) if left != Some(State::Pending) => left.map(|_| State::Up),
            state => state,
        };
        let from = self.at.max(self.window.start);
        let length = until.min(self.window.end).saturating_sub(from);
        self.at = self.at.max(until);
        let counted = &mut self.counted;
        match state {
            None => {}
            Some(State::Up | State::Overloaded) => {
                counted.up += length + std::mem::take(&mut self.critical);
                self.outage = None;
            }
            Some(State::Critical) if self.outage.is_none() => self.critical += length,
            // Who was dead is down until it is up.
            Some(State::Critical | State::Dead | State::Zombie) => {
                let length = length + std::mem::take(&mut self.critical);
                counted.down += length;
                let before = self.outage.unwrap_or(0);
                if before == 0 && length > 0 {
                    counted.outages += 1;
                }
                let outage = before + length;
                counted.longest = counted.longest.max(outage);
                self.outage = Some(outage);
            }
            Some(State::Pending | State::Unknown) => counted.unknown += length,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{
        State::{Critical, Dead, Pending, Unknown, Up, Zombie},
        *,
    };

    /// Returns a target that is observed from the time 100 on.
    fn timeline(window: Range<u64>) -> StateTimeline {
        let mut timeline = StateTimeline::new(window);
        timeline.observe_again(0, 100);
        timeline
    }

    fn change(timeline: &mut StateTimeline, from: State, to: State, at: u64) {
        timeline.change([Some(from), Some(to)], at);
    }

    #[test]
    fn outage_lasts_from_critical_until_up() {
        let mut timeline = timeline(0..1_000);
        for (from, to, at) in [
            (Up, Critical, 200),
            (Critical, Up, 210),
            (Up, Critical, 300),
            (Critical, Dead, 310),
            (Dead, Unknown, 350),
            (Unknown, Dead, 360),
            (Dead, Up, 400),
            (Up, Zombie, 900),
        ] {
            change(&mut timeline, from, to, at);
        }
        let counted = timeline.end(Zombie);
        let expected = Availability {
            up: 100 + 10 + 90 + 500,
            down: 50 + 40 + 100,
            unknown: 10,
            outages: 2,
            longest: 100,
        };
        assert_eq!(counted, expected);
        assert_eq!(counted.mean_outage(), Some(95));
    }

    #[test]
    fn dead_target_is_down_until_it_is_up() {
        let counted = |window| {
            let mut timeline = timeline(window);
            for (from, to, at) in [
                (Up, Critical, 200),
                (Critical, Dead, 210),
                (Dead, Critical, 300),
                (Critical, Up, 350),
                (Up, Critical, 400),
                (Critical, Up, 410),
            ] {
                change(&mut timeline, from, to, at);
            }
            let counted = timeline.end(Up);
            (counted.up, counted.down, counted.outages)
        };
        assert_eq!(counted(0..1_000), (750, 150, 1));
        // Parts of the outage in which it was only critical.
        assert_eq!(counted(0..205), (100, 5, 1));
        assert_eq!(counted(320..1_000), (650, 30, 1));
    }

    #[test]
    fn quiet_target_is_up_or_pending() {
        assert_eq!(timeline(0..1_000).end(Up).up, 900);
        assert_eq!(timeline(0..1_000).end(Pending).unknown, 900);
        let nothing = StateTimeline::new(0..1_000).end(Up);
        assert_eq!((nothing, nothing.share()), (Availability::default(), None));
    }

    #[test]
    fn outage_survives_a_restart_of_the_monitor() {
        let mut timeline = timeline(0..1_000);
        change(&mut timeline, Up, Dead, 200);
        timeline.observe_again(300, 400);
        // As the monitor knew it from its last run.
        change(&mut timeline, Pending, Dead, 200);
        change(&mut timeline, Dead, Up, 500);
        let counted = timeline.clone().end(Up);
        assert_eq!((counted.up, counted.down, counted.outages), (600, 200, 1));
        // Nobody knows when this one began.
        timeline.observe_again(600, 700);
        change(&mut timeline, Pending, Dead, 710);
        let counted = timeline.end(Dead);
        assert_eq!((counted.unknown, counted.outages), (10, 2));
    }

    #[test]
    fn time_before_configuration_does_not_count() {
        let mut timeline = StateTimeline::new(0..1_000);
        timeline.change([None, Some(Pending)], 400);
        timeline.change([Some(Pending), Some(Dead)], 420);
        timeline.change([Some(Dead), None], 500);
        timeline.observe_again(520, 530);
        timeline.observe_again(560, 570);
        timeline.change([None, Some(Pending)], 600);
        let counted = timeline.end(Up);
        assert_eq!((counted.up, counted.down, counted.unknown), (400, 80, 20));
    }

    proptest! {
        #[test]
        fn each_moment_counts_once(
            window in (0_u64..2_000, 0_u64..2_000),
            mut changes in prop::collection::vec((0_usize..7, 100_u64..2_000), 0..20),
        ) {
            changes.sort_by_key(|&(_, at)| at);
            let window = window.0.min(window.1)..window.0.max(window.1);
            let mut timeline = timeline(window.clone());
            let mut state = Up;
            for (to, at) in changes {
                change(&mut timeline, state, State::ALL[to], at);
                state = State::ALL[to];
            }
            let counted = timeline.end(state);
            let observed = window.end.saturating_sub(window.start.max(100));
            prop_assert_eq!(counted.up + counted.down + counted.unknown, observed);
            prop_assert!(counted.longest <= counted.down);
            prop_assert_eq!(counted.outages == 0, counted.down == 0);
        }
    }
}
