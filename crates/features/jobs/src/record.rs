//! The last runs of a job. These types are saved on disk and sent to other monitors: add fields with a default, and rename none.
//!
//! The monitor keeps one output for each job, as long as its run is among the last 20. The output
//! of a success is not kept, and `beat` does not send it.
//!
//! The output loses escape sequences and all control characters except the line feed. Tabs become
//! spaces, and bytes that are not UTF-8 become `�`.
//!
//! The output follows the report. The incident waits up to ten seconds for it, so that the first
//! message has it.

mod maintenance;
mod output;
mod requests;
mod unfinished;

use std::{
    ops::{Not, Range},
    time::Duration,
};

use heartprobe_agent::beats::job::{Outcome, RunReport};
use probe_common::{beat::BeatFate, siphash::identity};
use serde::{Deserialize, Serialize};

use self::{output::RunOutput, requests::Refusal};
use crate::{JobSchedule, WallClock, compat, wall_clock::SET};

/// How many runs are kept.
const KEPT: usize = 20;

/// Times that differ by less may be the same, ms: monitors know each other's clocks only roughly.
const CLOCK_ERROR: Duration = Duration::from_secs(10);

/// One run, with times by the monitor's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent, and stored")]
pub struct Run {
    /// Unique among the runs of its job: [`RunReport::run`], unless an earlier run had that.
    pub id: u32,
    /// Its [`RunReport::run`], if that is not its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reused: Option<u32>,
    /// Whether it was reported by HTTP.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) is_by_http: bool,
    /// Whether its start had a run id, so that its end is still expected after later runs have ended.
    #[serde(default, skip_serializing_if = "Not::not")]
    is_awaited: bool,
    /// Whether it began in a maintenance before [`JobRecord::maintenance`].
    #[serde(default, skip_serializing_if = "Not::not")]
    is_excused: bool,
    /// Whether its sender has announced its output.
    #[serde(default, skip_serializing_if = "Not::not")]
    has_output: bool,
    /// See [`RunReport::boot`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sender_boot: Option<u32>,
    /// See [`RunReport::sent`].
    sent: u64,
    /// When it started, if that is known.
    pub started: Option<u64>,
    /// When and how it ended.
    pub ended: Option<(u64, Outcome)>,
}

impl Run {
    /// Returns the id that the sender gave the run.
    fn name(&self) -> u32 {
        self.reused.unwrap_or(self.id)
    }

    /// Returns the time of its first report.
    pub fn first(&self) -> u64 {
        self.started.unwrap_or_else(|| self.last())
    }

    /// Returns the time of its last report.
    pub fn last(&self) -> u64 {
        self.ended.map(|(time, _)| time).or(self.started).unwrap_or(0)
    }

    /// Returns whether it has ended well.
    pub fn has_succeeded(&self) -> bool {
        matches!(self.ended, Some((_, Outcome::SUCCESS)))
    }

    /// Returns how long it took, ms.
    pub fn duration(&self) -> Option<u64> {
        Some(self.ended?.0.saturating_sub(self.started?))
    }
}

