//! Checks verdicts against what really happened to a host, for `heartprobe simulate` and the soak.
//!
//! The auditor knows only the documented deadlines (docs/reference/verdicts.md), not the prober's
//! rules. A verdict may be late by as long as the monitor was disturbed, but a host that answers
//! must never be dead.
//!
//! The prober's simulation has a separate oracle, because only in virtual time is the fate of each
//! message known.

use std::{fmt, ops::RangeInclusive, time::Duration};

use crate::verdict::State;

/// A period of time, measured from an arbitrary origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// When it began.
    pub from: Duration,
    /// When it ended; [`Duration::MAX`] if it has not.
    pub until: Duration,
}

impl Span {
    /// Returns whether the two periods overlap or touch.
    pub fn meets(self, other: Self) -> bool {
        self.from <= other.until && other.from <= self.until
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "from {:.1} s ", self.from.as_secs_f64())?;
        match self.until {
            Duration::MAX => write!(f, "on"),
            until => write!(f, "to {:.1} s", until.as_secs_f64()),
        }
    }
}

/// When verdicts are due, including the slack of a busy machine.
#[derive(Clone, Debug)]
pub struct Deadlines {
    /// Time between two pings of a host.
    pub interval: Duration,
    /// Time after which a ping is missed.
    pub timeout: Duration,
    /// The earliest and the latest time after the start of a silence at which the host becomes `critical`.
    pub critical: RangeInclusive<Duration>,
    /// The earliest and the latest time after the start of a silence at which the host becomes `dead`.
    pub dead: RangeInclusive<Duration>,
    /// From the end of a silence until the host must be `up`.
    pub recovery: Duration,
}

/// What is wrong with a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// Dead, but the host answered.
    FalseDead,
    /// The host had been silent for long enough for a worse state.
    MissedDead,
    /// Any other state that nothing explains.
    Unexplained,
}

/// Judges the verdicts on one target.
#[derive(Clone, Debug)]
pub struct Auditor {
    deadlines: Deadlines,
    disturbances: Vec<Span>,
    resets: Vec<Span>,
}

impl Auditor {
    /// Creates an auditor. The monitor's `disturbances` may overlap and come in any order. During `resets` the target may not have
    /// been configured, so its deadlines restart.
    pub fn new(deadlines: Deadlines, mut disturbances: Vec<Span>, resets: Vec<Span>) -> Self {
        disturbances.extend(&resets);
        disturbances.sort_by_key(|disturbance| disturbance.from);
        Self { deadlines, disturbances, resets }
    }

    /// Returns whether the monitor was disturbed at some moment of `time`.
    pub fn is_disturbed(&self, time: Span) -> bool {
        self.disturbances.iter().any(|other| other.meets(time))
    }

    /// Returns the first moment after `from` at which the monitor has been undisturbed for `time`.
    fn due(&self, from: Duration, time: Duration) -> Duration {
        let mut begin = from;
        for disturbance in &self.disturbances {
            if disturbance.from > begin.saturating_add(time) {
                break;
            }
            begin = begin.max(disturbance.until);
        }
        begin.saturating_add(time)
    }

