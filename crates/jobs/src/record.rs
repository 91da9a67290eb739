//! The last runs of a job. These types are saved on disk and sent to other monitors: add fields with a default, and rename none.

use probe_common::beat::BeatFate;
use serde::{Deserialize, Serialize};

use crate::{Outcome, RunReport};

/// How many runs are kept.
const KEPT: usize = 20;

/// Monitors take over an earlier [`JobRecord::since`] only beyond this, ms: they know each other's clocks roughly.
const CLOCK_ERROR: u64 = 10_000;

/// One run, with times by the monitor's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// See [`RunReport::run`].
    pub id: u32,
    /// See [`RunReport::sent`].
    sent: u64,
    /// When it started, if that is known.
    pub started: Option<u64>,
    /// When and how it ended.
    pub ended: Option<(u64, Outcome)>,
}

impl Run {
    /// Returns the time of its first report.
    pub fn first(&self) -> u64 {
        self.started.unwrap_or_else(|| self.last())
    }

    /// Returns the time of its last report.
    pub fn last(&self) -> u64 {
        self.ended
            .map(|(time, _)| time)
            .or(self.started)
            .unwrap_or(0)
    }

    /// Returns how long it took, ms.
    pub fn duration(&self) -> Option<u64> {
        Some(self.ended?.0.saturating_sub(self.started?))
    }
}

/// What is known of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// Its rhythm as text.
    pub rhythm: String,
    /// Since when it has that rhythm.
    pub since: u64,
    /// When it last ended well.
    pub last_success: Option<u64>,
    /// In the order of their last reports.
    runs: Vec<Run>,
    /// The latest [`Run::sent`] of the runs that were dropped. A report that is not later is a replay.
    dropped: u64,
}

impl JobRecord {
    /// Returns the last runs, the oldest first.
    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// Returns the run that ended last, and those that have started since.
    pub fn latest(&self) -> (Option<&Run>, &[Run]) {
        let open = self.first_open();
        (self.runs[..open].last(), &self.runs[open..])
    }

    fn first_open(&self) -> usize {
        self.runs
            .iter()
            .rposition(|run| run.ended.is_some())
            .map_or(0, |last| last + 1)
    }

    /// Returns the median duration of its successful runs, ms.
    pub fn usual_duration(&self) -> Option<u64> {
        let good = self
            .runs
            .iter()
            .filter(|run| matches!(run.ended, Some((_, Outcome::SUCCESS))));
        let mut durations: Vec<_> = good.filter_map(Run::duration).collect();
        durations.sort_unstable();
        durations.get(durations.len() / 2).copied()
    }

    /// Takes in a report that arrived at `now`.
    pub fn receive(&mut self, report: &RunReport, now: u64) -> BeatFate {
        // Reports keep their order, also after the clock was set back.
        let newest = self.runs.last().map_or(0, Run::last);
        if newest.saturating_sub(now) > CLOCK_ERROR {
            *self = self.shifted(now.checked_signed_diff(newest).unwrap_or(i64::MIN));
        }
        let now = now.max(
            self.runs
                .last()
                .map_or(0, |run| run.last().saturating_add(1)),
        );
        let started = match report.outcome {
            None => Some(now),
            Some(_) => report
                .duration
                .map(|duration| now.saturating_sub(duration.into())),
        };
        let fate = self.add(Run {
            id: report.run,
            sent: report.sent,
            started,
            ended: report.outcome.map(|outcome| (now, outcome)),
        });
        self.trim();
        fate
    }

    /// Takes in what another monitor knows. Known times stay, so that monitors whose clocks differ stop telling each other.
    pub fn merge(&mut self, other: &Self) {
        if other.rhythm == self.rhythm && other.since.saturating_add(CLOCK_ERROR) < self.since {
            self.since = other.since;
        }
        for &run in &other.runs {
            self.add(run);
        }
        self.last_success = self.last_success.or(other.last_success);
        self.trim();
    }

    /// Returns it by a clock that is so many ms ahead.
    pub fn shifted(&self, offset: i64) -> Self {
        let shift = |time: u64| time.saturating_add_signed(offset);
        let run = |run: &Run| Run {
            started: run.started.map(shift),
            ended: run.ended.map(|(time, outcome)| (shift(time), outcome)),
            ..*run
        };
        Self {
            since: shift(self.since),
            last_success: self.last_success.map(shift),
            runs: self.runs.iter().map(run).collect(),
            ..self.clone()
        }
    }

    fn add(&mut self, run: Run) -> BeatFate {
        match self.runs.iter_mut().find(|known| known.id == run.id) {
            Some(known) if known.ended.is_some() || run.ended.is_none() => {
                known.started = known
                    .started
                    .or(run.started.map(|time| time.min(known.last())));
                return BeatFate::Duplicate;
            }
            Some(known) => {
                (known.started, known.ended) = (run.started.or(known.started), run.ended);
            }
            None if run.sent <= self.dropped => return BeatFate::Stale,
            None => self.runs.push(run),
        }
        if let Some((time, Outcome::SUCCESS)) = run.ended {
            self.last_success = self.last_success.max(Some(time));
        }
        BeatFate::Ok
    }

    fn trim(&mut self) {
        self.runs.sort_by_key(|run| (run.last(), run.id));
        while self.runs.len() > KEPT {
            // A job that starts repeatedly without an end is judged by its last end and the first start after it.
            let open = self.first_open();
            let dropped = self.runs.remove(if open > 1 { 0 } else { open + 1 });
            // A sender's clock that is far ahead must not make all later reports stale.
            let newest = self.runs.last().map_or(0, Run::last);
            self.dropped = self.dropped.max(dropped.sent.min(newest));
        }
    }
}
