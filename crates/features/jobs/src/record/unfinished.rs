//! Runs that have not ended although a later run has. Only run ids can show that.

use std::time::Duration;

use super::{CLOCK_ERROR, JobRecord, Run};
use crate::JobSchedule;

/// How many such runs outlast the later ones in the record.
const PROTECTED: usize = 5;

/// A run that was killed never reports its end. So a later run counts again once it ends this long after `max_duration`.
const PATIENCE: Duration = Duration::from_hours(12);

impl JobRecord {
    /// Returns the runs whose end is expected although a later run has ended, the oldest first.
    pub(crate) fn unfinished(&self) -> impl Iterator<Item = &Run> {
        let earlier = self.runs[..self.first_open()].iter();
        earlier.filter(|run| run.is_awaited)
    }

    /// Returns the position of the oldest run that may be dropped.
    pub(super) fn oldest_dispensable(&self) -> usize {
        let oldest = self.runs.iter().take(PROTECTED);
        oldest.take_while(|run| run.is_awaited).count()
    }

    /// Returns whether another monitor's run may have ended here, so long ago that it was dropped.
    pub(super) fn may_have_dropped(&self, run: &Run) -> bool {
        let horizon = self.dropped_at.saturating_add(CLOCK_ERROR.as_millis() as u64);
        run.last() <= horizon && self.runs.iter().all(|known| known.id != run.id)
    }

    /// Stops expecting the ends of the runs that are probably gone. If the job `has_one_host`, a new boot proves that.
    pub(crate) fn give_up_runs(&mut self, schedule: &JobSchedule, has_one_host: bool) {
        let patience = (schedule.max_duration + PATIENCE).as_millis() as u64;
        let mut rest = &mut self.runs[..];
        while let [run, later @ ..] = rest {
            let ends_it = |other: &Run| {
                let boots = run.sender_boot.zip(other.sender_boot);
                // A success without a start is how an operator reports a repair.
                other.has_succeeded() && other.started.is_none()
                    || other.last().saturating_sub(run.first()) >= patience
                    || has_one_host && boots.is_some_and(|(one, other)| one != other)
            };
            let mut ended = later.iter().filter(|other| other.ended.is_some());
            run.is_awaited = run.is_awaited && !ended.any(ends_it);
            rest = later;
        }
    }
}
