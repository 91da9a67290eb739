//! Tracks flapping. The log gets one line when it begins and one when it ends.

use heartprobe_live::events::Subject;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::RowIndex;

use super::{LINES, Publisher, TargetOrService};

impl Publisher {
    /// Records that a target or service went down into `state` at `at`.
    pub(super) fn note_outage(&mut self, number: TargetOrService, state: State, at: Moment) {
        if self.damping.note_outage(number, state, at) {
            self.new_flapping.push(number);
        }
        if let Some(outages) = self.damping.outages(number) {
            let row = RowIndex(number.row(&self.live));
            self.live.published.flapping.set_outages(row, outages);
        }
    }

    /// Records the time of a change, if a service was `dead` `before` it.
    pub(super) fn note_end_of_death(&self, number: TargetOrService, before: State, at: Moment) {
        if before == State::Dead && matches!(number, TargetOrService::Service(_)) {
            let row = RowIndex(number.row(&self.live));
            self.live.published.flapping.last_dead().insert(row, at);
        }
    }

    /// Forgets the outages of the previous owner of an index.
    pub(super) fn forget_outages(&mut self, number: TargetOrService) {
        if matches!(number, TargetOrService::Service(_)) {
            let row = RowIndex(number.row(&self.live));
            self.live.published.flapping.last_dead().remove(&row);
        }
        if self.damping.remove(number) {
            self.show_settled(number);
        }
    }

    /// Logs the targets and services that have begun to flap.
    pub(super) fn log_flapping(&mut self) {
        let new = std::mem::take(&mut self.new_flapping);
        for (subject, _) in self.logged_part(&new) {
            tracing::warn!(%subject, "{subject} is flapping: its changes are not logged until it settles");
        }
        if new.len() > LINES {
            tracing::warn!("and {} more do", new.len() - LINES);
        }
    }

    /// Ends the flapping of the targets and services that have been stable until `now`.
    pub(super) fn settle(&mut self, now: Moment) {
        let mut damping = std::mem::take(&mut self.damping);
        let may_flap = |number| self.class_of(number).is_some_and(|class| class.flapping);
        let settled = damping.settle(now, may_flap);
        self.damping = damping;
        for &number in &settled {
            self.show_settled(number);
        }
        for (subject, state) in self.logged_part(&settled) {
            tracing::info!(%subject, "{subject} has settled: it is {}", state.name());
        }
        if settled.len() > LINES {
            tracing::info!("and {} more have", settled.len() - LINES);
        }
    }

    /// Returns the first [`LINES`] targets or services, with their states.
    fn logged_part(&self, numbers: &[TargetOrService]) -> impl Iterator<Item = (Subject, State)> {
        let first = numbers.iter().take(LINES);
        first.filter_map(|&number| Some((number.subject(&self.fleet)?, self.state(number))))
    }

    fn show_settled(&self, number: TargetOrService) {
        let row = RowIndex(number.row(&self.live));
        self.live.published.flapping.set(row, false);
    }
}
