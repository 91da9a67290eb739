//! Decides whether an outage of the monitor can have swallowed a report.
//!
//! Only a lost success needs an excuse, so the outage must lie where the job usually reports, and outlast the sender's retries.
//!
//! The monitor excuses a missing report only if the report can have been lost in an outage of the
//! monitor. Both of these must hold:
//!
//! * The outage lasted over nine seconds, and so outlasted the retries of `heartprobe beat`. An
//!   ordinary restart excuses nothing. For a job that reports by HTTP, a shorter outage at the
//!   job's usual time counts too, because curl retries only if it is told to.
//! * The outage came when the report was likely. After three runs, that is around the job's usual
//!   delay or duration. Before that, it is any time within `grace` or `max_duration`.
//!
//! If the end of a run is excused, the job stays `running`, and the next run is due as usual. If a
//! whole run is excused, the job is next due after the outage. An outage of less than half the
//! job's usual duration can hide only the start of a run, so the monitor still waits `max_duration`
//! for the end.

use std::{ops::Range, time::Duration};

use heartprobe_time::time_set::overlap;

use crate::{JobRecord, JobSchedule, ListeningCoverage, Run};

/// For how long `heartprobe beat` repeats a report.
pub(crate) const RETRIES: Duration = Duration::from_secs(9);

/// The minimum number of earlier runs from which a job's usual reporting time is estimated.
const MIN_RUNS: usize = 3;

/// A report can differ from all earlier ones by at least this, ms.
const JITTER: i64 = 2_000;

/// A job, and the outages that may excuse its reports.
pub(crate) struct Excuses<'a> {
    pub schedule: &'a JobSchedule,
    pub record: &'a JobRecord,
    pub coverage: &'a ListeningCoverage,
}

impl Excuses<'_> {
    /// Returns whether the end of a run may have been lost, which was `allowed` to last from its start to its deadline.
    pub fn hides_end(&self, allowed: &Range<u64>) -> bool {
        let durations = self.record.successful_durations().map(u64::cast_signed);
        self.outage(allowed, allowed.start, durations, 0).is_some()
    }

    /// Returns the end of an outage that may have swallowed all that a run reported in its first `length` ms.
    pub fn hides_run(&self, due: u64, length: u64) -> Option<u64> {
        let schedule = self.schedule;
        let allowed = due.saturating_sub(schedule.tolerance(due))
            ..due.saturating_add(schedule.grace.as_millis() as u64);
        let runs = self.record.runs();
        let delay = |(before, run): (&Run, &Run)| {
            let delay = run
                .first()
                .checked_signed_diff(schedule.after_run(before.first(), before.last()))?;
            // The others were started by hand, or follow a missing run.
            allowed.contains(&due.saturating_add_signed(delay)).then_some(delay)
        };
        let pairs = runs.iter().zip(runs.iter().skip(1));
        let delays =
            pairs.filter(|(before, _)| before.last() >= self.record.since).filter_map(delay);
        self.outage(&allowed, due, delays, length)
    }

    /// Returns the end of an outage that may have swallowed a report. Earlier reports of the job give the usual delay after
    /// `origin`.
    fn outage(
        &self,
        allowed: &Range<u64>,
        origin: u64,
        earlier: impl Iterator<Item = i64>,
        length: u64,
    ) -> Option<u64> {
        // The delays cost a search of the calendar each.
        self.coverage.outage_in(allowed, length)?;
        let Some(usual) = usual(origin, &earlier.collect::<Vec<_>>()) else {
            return self.coverage.outage_in(allowed, length + RETRIES.as_millis() as u64);
        };
        // A plain curl gives up at once.
        let is_sent_once = self.record.runs().last().is_some_and(|run| run.is_by_http);
        let retries = if is_sent_once { 0 } else { RETRIES.as_millis() as u64 };
        self.coverage.outage_in(&overlap(&usual, allowed), length + retries)
    }
}

/// Returns when a report is likely, if enough earlier ones show that.
fn usual(origin: u64, earlier: &[i64]) -> Option<Range<u64>> {
    if earlier.len() < MIN_RUNS {
        return None;
    }
    let least = *earlier.iter().min()?;
    let most = *earlier.iter().max()?;
    let margin = most.saturating_sub(least).saturating_add(most.max(0) / 2 + JITTER);
    Some(
        origin.saturating_add_signed(least.saturating_sub(margin))
            ..origin.saturating_add_signed(most.saturating_add(margin)),
    )
}
