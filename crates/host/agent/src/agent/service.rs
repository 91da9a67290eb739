//! A service: whether it works, and its beats.

use std::{
    mem::{Discriminant, discriminant},
    time::Duration,
};

use heartprobe_os::clock;
use heartprobe_time::BootTime;
use heartprobe_values::duration::show as show_duration;
use heartprobe_verdicts::{
    beat_sequence::{BeatSequence, HostHealth},
    check_failure::CheckFailureKind,
};
use probe_common::wire::Message;
use tokio::{sync::watch, time::Instant};

use super::{
    metrics::Metrics,
    notes::NoteSchedule,
    restart::{RestartConfig, RestartHistory, RestartObstacle, RestartStep},
};
use crate::{
    checks::{CheckResult, Failure},
    config::ServiceConfig,
    liveness::{GUARD_LEAD, Liveness},
};

/// How many beats report a failure or a restart, in case some are lost. After that the service sends no beats.
pub(super) const REPORTS: u8 = 3;

/// How long the log is silent about a new reason of a failure that lasts.
const LOG_PAUSE: Duration = Duration::from_mins(1);

/// A service that sends beats while its check passes, or always if it has none.
#[derive(Clone, Debug)]
pub struct ServiceWatch {
    /// Its name.
    pub name: String,
    /// Its beats.
    pub sequence: BeatSequence,
    /// When a beat last reported a failure. Acks of the beats up to then prove no open session.
    pub reported_dead: BootTime,
    /// What the monitors are still to be told about it.
    pub notes: NoteSchedule,
    /// When `guard` was last let run a job. A job may also be older than this agent.
    guarded: Instant,
    /// How long its session outlasts a failure at least.
    slack: watch::Sender<Duration>,
    watched: Option<WatchedService>,
}

#[derive(Clone, Debug)]
struct WatchedService {
    /// The check as text.
    check: String,
    /// The program of the check, if it runs one.
    program: String,
    /// Whether monitors get the first line of its output.
    sends_output: bool,
    /// How long a passed check counts.
    counts_for: Duration,
    /// When the check last passed; `None` after a fault of the service.
    passed: Option<Instant>,
    /// Why the check last failed; `None` if it passed, or has not ended yet.
    failure: Option<Failure>,
    /// Until then it may be starting after a reboot; `None` once a check has passed. Any beat would
    /// end the restart that the previous agent announced.
    starts_until: Option<Instant>,
    /// The kind of result that the log shows; `None`: nothing was logged yet.
    logged: Option<Result<(), Discriminant<Failure>>>,
    /// The kind and number of the failure that the log shows, and since when.
    logged_reason: Option<((CheckFailureKind, u32), Instant)>,
    /// Whether its beats report a failure.
    reports_at_once: bool,
    /// How many beats still have to report the failure, and what they say; `None`: there is none.
    reports: Option<(u8, FailureReport)>,
    /// How it is restarted, if it is.
    on_failure: Option<RestartConfig>,
    restarts: RestartHistory,
}

/// What beats say about a service that has just failed.
#[derive(Clone, Copy, Debug)]
enum FailureReport {
    /// It is dead.
    Dead,
    /// It is being restarted, and should work again by this time.
    RestartedBy(Instant),
}

impl ServiceWatch {
    /// Creates a service without a check.
    pub fn new(name: &str, sequence: BeatSequence, now: Instant) -> Self {
        Self {
            name: name.to_owned(),
            sequence,
            reported_dead: BootTime::default(),
            notes: NoteSchedule::default(),
            guarded: now,
            slack: watch::Sender::default(),
            watched: None,
        }
    }

    /// Returns the same service with these beats.
    pub fn with_sequence(&self, sequence: BeatSequence) -> Self {
        Self { sequence, ..self.clone() }
    }

