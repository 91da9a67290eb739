//! A service: whether it works, and its beats.

use std::time::Duration;

use heartprobe_os::clock;
use heartprobe_values::duration::show as show_duration;
use heartprobe_verdicts::beat_sequence::{BeatSequence, HostHealth};
use probe_common::wire::Message;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval},
};

use super::{
    AgentReport,
    metrics::Metrics,
    restart::{RestartConfig, RestartHistory, RestartObstacle, RestartStep},
};
use crate::{checks::Failure, config, liveness::Liveness};

/// How many beats report a failure or a restart, in case some are lost. After that the service sends no beats.
pub(super) const REPORTS: u8 = 3;

/// A service that sends beats while its check passes, or always if it has none.
#[derive(Clone, Debug)]
pub struct ServiceWatch {
    /// Its name.
    pub name: String,
    /// Its beats.
    pub sequence: BeatSequence,
    watched: Option<WatchedService>,
}

#[derive(Clone, Debug)]
struct WatchedService {
    /// The check as text.
    check: String,
    /// How long a passed check counts.
    counts_for: Duration,
    /// When the check last passed; `None` after a failure.
    passed: Option<Instant>,
    /// Why the check last failed; `None` if it passed, or has not ended yet.
    failure: Option<String>,
    /// Whether the log says that it works; `None`: nothing was logged yet.
    logged: Option<bool>,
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
    pub fn new(name: &str, sequence: BeatSequence) -> Self {
        Self {
            name: name.to_owned(),
            sequence,
            watched: None,
        }
    }

    /// Returns the same service with these beats.
    pub fn with_sequence(&self, sequence: BeatSequence) -> Self {
        Self {
            sequence,
            ..self.clone()
        }
    }

    /// Starts a task that checks it. If the check is the same as before, its last result still counts.
    pub fn watch(
        &mut self,
        wanted: config::ServiceConfig,
        index: usize,
        results: mpsc::Sender<AgentReport>,
        checks: &mut JoinSet<()>,
    ) {
        let check = wanted.check.to_string();
        let before = self.watched.take().filter(|known| known.check == check);
        let restarts = before.as_ref().map(|before| before.restarts.clone());
        self.watched = Some(WatchedService {
            counts_for: wanted.interval + wanted.timeout,
            passed: before.as_ref().and_then(|before| before.passed),
            failure: before.as_ref().and_then(|before| before.failure.clone()),
            logged: before.as_ref().and_then(|before| before.logged),
            reports: before.and_then(|before| before.reports),
            reports_at_once: wanted.reports_at_once,
            on_failure: wanted.on_failure.clone(),
            restarts: restarts.unwrap_or_default(),
            check,
        });
        checks.spawn(watch(wanted, index, results));
    }

    /// Returns whether it works, as far as known.
    pub fn is_alive(&self, now: Instant) -> bool {
        self.watched.as_ref().is_none_or(|watched| {
            let passed = watched.passed;
            passed.is_some_and(|passed| now.duration_since(passed) <= watched.counts_for)
        })
    }

