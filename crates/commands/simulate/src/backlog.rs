//! Measures how far the machine has fallen behind, from the pings that reach the fleet. Pure: no clock, no I/O. All times are in ns.

use std::collections::VecDeque;

/// What a slow machine has done to the latest verdicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slowness {
    /// How much longer than configured their pings took to leave.
    pub delay: u64,
    /// Whether the simulator has sent pongs of late hosts after their timeout.
    pub has_missed_timeouts: bool,
}

/// The work done until a moment.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The moment.
    pub at: u64,
    /// The time for which the schedule has as many pings as were sent.
    pub scheduled: u64,
    /// Pongs that the simulator could not send in time.
    pub too_late: u64,
}

/// The progress during the pings on which verdicts rest.
#[derive(Debug)]
pub struct Backlog {
    /// A verdict rests on this much of the schedule.
    horizon: u64,
    /// The oldest first.
    history: VecDeque<Progress>,
}

impl Backlog {
    /// Creates it for verdicts that rest on `horizon` of the schedule.
    pub const fn new(horizon: u64) -> Self {
        Self { horizon, history: VecDeque::new() }
    }

    /// Notes the progress after a scrape, and returns what affects the verdicts in that scrape.
    pub fn note(&mut self, now: Progress) -> Slowness {
        // The verdicts may be as old as the previous scrape.
        let previous = self.history.back().map_or(0, |last| last.scheduled);
        let is_old = |progress: &Progress| progress.scheduled + self.horizon <= previous;
        while self.history.get(1).is_some_and(is_old) {
            self.history.pop_front();
        }
        self.history.push_back(now);
        let first = self.history[0];
        let scheduled = now.scheduled.saturating_sub(first.scheduled);
        Slowness {
            delay: (now.at - first.at).saturating_sub(scheduled),
            has_missed_timeouts: now.too_late > first.too_late,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_counts_until_enough_new_pings_have_left() {
        let mut backlog = Backlog::new(3);
        let scheduled = [0, 1, 2, 2, 2, 3, 4, 5, 6, 7];
        let found = (0..).zip(scheduled).map(|(at, scheduled)| {
            let slowness = backlog.note(Progress { at, scheduled, too_late: u64::from(at >= 2) });
            (slowness.delay, slowness.has_missed_timeouts)
        });
        let (delays, timeouts): (Vec<_>, Vec<_>) = found.unzip();
        assert_eq!(delays, [0, 0, 0, 1, 2, 2, 2, 2, 0, 0]);
        assert_eq!(timeouts[1..3], [false, true]);
        assert_eq!(timeouts[7..9], [true, false]);
    }
}