    /// Gives it a check. If the check is the same as before, its last result still counts. A
    /// restart that was announced before this agent started ends by `announced`. Returns what
    /// [`Self::set_slack`] sets.
    pub fn configure(
        &mut self,
        wanted: &ServiceConfig,
        announced: Instant,
    ) -> watch::Receiver<Duration> {
        let check = wanted.check.to_string();
        let before = self.watched.take();
        let is_starting = before.as_ref().is_none_or(|before| before.starts_until.is_some());
        let before = before.filter(|known| known.check == check);
        if before.as_ref().is_none_or(|before| before.sends_output != wanted.sends_output) {
            self.notes.clear_failure();
        }
        let restarts = before.as_ref().map(|before| before.restarts.clone());
        self.watched = Some(WatchedService {
            program: wanted.check.program().to_owned(),
            sends_output: wanted.sends_output,
            logged_reason: before.as_ref().and_then(|before| before.logged_reason),
            counts_for: wanted.interval + wanted.timeout,
            passed: before.as_ref().and_then(|before| before.passed),
            failure: before.as_ref().and_then(|before| before.failure.clone()),
            starts_until: is_starting.then_some(announced),
            logged: before.as_ref().and_then(|before| before.logged),
            reports: before.and_then(|before| before.reports),
            reports_at_once: wanted.reports_at_once,
            on_failure: wanted.on_failure.clone(),
            restarts: restarts.unwrap_or_default(),
            check,
        });
        self.slack.subscribe()
    }

    /// Sets how long its session outlasts a failure at least.
    pub fn set_slack(&self, slack: Duration) {
        self.slack.send_replace(slack);
    }

    /// Notes that `guard` got an answer with which its job goes on.
    pub fn note_guard(&mut self, now: Instant) {
        self.guarded = now;
    }

    /// Returns whether it works, as far as known.
    pub fn is_alive(&self, now: Instant) -> bool {
        let watched = self.watched.as_ref();
        watched.is_none_or(|watched| watched.failure.is_none() && watched.has_passed_lately(now))
    }

    /// Returns why it does not work; `None` if it does.
    pub fn failure(&self, now: Instant) -> Option<Liveness> {
        let watched = self.watched.as_ref().filter(|_| !self.is_alive(now))?;
        let name = &self.name;
        Some(match &watched.failure {
            Some(Failure::Broken(why)) => Liveness::Fails(format!("{name} does not work: {why}")),
            Some(Failure::Unclear(why)) => {
                Liveness::Unconfirmed(format!("cannot check {name}: {why}"))
            }
            None if watched.passed.is_some() => {
                Liveness::Unconfirmed(format!("the check of {name} is overdue"))
            }
            None => Liveness::Unconfirmed(format!("{name} has not been checked yet")),
        })
    }

    /// Returns its next beat: while it works, and a few times after a failure that is to be reported.
    pub fn next_beat(&mut self, now: Instant, health: HostHealth) -> Option<Message> {
        if self.is_alive(now) {
            return Some(self.sequence.next(clock::monotonic(), health));
        }
        let (left, report) = self.watched.as_mut()?.reports.as_mut()?;
        *left = left.checked_sub(1)?;
        self.notes.renew(now);
        let beat = self.sequence.next(clock::monotonic(), health);
        Some(match report {
            FailureReport::Dead => {
                self.reported_dead = clock::boot_time();
                self.notes.hurry_output();
                beat.with_failure()
            }
            FailureReport::RestartedBy(time) => beat.with_restart(millis(*time - now)),
        })
    }

    /// Returns the beat that announces a restart of the agent, which takes at most `silence`; `None`
    /// if the service does not work. A shutdown may just have kept its check from looking.
    pub fn restart_beat(
        &mut self,
        silence: Duration,
        now: Instant,
        health: HostHealth,
    ) -> Option<Message> {
        self.notes.clear_failure();
        let watched = self.watched.as_ref();
        let beat = watched
            .is_none_or(|watched| watched.has_passed_lately(now))
            .then(|| self.sequence.next(clock::monotonic(), health));
        Some(beat?.with_restart(millis(silence)))
    }

    /// Returns its notes that are due. Call this after making a beat, and send them before it: then
    /// the beat does not withdraw them, and the monitors know the reason before the verdict.
    pub fn due_notes(&mut self, now: Instant, health: HostHealth) -> Vec<Message> {
        let notes = self.notes.take_due(now);
        let beat = self.sequence.current(clock::monotonic(), health);
        notes.iter().map(|note| note.encode(&beat)).collect()
    }