    /// Returns why it does not work; `None` if it does.
    pub fn failure(&self, now: Instant) -> Option<Liveness> {
        let watched = self.watched.as_ref().filter(|_| !self.is_alive(now))?;
        let name = &self.name;
        Some(match &watched.failure {
            Some(why) => Liveness::Fails(format!("{name} does not work: {why}")),
            None if watched.passed.is_some() => {
                Liveness::Fails(format!("the check of {name} is overdue"))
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
        let beat = self.sequence.next(clock::monotonic(), health);
        Some(match report {
            FailureReport::Dead => beat.with_failure(),
            FailureReport::RestartedBy(time) => beat.with_restart(millis(*time - now)),
        })
    }

    /// Returns the beat that announces a restart of the agent, which takes at most `silence`; `None` if the service does not
    /// work.
    pub fn restart_beat(
        &mut self,
        silence: Duration,
        now: Instant,
        health: HostHealth,
    ) -> Option<Message> {
        let beat = self
            .is_alive(now)
            .then(|| self.sequence.next(clock::monotonic(), health));
        Some(beat?.with_restart(millis(silence)))
    }

    /// Records the result of a check. `memory` is the host's available memory in percent. Returns whether a beat is due at once,
    /// because the service has just recovered or failed.
    pub fn record_check(
        &mut self,
        outcome: Result<(), Failure>,
        memory: Option<u8>,
        now: Instant,
        metrics: &Metrics,
    ) -> bool {
        let before = self.is_alive(now);
        let Some(watched) = &mut self.watched else {
            return false;
        };
        watched.passed = outcome.is_ok().then_some(now);
        watched.failure = outcome.as_ref().err().map(Failure::to_string);
        let has_failed = matches!(outcome, Err(Failure::Broken(_)));
        let report = watched
            .report(memory, now)
            .filter(|_| has_failed && watched.reports.is_none());
        if outcome.is_ok() {
            watched.reports = None;
        } else if let Some(report) = report {
            watched.reports = Some((REPORTS, report));
        }
        self.log_outcome(outcome, metrics);
        report.is_some() || !before && self.is_alive(now)
    }

    /// Returns how to restart the service if this result makes a restart due. `memory` is the host's available memory in percent.
    pub fn due_restart(
        &mut self,
        outcome: &Result<(), Failure>,
        memory: Option<u8>,
        now: Instant,
    ) -> Option<RestartConfig> {
        let name = &self.name;
        let watched = self.watched.as_mut()?;
        let restart = watched.on_failure.as_ref()?;
        let step = match outcome {
            Ok(()) => {
                watched.restarts.pass();
                return None;
            }
            Err(Failure::Unclear(_)) => return None,
            Err(Failure::Broken(_)) => watched.restarts.fail(restart.limits, memory, now),
        };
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
            RestartStep::Wait | RestartStep::Restart => {}
        }
        (step == RestartStep::Restart).then(|| restart.clone())
    }

    /// Logs if its check has not ended for too long.
    pub fn log_if_overdue(&mut self, now: Instant, metrics: &Metrics) {
        let was_alive = self.watched.as_ref().is_some_and(|w| w.passed.is_some());
        if was_alive && !self.is_alive(now) {
            let why = "its check is overdue".to_owned();
            self.log_outcome(Err(Failure::Unclear(why)), metrics);
        }
    }

    /// Logs each change once.
    fn log_outcome(&mut self, outcome: Result<(), Failure>, metrics: &Metrics) {
        let name = &self.name;
        metrics.check(name, outcome.is_ok());
        let Some(watched) = &mut self.watched else {
            return;
        };
        let before = watched.logged.replace(outcome.is_ok());
        if before == watched.logged {
            return;
        }
        match outcome {
            Ok(()) => {
                tracing::info!(service = %name, "{name} works, sending beats ({})", watched.check);
            }
            Err(Failure::Broken(why)) if watched.reports_at_once => {
                tracing::warn!(service = %name, "{name} does not work, reporting its failure: {why}");
            }
            Err(Failure::Broken(why)) => {
                tracing::warn!(service = %name, "{name} does not work, no more beats: {why}");
            }
            Err(Failure::Unclear(why)) => {
                tracing::warn!(service = %name, "cannot check {name}, no more beats: {why}");
            }
        }
    }
}

impl WatchedService {
    /// Returns how to report a failure to the monitors at `now`. `memory` is the host's available memory in percent.
    fn report(&mut self, memory: Option<u8>, now: Instant) -> Option<FailureReport> {
        if self.reports_at_once {
            return Some(FailureReport::Dead);
        }
        let limits = self.on_failure.as_ref()?.limits;
        if self.restarts.obstacle(limits, memory, now).is_some() {
            return None;
        }
        let checks = self.counts_for * limits.failures;
        Some(FailureReport::RestartedBy(now + checks + limits.wait))
    }
}

fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}

/// Repeats the check until nobody wants its results.
async fn watch(wanted: config::ServiceConfig, index: usize, results: mpsc::Sender<AgentReport>) {
    let mut tick = interval(wanted.interval);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let outcome = wanted.check.run(wanted.timeout).await;
        if results.send((index, outcome)).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::{Check, CommandCheck, Fault};

    fn wanted(program: &str) -> config::ServiceConfig {
        config::ServiceConfig {
            name: "a".into(),
            check: Check::Command(CommandCheck {
                argv: vec![program.into()],
            }),
            interval: Duration::from_secs(5),
            timeout: Duration::from_secs(2),
            reports_at_once: false,
            on_failure: None,
        }
    }

    #[tokio::test]
    async fn service_is_alive_while_its_last_check_is_recent_and_passed() {
        let metrics = Metrics::new();
        let sequence = BeatSequence::new("h", "a", Duration::ZERO, false, 1);
        let mut service = ServiceWatch::new("a", sequence);
        let now = Instant::now();
        assert!(service.is_alive(now), "without a check it always is");

        let mut checks = JoinSet::new();
        let (results, mut reports) = mpsc::channel(1);
        service.watch(wanted("true"), 3, results.clone(), &mut checks);
        assert!(!service.is_alive(now), "nothing is known yet");
        assert_eq!(reports.recv().await, Some((3, Ok(()))));
        assert!(service.record_check(Ok(()), None, now, &metrics));
        assert!(
            !service.record_check(Ok(()), None, now, &metrics),
            "it did before"
        );
        let later = |seconds| now + Duration::from_secs(seconds);
        assert!(service.is_alive(later(7)) && !service.is_alive(later(8)));

        service.watch(wanted("true"), 3, results.clone(), &mut checks);
        assert!(service.is_alive(now), "the same check still counts");
        let broken = Failure::Broken(Fault::Exit(1));
        assert!(!service.record_check(Err(broken), None, now, &metrics));
        assert!(!service.is_alive(now), "at once");
        assert!(service.record_check(Ok(()), None, now, &metrics));
        service.watch(wanted("false"), 3, results, &mut checks);
        assert!(
            !service.is_alive(now),
            "another check has found nothing yet"
        );
    }

    #[tokio::test]
    async fn failure_is_reported_by_a_few_beats_if_configured() {
        let metrics = Metrics::new();
        let health = HostHealth { health: 0, boot: 7 };
        let broken = || Err(Failure::Broken(Fault::Exit(1)));
        for reports_at_once in [false, true] {
            let sequence = BeatSequence::new("h", "a", Duration::ZERO, false, 1);
            let mut service = ServiceWatch::new("a", sequence);
            let wanted = config::ServiceConfig {
                reports_at_once,
                ..wanted("true")
            };
            let (results, _reports) = mpsc::channel(1);
            service.watch(wanted, 1, results, &mut JoinSet::new());
            let now = Instant::now();
            let unclear = Err(Failure::Unclear("no permission".into()));
            assert!(!service.record_check(unclear, None, now, &metrics));
            assert_eq!(service.next_beat(now, health), None, "nothing is known");
            for _ in 0..2 {
                assert_eq!(
                    service.record_check(broken(), None, now, &metrics),
                    reports_at_once
                );
                assert!(!service.record_check(broken(), None, now, &metrics), "once");
                let beats: Vec<_> = std::iter::from_fn(|| service.next_beat(now, health)).collect();
                assert_eq!(beats.len(), if reports_at_once { 3 } else { 0 });
                assert!(beats.iter().all(Message::reports_failure));
                assert!(service.record_check(Ok(()), None, now, &metrics));
                let beat = service.next_beat(now, health).unwrap();
                assert!(!beat.reports_failure());
            }
        }
    }
}