    /// Returns what is wrong with a host being in `state` at some moment of `at`, given its `silences`.
    pub fn mistake(&self, state: State, at: Span, silences: &[Span]) -> Option<Mistake> {
        let Deadlines { interval, timeout, critical, dead, recovery } = &self.deadlines;
        let explains = |silence: &Span, onset: &RangeInclusive<Duration>| {
            // The last missed ping must have been sent during the silence.
            silence.from + *onset.start() <= at.until.min(self.due(silence.until, *timeout))
                && at.from <= self.due(silence.until, *recovery)
        };
        let is_explained = match state {
            State::Up => true,
            State::Critical => silences.iter().any(|silence| explains(silence, critical)),
            State::Dead => silences.iter().any(|silence| explains(silence, dead)),
            // The first answer after a disturbance can take two intervals, if a ping was under way.
            State::Pending | State::Unknown => self.disturbances.iter().any(|disturbance| {
                let settled = self.due(disturbance.until, *recovery + *interval);
                disturbance.from <= at.until && at.from <= settled
            }),
            State::Overloaded | State::Zombie => false,
        };
        let resets = self.resets.iter().filter(|reset| reset.from <= at.until);
        let configured = resets.map(|reset| reset.until).max().unwrap_or_default();
        let next = if state == State::Up { critical } else { dead };
        let is_missed = silences.iter().any(|silence| {
            let begin = silence.from.max(configured);
            self.due(begin, *next.end()) < at.from && at.until < silence.until
        });
        match state {
            State::Dead if !is_explained => Some(Mistake::FalseDead),
            State::Dead => None,
            _ if is_missed => Some(Mistake::MissedDead),
            _ if !is_explained => Some(Mistake::Unexplained),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEADLINES: Deadlines = Deadlines {
        interval: Duration::from_secs(1),
        timeout: Duration::from_millis(500),
        critical: Duration::from_millis(500)..=Duration::from_secs(4),
        dead: Duration::from_millis(1_500)..=Duration::from_secs(4),
        recovery: Duration::from_secs(2),
    };

    fn span(from: u64, until: u64) -> Span {
        Span { from: Duration::from_secs(from), until: Duration::from_secs(until) }
    }

    /// The state at this second, of a host that was silent from 10 to 20, with these disturbances.
    fn mistake(state: State, at: u64, disturbances: &[Span]) -> Option<Mistake> {
        let auditor = Auditor::new(DEADLINES, disturbances.to_vec(), vec![]);
        auditor.mistake(state, span(at, at), &[span(10, 20)])
    }

    #[test]
    fn verdicts_follow_the_truth_within_the_documented_times() {
        for (state, at, expected) in [
            (State::Up, 9, None),
            (State::Up, 14, None),
            (State::Up, 15, Some(Mistake::MissedDead)),
            (State::Critical, 9, Some(Mistake::Unexplained)),
            (State::Critical, 12, None),
            (State::Critical, 15, Some(Mistake::MissedDead)),
            (State::Dead, 11, Some(Mistake::FalseDead)),
            (State::Dead, 13, None),
            (State::Dead, 22, None),
            (State::Dead, 23, Some(Mistake::FalseDead)),
            (State::Up, 21, None),
            (State::Unknown, 14, Some(Mistake::Unexplained)),
            (State::Zombie, 13, Some(Mistake::Unexplained)),
        ] {
            assert_eq!(mistake(state, at, &[]), expected, "{state:?} at {at}");
        }
    }

    #[test]
    fn disturbance_excuses_delays_but_no_false_death() {
        let disturbed = [span(12, 14), span(13, 16)];
        assert_eq!(mistake(State::Up, 19, &disturbed), None);
        assert_eq!(mistake(State::Unknown, 18, &disturbed), None);
        assert_eq!(mistake(State::Unknown, 11, &disturbed), Some(Mistake::Unexplained));
        assert_eq!(mistake(State::Dead, 24, &[span(21, 23)]), None);
        let dead = mistake(State::Dead, 9, &[span(1, 9)]);
        assert_eq!(dead, Some(Mistake::FalseDead));
        // Long after the disturbance it excuses nothing.
        assert_eq!(mistake(State::Up, 17, &[span(1, 9)]), Some(Mistake::MissedDead));
    }

    #[test]
    fn short_silence_explains_no_death() {
        let auditor = Auditor::new(DEADLINES, vec![], vec![]);
        let mistake = |silence| auditor.mistake(State::Dead, span(12, 12), &[silence]);
        assert_eq!(mistake(span(10, 10)), Some(Mistake::FalseDead));
        assert_eq!(mistake(span(10, 11)), None);
    }
}