    /// Records the result of a check. `memory` is the host's available memory in percent. Returns whether a beat is due at once,
    /// because the service has just recovered or failed.
    pub fn record_check(
        &mut self,
        result: &CheckResult,
        memory: Option<u8>,
        now: Instant,
        metrics: &Metrics,
    ) -> bool {
        let before = self.is_alive(now);
        let Some(watched) = &mut self.watched else {
            return false;
        };
        watched.failure = result.outcome.clone().err();
        let line = watched.sends_output.then_some(&*result.line);
        let failure = watched.failure.as_ref();
        let failure = failure.map(|failure| failure.for_monitors(&watched.program, line));
        self.notes.set_failure(failure, now);
        match result.outcome {
            Ok(()) => {
                watched.passed = Some(now);
                watched.reports = None;
                watched.starts_until = None;
                watched.restarts.pass();
            }
            Err(Failure::Broken(_)) => watched.passed = None,
            Err(Failure::Unclear(_)) => {}
        }
        let is_reported = watched.announce_restart(memory, now) || self.release_report(now);
        self.log_outcome(result, now, metrics);
        is_reported || !before && self.is_alive(now)
    }

    /// Returns when to report its failure, if that is still to be done. The report waits for
    /// `guard` to end its jobs, because the monitors may fail over at once.
    pub fn report_due(&self) -> Option<Instant> {
        let watched = self.watched.as_ref()?;
        let due = self.guarded + GUARD_LEAD;
        (watched.reports_at_once && watched.has_unreported_fault())
            .then(|| watched.starts_until.map_or(due, |until| until.max(due)))
    }

    /// Lets its next beats report its failure, if that is due. Returns whether it was.
    pub fn release_report(&mut self, now: Instant) -> bool {
        let is_due = self.report_due().is_some_and(|due| due <= now);
        if let Some(watched) = self.watched.as_mut().filter(|_| is_due) {
            watched.reports = Some((REPORTS, FailureReport::Dead));
        }
        is_due
    }

    /// Returns how it is restarted, if it is.
    pub fn on_failure(&self) -> Option<&RestartConfig> {
        self.watched.as_ref()?.on_failure.as_ref()
    }

    /// Returns whether its restart waits for a start that systemd has begun. A start that hangs is
    /// waited for only once.
    pub fn awaits_start(&self) -> bool {
        self.watched.as_ref().is_some_and(|watched| !watched.restarts.is_repeated())
    }

    /// Notes that the command of its restart has begun.
    pub fn begin_restart(&mut self, now: Instant) {
        if let Some(watched) = &mut self.watched {
            watched.restarts.begin(now);
        }
    }

    /// Notes that its restart has ended.
    pub fn end_restart(&mut self, has_failed: bool, now: Instant) {
        if let Some(watched) = &mut self.watched {
            watched.restarts.end(now);
            if has_failed {
                watched.restarts.note_failed_restart();
            }
        }
    }

    /// Notes whether its unit was stopped cleanly. Call this before [`Self::record_check`].
    pub fn set_stopped(&mut self, is_stopped: bool) {
        if let Some(watched) = &mut self.watched {
            watched.restarts.set_stopped(is_stopped);
        }
    }

    /// Counts its last check if that found a fault, and returns how to restart the service if that
    /// is due. `memory` is the host's available memory in percent.
    pub fn due_restart(&mut self, memory: Option<u8>, now: Instant) -> Option<RestartConfig> {
        let name = &self.name;
        let watched = self.watched.as_mut().filter(|known| known.is_broken())?;
        let restart = watched.on_failure.as_ref()?;
        let step = watched.restarts.fail(restart.limits, memory, now);
        match step {
            RestartStep::Refuse(RestartObstacle::Exhausted(next)) => {
                let most = restart.limits.per_hour;
                let next = show_duration(Duration::from_secs((next - now).as_secs()));
                tracing::error!(
                    service = %name,
                    "{name} was restarted {most} times within an hour, no restart for {next}"
                );
            }
            RestartStep::Refuse(RestartObstacle::ShortOfMemory) => {
                let needed = restart.limits.min_available_memory;
                let available =
                    memory.map_or("an unknown share".into(), |share| format!("{share}%"));
                tracing::error!(
                    service = %name,
                    "{name} is not restarted: {available} of the memory is available, and min_available_memory is {needed}%"
                );
            }
            RestartStep::Refuse(RestartObstacle::Stopped) => {
                tracing::warn!(
                    service = %name,
                    "{name} is not restarted, because its unit was stopped cleanly"
                );
            }
            RestartStep::Wait | RestartStep::Restart => {}
        }
        (step == RestartStep::Restart).then(|| restart.clone())
    }

