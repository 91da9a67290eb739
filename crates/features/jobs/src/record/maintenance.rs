//! The runs that maintenance excuses. The monitor forgets a window when it is over, so the record keeps its period.
//!
//! If a run is due in a window, a `cron` job is next due at its first time after the window, and a
//! job with `every` one period after the window. A failure in a window does not count towards
//! `failed_after`.

use std::ops::Range;

use super::{JobRecord, Run};
use crate::JobSchedule;

impl JobRecord {
    /// Returns whether the job is in maintenance at `now`.
    pub fn is_in_maintenance(&self, now: u64) -> bool {
        self.maintenance.as_ref().is_some_and(|period| period.contains(&now))
    }

    /// Returns whether a run began in maintenance.
    pub(crate) fn is_excused(&self, run: &Run) -> bool {
        run.is_excused || self.is_in_maintenance(run.first())
    }

    /// Returns the first scheduled start from `due` on that no maintenance excuses.
    pub(crate) fn skip_maintenance(&self, schedule: &JobSchedule, mut due: u64) -> u64 {
        let earlier = self.excused_until.map(|end| 0..end);
        for period in [&earlier, &self.maintenance].into_iter().flatten() {
            if period.contains(&due) {
                due = schedule.after(period.end - 1);
            }
        }
        due
    }

    /// Notes that the job is in maintenance for this period.
    pub(crate) fn begin_maintenance(&mut self, schedule: &JobSchedule, mut period: Range<u64>) {
        match self.maintenance.take() {
            Some(last) if period.start <= last.end => period.start = period.start.min(last.start),
            Some(last) => {
                if last.contains(&self.skip_maintenance(schedule, self.due(schedule))) {
                    self.excused_until = Some(last.end);
                }
                for run in &mut self.runs {
                    run.is_excused |= last.contains(&run.first());
                }
            }
            None => {}
        }
        self.maintenance = Some(period);
    }

    /// Notes that the job is not in maintenance at `now`.
    pub(crate) fn end_maintenance(&mut self, now: u64) {
        if let Some(period) = &mut self.maintenance {
            period.end = period.end.min(now);
        }
    }

    /// Takes over a maintenance that another monitor has seen begin and end, perhaps while this one was stopped.
    pub(crate) fn adopt_maintenance(&mut self, schedule: &JobSchedule, other: &Self, now: u64) {
        let known = self.maintenance.as_ref().map_or(0, |period| period.end);
        if let Some(period) = &other.maintenance
            && known < period.start
            && period.end <= now
        {
            self.begin_maintenance(schedule, period.clone());
        }
    }
}
