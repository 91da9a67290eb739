//! What the publisher takes over from the last run, until this one has seen enough.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use heartprobe_live::events::{Event, Subject, restates};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use crate::restored::RestoredVerdicts;

/// The grace period after a start or a new target. During it, restored mass failures stay, and so do restored verdicts while too
/// few other monitors have voted.
pub(super) const GRACE: Duration = Duration::from_secs(5);

/// For how long after a start shards move between monitors, which judge their new hosts afresh.
const RESHARDING: Duration = Duration::from_mins(2);

#[derive(Default)]
pub(super) struct LastRun {
    /// The verdicts that have not been judged again.
    pub verdicts: RestoredVerdicts,
    /// The restored zombies that a lone monitor cannot probe, each with the reason.
    pub unreachable_zombies: BTreeMap<TargetIndex, Cause>,
    /// The targets and services that were not up at the end of the history, and have not been judged since.
    pub unwell: HashMap<Subject, State>,
    /// The same for the verdicts on the whole fleet of a sharded cluster, which are not restored.
    unwell_in_whole_fleet: HashMap<Subject, State>,
    /// When this run began.
    started: Moment,
    /// See [`PublisherMessage::Continued`](super::PublisherMessage::Continued).
    pub continued: Vec<bool>,
    /// The end of the grace period.
    pub until: Moment,
}

impl LastRun {
    pub fn set_unwell(&mut self, unwell: HashMap<Subject, State>) {
        self.unwell_in_whole_fleet.clone_from(&unwell);
        self.unwell = unwell;
        self.started = clock::monotonic();
    }

    /// Lets an event about the whole fleet continue the history: an outage that goes on is not new,
    /// and a first answer ends one.
    pub fn continue_history(&mut self, event: &mut Event) {
        let Some(&last) = self.unwell_in_whole_fleet.get(&event.subject) else {
            return;
        };
        let is_early = event.at < self.started + RESHARDING.as_nanos() as u64;
        event.is_restated = is_early && event.to.is_some_and(|new| restates(last, new));
        if (event.from, event.to) == (Some(State::Pending), Some(State::Up)) {
            event.from = Some(last);
        }
        if !event.is_restated {
            self.unwell_in_whole_fleet.remove(&event.subject);
        }
    }

    /// Begins the grace period again.
    pub fn begin_grace(&mut self, now: Moment) {
        self.until = now + GRACE.as_nanos() as u64;
    }

    /// Keeps the verdict of a row for the grace period.
    pub fn keep(&mut self, row: u32, now: Moment) {
        self.verdicts.insert(row);
        self.begin_grace(now);
    }

    /// Returns the state before a change. For a target that was down when the last run ended, that is its state in the history: its
    /// first answer ends the outage.
    pub fn state_before(
        &mut self,
        subject: impl FnOnce() -> Option<Subject>,
        change: [State; 2],
    ) -> State {
        let [before, _] = change;
        if self.unwell.is_empty() {
            return before;
        }
        let known = subject().and_then(|subject| self.unwell.remove(&subject));
        let is_first_answer = change == [State::Pending, State::Up];
        known.filter(|_| is_first_answer).unwrap_or(before)
    }
}
