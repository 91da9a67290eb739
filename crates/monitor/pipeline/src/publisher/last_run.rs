//! What the publisher takes over from the last run, until this one has seen enough.

use std::{collections::HashMap, time::Duration};

use heartprobe_live::events::Subject;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use crate::restored::RestoredVerdicts;

/// How long a start or a new target leaves others time to answer, ns: mass failures of the last run stay, and so do its verdicts
/// while too few other monitors are heard.
pub(super) const GRACE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct LastRun {
    /// The verdicts that have not been judged again.
    pub verdicts: RestoredVerdicts,
    /// Who was not well when its history ended, and has not been judged since.
    pub unwell: HashMap<Subject, State>,
    /// See [`PublisherMessage::Continued`](super::PublisherMessage::Continued).
    pub continued: Vec<bool>,
    /// Until when its verdicts need no other monitors, and its mass failures no silent hosts.
    pub until: Moment,
}

impl LastRun {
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
