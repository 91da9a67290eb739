//! What was really done, and when: the judge compares the verdicts with it.

use std::{
    ops::Range,
    sync::Mutex,
    time::{Duration, Instant},
};

use heartprobe_tests::worker::locked;
use heartprobe_verdicts::audit::Span;

/// Whom a disturbance affects that affects all targets.
pub const EVERYBODY: Range<usize> = 0..usize::MAX;

/// The record, with the clock that all its times are of.
#[derive(Debug)]
pub struct Truth {
    start: Instant,
    /// By target.
    silences: Mutex<Vec<Vec<Span>>>,
    /// Each with the targets that it affected.
    disturbances: Mutex<Vec<(Range<usize>, Span)>>,
    late: Mutex<Vec<Span>>,
}

impl Truth {
    /// Returns that of so many targets, which all answer.
    pub fn new(targets: usize) -> Self {
        Self {
            start: Instant::now(),
            silences: Mutex::new(vec![Vec::new(); targets]),
            disturbances: Mutex::default(),
            late: Mutex::default(),
        }
    }

    /// Returns the time since the start.
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Notes that a target falls silent now.
    pub fn silent(&self, target: usize) {
        let from = self.now();
        locked(&self.silences)[target].push(Span { from, until: Duration::MAX });
    }

    /// Notes that a target answers again from now on.
    pub fn answers(&self, target: usize) {
        let now = self.now();
        if let Some(last) = locked(&self.silences)[target].last_mut() {
            last.until = last.until.min(now);
        }
    }

    /// Does something for which the monitor may judge these targets later. `after` is how long that has effects.
    pub fn disturb(&self, targets: Range<usize>, after: Duration, work: impl FnOnce()) {
        let from = self.now();
        work();
        self.disturbed_since(from, targets, after);
    }

    /// Notes that something disturbed the monitor until now.
    pub fn disturbed_since(&self, from: Duration, targets: Range<usize>, after: Duration) {
        let until = self.now() + after;
        locked(&self.disturbances).push((targets, Span { from, until }));
    }

    /// Notes that hosts answered later than they should have, by so much: this machine had no time for them.
    pub fn answered_late(&self, by: Duration) {
        let until = self.now();
        let from = until.saturating_sub(by);
        let mut late = locked(&self.late);
        match late.last_mut() {
            Some(last) if last.until >= from => last.until = until,
            _ => late.push(Span { from, until }),
        }
    }

    /// Returns when each target was silent.
    pub fn silences(&self) -> Vec<Vec<Span>> {
        locked(&self.silences).clone()
    }

    /// Returns when the monitor was disturbed, each time with the targets that it affected.
    pub fn disturbances(&self) -> Vec<(Range<usize>, Span)> {
        locked(&self.disturbances).clone()
    }

    /// Returns when hosts answered late.
    pub fn late(&self) -> Vec<Span> {
        locked(&self.late).clone()
    }
}
