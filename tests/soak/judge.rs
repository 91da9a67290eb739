//! What the soak expects of the monitor, and how fast that finds deaths. Pure: no clock, no I/O.

use std::time::Duration;

use heartprobe_tests::daemon::State;
use heartprobe_verdicts::{
    audit::{Auditor, Deadlines, Mistake, Span},
    verdict,
};

/// The monitor's settings, and how much later than documented a verdict may be.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Time between two pings of a host.
    pub interval: Duration,
    /// Time after which a ping is missed.
    pub timeout: Duration,
    /// What a busy machine may add.
    pub grace: Duration,
}

/// A state that a target was seen in.
#[derive(Clone, Copy, Debug)]
pub struct Sighting {
    /// The state; `None`: it was not configured.
    pub state: Option<State>,
    /// The first question that was answered so: when it was asked and answered.
    pub first: Span,
    /// The last one.
    pub last: Span,
}

/// How long it took to find a death.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Detection {
    /// From the last answer to the verdict.
    pub delay: Duration,
    /// Whether the monitor was disturbed meanwhile.
    pub disturbed: bool,
}

/// Judges the verdicts on one target.
#[derive(Clone, Debug)]
pub struct Judge {
    rules: Rules,
    auditor: Auditor,
}

/// Missed pings in a row that make a host critical or dead: the defaults.
const CRITICAL_AFTER: u32 = 2;
const DEAD_AFTER: u32 = 3;

impl Rules {
    /// Returns the time in which a silent host is dead.
    pub fn detects(self) -> Duration {
        self.interval * DEAD_AFTER + self.timeout + self.grace
    }

    /// Returns the time in which a host is up that answers again.
    pub fn recovers(self) -> Duration {
        self.interval + self.timeout + self.grace
    }

    /// Returns the shortest silence in which so many pings can be missed. The first one may have been sent too late, by almost an
    /// interval.
    fn shortest(self, missed: u32) -> Duration {
        self.interval * (missed - 2) + self.timeout
    }
}

impl Judge {
    /// Creates the judge of a target. `disturbances` are all that affected it: they may overlap, and come in any order. In `resets` it
    /// may have been removed and configured again, too fast for anybody to see.
    pub fn new(
        rules: Rules,
        disturbances: Vec<Span>,
        mut resets: Vec<Span>,
        sightings: &[Sighting],
    ) -> Self {
        let removed = sightings.iter().filter(|seen| seen.state.is_none());
        resets.extend(removed.map(|seen| Span { from: seen.first.from, until: seen.last.until }));
        let deadlines = Deadlines {
            interval: rules.interval,
            timeout: rules.timeout,
            critical: rules.shortest(CRITICAL_AFTER)..=rules.detects(),
            dead: rules.shortest(DEAD_AFTER)..=rules.detects(),
            recovery: rules.recovers(),
        };
        Self { rules, auditor: Auditor::new(deadlines, disturbances, resets) }
    }

    /// Returns what is wrong with this state of a host at some moment of `at`, if it was silent at these times.
    pub fn mistake(&self, state: State, at: Span, silences: &[Span]) -> Option<Mistake> {
        self.auditor.mistake(verdict::State::ALL[state as usize], at, silences)
    }

    /// Returns how long it took to find the death with which this silence began; `None` if it was too short.
    pub fn detection(&self, silence: Span, sightings: &[Sighting]) -> Option<Detection> {
        let earliest = silence.from + self.rules.shortest(DEAD_AFTER);
        let dead = sightings.iter().find(|seen| {
            seen.state == Some(State::Dead)
                && seen.first.until >= earliest
                && seen.first.from < silence.until
        })?;
        let found = Span { from: silence.from, until: dead.first.until };
        Some(Detection {
            delay: found.until.saturating_sub(found.from),
            disturbed: self.auditor.is_disturbed(found),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: Rules = Rules {
        interval: Duration::from_secs(1),
        timeout: Duration::from_millis(500),
        grace: Duration::from_millis(500),
    };

    fn span(from: u64, until: u64) -> Span {
        Span { from: Duration::from_secs(from), until: Duration::from_secs(until) }
    }

    #[test]
    fn delay_is_counted_from_the_last_answer() {
        let seen =
            |state, at| Sighting { state: Some(state), first: span(at, at), last: span(at, at) };
        let sightings = [seen(State::Up, 0), seen(State::Dead, 13)];
        let judge = |disturbances| Judge::new(RULES, disturbances, vec![], &[]);
        let detection = |disturbed| Detection { delay: Duration::from_secs(3), disturbed };
        let found = judge(vec![]).detection(span(10, 20), &sightings);
        assert_eq!(found, Some(detection(false)));
        let found = judge(vec![span(11, 12)]).detection(span(10, 20), &sightings);
        assert_eq!(found, Some(detection(true)));
        assert_eq!(judge(vec![]).detection(span(14, 20), &sightings), None);
    }

    #[test]
    fn new_target_has_time_to_be_judged() {
        let sightings = [Sighting { state: None, first: span(5, 5), last: span(15, 15) }];
        let judge = Judge::new(RULES, vec![], vec![], &sightings);
        let silences = [span(0, 30)];
        assert_eq!(judge.mistake(State::Pending, span(16, 16), &silences), None);
        assert_eq!(
            judge.mistake(State::Pending, span(20, 20), &silences),
            Some(Mistake::MissedDead)
        );
    }
}