    /// Logs if its check has not ended for too long.
    pub fn log_if_overdue(&mut self, now: Instant, metrics: &Metrics) {
        let was_alive = self
            .watched
            .as_ref()
            .is_some_and(|watched| watched.passed.is_some() && watched.failure.is_none());
        if was_alive && !self.is_alive(now) {
            let overdue = CheckResult {
                outcome: Err(Failure::Unclear("its check is overdue".into())),
                line: String::new(),
            };
            self.log_outcome(&overdue, now, metrics);
        }
    }

    /// Logs each change of the outcome once. Output that differs does not count as a change.
    fn log_outcome(&mut self, result: &CheckResult, now: Instant, metrics: &Metrics) {
        let name = &self.name;
        let outcome = &result.outcome;
        metrics.check(name, outcome.is_ok());
        let Some(watched) = &mut self.watched else {
            return;
        };
        let kind = outcome.as_ref().copied().map_err(discriminant);
        let before = watched.logged.replace(kind);
        let reason = watched.failure.as_ref().map(|failure| failure.for_monitors("", None));
        let reason = reason.map(|reason| (reason.kind, reason.number));
        let has_new_reason = watched
            .logged_reason
            .is_some_and(|(logged, since)| Some(logged) != reason && now >= since + LOG_PAUSE);
        if before == watched.logged && !has_new_reason {
            return;
        }
        watched.logged_reason = reason.map(|reason| (reason, now));
        let line = result.quoted_line();
        match outcome {
            Ok(()) => {
                tracing::info!(service = %name, "{name} works, sending beats ({})", watched.check);
            }
            Err(Failure::Broken(why)) if watched.reports_at_once && !watched.is_starting(now) => {
                tracing::warn!(service = %name, "{name} does not work, reporting its failure: {why}{line}");
            }
            Err(Failure::Broken(why)) => {
                tracing::warn!(service = %name, "{name} does not work, no more beats: {why}{line}");
            }
            Err(Failure::Unclear(why)) => {
                tracing::warn!(service = %name, "cannot check {name}, no more beats: {why}{line}");
            }
        }
    }
}

impl WatchedService {
    fn has_passed_lately(&self, now: Instant) -> bool {
        let passed = self.passed;
        passed.is_some_and(|passed| now.duration_since(passed) <= self.counts_for)
    }

    fn is_starting(&self, now: Instant) -> bool {
        self.starts_until.is_some_and(|until| now < until)
    }

    fn is_broken(&self) -> bool {
        matches!(self.failure, Some(Failure::Broken(_)))
    }

    fn has_unreported_fault(&self) -> bool {
        self.is_broken() && self.reports.is_none()
    }

    /// Lets its next beats announce a restart, if one is to follow. Returns whether they do.
    /// `memory` is the host's available memory in percent.
    fn announce_restart(&mut self, memory: Option<u8>, now: Instant) -> bool {
        let Some(RestartConfig { limits, .. }) = self.on_failure else {
            return false;
        };
        let announces = !self.reports_at_once
            && self.has_unreported_fault()
            && !self.is_starting(now)
            && self.restarts.obstacle(limits, memory, now).is_none();
        if announces {
            let back = now + self.counts_for * limits.failures + limits.wait;
            self.reports = Some((REPORTS, FailureReport::RestartedBy(back)));
        }
        announces
    }
}

fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