/// A step of the wall clock. Recorded reports move with the step but the calendar does not, so the due time is stored separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ClockStep {
    /// The time of the last report before the step.
    at: u64,
    /// When the next run is due.
    due: u64,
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
    /// The latest [`Run::last`] of the runs that were dropped.
    #[serde(default)]
    dropped_at: u64,
    /// The last step of the clock, for a job that follows the calendar.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stepped: Option<ClockStep>,
    /// The [`WallClock::boot`] of the clock that the times are by.
    #[serde(default)]
    boot: Option<i64>,
    /// The output of the last failed run that had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    output: Option<RunOutput>,
    /// Its current or last maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    maintenance: Option<Range<u64>>,
    /// The end of the last earlier maintenance in which a run was due that never reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    excused_until: Option<u64>,
    /// The last HTTP request that was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    refusal: Option<Refusal>,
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
        self.runs.iter().rposition(|run| run.ended.is_some()).map_or(0, |last| last + 1)
    }

    fn newest(&self) -> u64 {
        self.runs.last().map_or(0, Run::last)
    }

    pub(crate) fn successful_durations(&self) -> impl Iterator<Item = u64> {
        let good = self.runs.iter().filter(|run| run.has_succeeded());
        good.filter_map(Run::duration)
    }

    /// Returns the median duration of its successful runs, ms.
    pub fn usual_duration(&self) -> Option<u64> {
        let mut durations: Vec<_> = self.successful_durations().collect();
        durations.sort_unstable();
        durations.get(durations.len() / 2).copied()
    }

    /// Returns when the run after the last one is due.
    pub(crate) fn due(&self, schedule: &JobSchedule) -> u64 {
        let due = || match self.runs.last().filter(|run| run.last() >= self.since) {
            Some(run) => schedule.after_run(run.first(), run.last()),
            None => schedule.after(self.since),
        };
        match self.stepped {
            Some(step) if self.newest() <= step.at => step.due,
            Some(step) => due().max(step.due),
            None => due(),
        }
    }

    /// Follows a schedule. A new rhythm counts from `now`.
    pub fn expect(&mut self, schedule: &JobSchedule, now: u64) {
        let rhythm = schedule.rhythm.to_string();
        if self.rhythm != rhythm && !compat::is_same_rhythm(&self.rhythm, &rhythm) {
            self.since = now;
            self.stepped = None;
        }
        self.rhythm = rhythm;
    }

    /// Returns whether [`JobRecord::follow`] would change it.
    pub fn lags(&self, clock: WallClock) -> bool {
        self.boot.is_none_or(|boot| clock.step_since(boot).is_some())
    }

    /// Moves its times by a step of the clock, if there was one.
    pub fn follow(&mut self, schedule: &JobSchedule, clock: WallClock) {
        if let Some(step) = clock.step_since(*self.boot.get_or_insert(clock.boot)) {
            let due = schedule.after_step(self.due(schedule), step, clock.now);
            let shifted = self.shifted(step);
            *self = Self {
                stepped: due.map(|due| ClockStep { at: shifted.newest(), due }),
                boot: Some(clock.boot),
                ..shifted
            };
        }
    }

    /// Continues after a reboot, or after a version that did not follow the clock. The monitor had listened until `stopped`.
    pub fn reboot(&mut self, clock: WallClock, stopped: u64) {
        self.boot = Some(clock.boot_after(stopped.max(self.newest()).max(self.since)));
    }

    /// Takes in a heartbeat that arrived at `now`. Its sender repeats it, and anybody can replay it.
    pub fn receive(&mut self, report: &RunReport, now: u64) -> BeatFate {
        let now = self.arrival(now);
        let mut named = self.runs.iter().filter(|run| run.name() == report.run);
        let mut known = named.clone().find(|run| run.sent == report.sent);
        if known.is_none() {
            if report.sent <= self.dropped {
                return BeatFate::Stale;
            }
            // The sender may have corrected its time between the start and the end.
            known = named.next_back().filter(|run| match report.outcome {
                Some(_) => run.ended.is_none(),
                None => report.sent < run.sent,
            });
        }
        let run = self.run_of(report, known, now);
        let fate = self.add(run);
        self.trim();
        fate
    }

    /// Takes in a request that arrived at `now`. Each one counts: a `name` only pairs an end with its start. A run without a name gets
    /// the `random` one, and an end without a name belongs to the last start. Returns the id of the run.
    pub fn receive_request(
        &mut self,
        name: Option<u32>,
        random: u32,
        outcome: Option<Outcome>,
        now: u64,
    ) -> u32 {
        let now = self.arrival(now);
        let known = match (name, outcome) {
            (None, None) => None,
            (None, Some(_)) => self.latest().1.last(),
            (Some(name), _) => {
                self.runs.iter().rfind(|run| run.name() == name).filter(|run| match outcome {
                    Some(_) => run.ended.is_none(),
                    // The end of a short run can overtake its start.
                    None => {
                        run.started.is_none() && now - run.last() < CLOCK_ERROR.as_millis() as u64
                    }
                })
            }
        };
        let report =
            RunReport { run: name.unwrap_or(random), sent: now, outcome, ..RunReport::default() };
        let run = self.run_of(&report, known, now);
        self.add(Run { is_by_http: true, is_awaited: run.is_awaited && name.is_some(), ..run });
        self.trim();
        run.id
    }

    /// Returns the time for a report that arrived at `now`. Reports keep their order, whatever the clock shows.
    fn arrival(&mut self, now: u64) -> u64 {
        // Another monitor may have told of runs in the future.
        if now >= SET && self.newest().saturating_sub(now) > CLOCK_ERROR.as_millis() as u64 {
            *self = self.shifted(now.checked_signed_diff(self.newest()).unwrap_or(i64::MIN));
        }
        self.dropped = compat::dropped_until(self.dropped, self.newest());
        now.max(self.newest().saturating_add(1))
    }

    /// Returns what a report says of a `known` run, or else of a new one.
    fn run_of(&self, report: &RunReport, known: Option<&Run>, now: u64) -> Run {
        let id = known.map_or_else(|| self.unused_id(report), |run| run.id);
        Run {
            id,
            reused: Some(report.run).filter(|&name| name != id),
            is_by_http: false,
            is_awaited: report.outcome.is_none(),
            is_excused: false,
            has_output: report.has_output,
            sender_boot: Some(report.boot).filter(|&boot| boot != 0),
            sent: report.sent,
            started: match report.outcome {
                None => Some(now),
                Some(_) => report.duration.map(|duration| now.saturating_sub(duration.into())),
            },
            ended: report.outcome.map(|outcome| (now, outcome)),
        }
    }

    /// Returns the id for a new run. Monitors that get the same report choose the same one.
    fn unused_id(&self, report: &RunReport) -> u32 {
        let mut id = report.run;
        while self.runs.iter().any(|run| id == run.id || id == run.name()) {
            id = identity(&format!("{id} {}", report.sent)) as u32;
        }
        id
    }

    /// Takes in what another monitor knows. Known times stay, so that monitors whose clocks differ stop telling each other.
    pub fn merge(&mut self, other: &Self) {
        if other.rhythm == self.rhythm
            && other.since.saturating_add(CLOCK_ERROR.as_millis() as u64) < self.since
        {
            self.since = other.since;
        }
        for run in &mut self.runs {
            run.is_awaited &= !other.may_have_dropped(run);
        }
        for &run in &other.runs {
            // Both times must be old, because `sent` is by the clock of a sender or of another monitor.
            let was_dropped = run.sent <= self.dropped
                && run.last() <= self.dropped_at.saturating_add(CLOCK_ERROR.as_millis() as u64);
            if !was_dropped || self.runs.iter().any(|known| known.id == run.id) {
                self.add(Run { is_awaited: run.is_awaited && !self.may_have_dropped(&run), ..run });
            }
        }
        self.last_success = self.last_success.or(other.last_success);
        self.merge_output(other);
        if let Some(Refusal { time, reason }) = &other.refusal {
            self.refuse(reason, *time);
        }
        self.trim();
    }

    /// Returns whether another monitor's record shows that it has missed earlier messages about this job.
    pub(crate) fn knows_more_than(&self, other: &Self) -> bool {
        let is_older = self.since.saturating_add(CLOCK_ERROR.as_millis() as u64) < other.since;
        self.runs.len() > other.runs.len() || is_older && self.rhythm == other.rhythm
    }

    /// Returns the record with its times converted to a clock that is `offset` ms ahead.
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
            // The senders' clocks may have gone back, too, but need not have gone forward.
            dropped: self.dropped.saturating_add_signed(offset.min(0)),
            dropped_at: shift(self.dropped_at),
            stepped: self
                .stepped
                .map(|step| ClockStep { at: shift(step.at), due: shift(step.due) }),
            maintenance: self.maintenance.as_ref().map(|time| shift(time.start)..shift(time.end)),
            excused_until: self.excused_until.map(shift),
            refusal: self
                .refusal
                .clone()
                .map(|refusal| Refusal { time: shift(refusal.time), ..refusal }),
            ..self.clone()
        }
    }

    fn add(&mut self, run: Run) -> BeatFate {
        match self.runs.iter_mut().find(|known| known.id == run.id) {
            Some(known) if known.ended.is_some() || run.ended.is_none() => {
                known.started = known.started.or(run.started.map(|time| time.min(known.last())));
                // Of two results for one run, the failure counts.
                if let (Some((_, first @ Outcome::SUCCESS)), Some((_, second))) =
                    (&mut known.ended, run.ended)
                {
                    *first = second;
                }
                return BeatFate::Duplicate;
            }
            Some(known) => {
                known.started = run.started.or(known.started);
                known.ended = run.ended;
                known.sent = run.sent;
                known.has_output = run.has_output;
                known.is_awaited = false;
            }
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
            let oldest = self.oldest_dispensable();
            let dropped = self.runs.remove(if oldest + 1 < open { oldest } else { open + 1 });
            self.output.take_if(|output| output.run == dropped.id);
            // A sender's clock that is far ahead must not make all later reports stale.
            let latest =
                self.newest().min(dropped.last().saturating_add(CLOCK_ERROR.as_millis() as u64));
            self.dropped = self.dropped.max(dropped.sent.min(latest));
            self.dropped_at = self.dropped_at.max(dropped.last());
        }
    }
}
