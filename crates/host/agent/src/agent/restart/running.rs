//! The restarts that are under way. A second one would stop the process that the first is starting.
//!
//! A restart is killed after 10 min, or after `wait` if that is longer. If systemd is already
//! starting the unit, as after a boot, the agent waits just as long for that start, which does not
//! count towards `per_hour`.

use std::{collections::HashMap, time::Duration};

use heartprobe_os::clock;
use heartprobe_values::duration::show as show_duration;
use heartprobe_verdicts::agent_note::RestartPhase;
use prometheus::IntCounter;
use tokio::{
    sync::mpsc,
    task::{Id, JoinError, JoinSet},
    time::{Instant, sleep, timeout},
};

use super::RestartConfig;
use crate::{
    agent::service::ServiceWatch,
    checks::{Failure, Fault, is_starting, restart_problem, unit_property},
};

/// How long a restart may take, unless its `wait` is longer.
const TIME_LIMIT: Duration = Duration::from_mins(10);

/// How often a unit that is starting is looked at.
const START_POLL: Duration = Duration::from_secs(1);

/// What the log adds when `systemctl` fails, and its unit shows no reason. Its exit code does not
/// tell whether it was allowed.
const SYSTEMD_ADVICE: &str =
    "if systemd does not allow it, add a rule for polkit: /usr/share/heartprobe/polkit.rules";

/// The restarts that are under way. They outlive a reload.
#[derive(Debug)]
pub struct RunningRestarts {
    /// Each returns how its command has ended; `None` if that never ran.
    tasks: JoinSet<Option<RestartPhase>>,
    running: HashMap<Id, Restart>,
    /// Gets each restart whose command begins.
    begun: (mpsc::UnboundedSender<Restart>, mpsc::UnboundedReceiver<Restart>),
}

/// A restart has begun or ended.
#[derive(Debug)]
pub struct RestartNews {
    restart: Restart,
    /// `None`: it has ended without running its command.
    phase: Option<RestartPhase>,
}

impl RestartNews {
    /// Tells the services that it concerns.
    pub fn apply(&self, services: &mut [ServiceWatch], now: Instant) {
        let Self { restart, phase } = self;
        for service in services {
            if service.name == restart.service
                && let Some(phase) = *phase
            {
                service.notes.add_restart(restart.number, phase, now);
                if phase == RestartPhase::Started {
                    service.begin_restart(now);
                }
            }
            if *phase != Some(RestartPhase::Started) && restart.covers(service) {
                service.end_restart(*phase == Some(RestartPhase::Failed), now);
            }
        }
    }
}

/// One restart.
#[derive(Clone, Debug)]
struct Restart {
    service: String,
    /// Identifies it to the monitors, also across restarts of the agent.
    number: u64,
    argv: Vec<String>,
    /// Whether its command has begun.
    has_begun: bool,
}

impl Restart {
    /// Returns whether it restarts this service. Several services can check one unit.
    fn covers(&self, service: &ServiceWatch) -> bool {
        let is_same = |restart: &RestartConfig| restart.command.argv == self.argv;
        service.name == self.service || service.on_failure().is_some_and(is_same)
    }
}

impl Default for RunningRestarts {
    fn default() -> Self {
        Self { tasks: JoinSet::new(), running: HashMap::new(), begun: mpsc::unbounded_channel() }
    }
}

impl RunningRestarts {
    /// Returns whether this service is being restarted.
    pub fn cover(&self, service: &ServiceWatch) -> bool {
        self.running.values().any(|restart| restart.covers(service))
    }

    /// Begins a restart, unless it `awaits_start` and systemd is starting its unit. It increments
    /// one of `counters`: the first on failure, else the second.
    pub fn start(
        &mut self,
        service: &str,
        config: RestartConfig,
        awaits_start: bool,
        counters: [IntCounter; 2],
    ) {
        let restart = Restart {
            service: service.into(),
            number: clock::unix_millis(),
            argv: config.command.argv.clone(),
            has_begun: false,
        };
        let begun = self.begun.0.clone();
        let task = self.tasks.spawn(run(restart.clone(), config, awaits_start, counters, begun));
        self.running.insert(task.id(), restart);
    }

    /// Waits until the command of a restart begins, or a restart ends. Can be cancelled.
    pub async fn next(&mut self) -> Option<RestartNews> {
        let (restart, phase) = tokio::select! {
            biased;
            Some(restart) = self.begun.1.recv() => {
                for known in self.running.values_mut() {
                    known.has_begun |= known.service == restart.service;
                }
                (restart, Some(RestartPhase::Started))
            }
            Some(ended) = self.tasks.join_next_with_id() => {
                let task = ended.as_ref().map_or_else(JoinError::id, |&(task, _)| task);
                let restart = self.running.remove(&task)?;
                let interrupted = restart.has_begun.then_some(RestartPhase::Failed);
                (restart, ended.map_or(interrupted, |(_, phase)| phase))
            }
        };
        Some(RestartNews { restart, phase })
    }

    /// Kills all restarts, and returns their remaining news one by one.
    pub async fn abort(&mut self) -> Option<RestartNews> {
        if self.tasks.is_empty() {
            return None;
        }
        self.tasks.abort_all();
        self.next().await
    }
}

/// Runs the command, and logs the first lines of its standard error.
async fn run(
    restart: Restart,
    config: RestartConfig,
    awaits_start: bool,
    counters: [IntCounter; 2],
    begun: mpsc::UnboundedSender<Restart>,
) -> Option<RestartPhase> {
    let name = restart.service.clone();
    let RestartConfig { command, unit, limits } = config;
    let limit = limits.wait.max(TIME_LIMIT);
    // A start that systemd has begun, as after a boot, takes the place of this restart,
    // unless it fails.
    if let Some(unit) = &unit
        && awaits_start
        && is_starting(unit).await
    {
        tracing::warn!(service = %name, "{name} is not restarted yet, because systemd is starting {unit}");
        let started = async {
            while is_starting(unit).await {
                sleep(START_POLL).await;
            }
        };
        // After a timeout or a stop, the checks decide again.
        let _ = timeout(limit, started).await;
        let state = unit_property(unit, "ActiveState").await;
        if state.as_deref() != Some("failed") {
            return None;
        }
    }
    let argv = command.argv.join(" ");
    let failures = limits.failures;
    tracing::warn!(service = %name, "restarting {name} by {argv}: at least {failures} checks in a row have failed");
    // The receiver outlives this task.
    let _ = begun.send(restart);
    let errors = format!("restart of {name}");
    let error = match timeout(limit, command.run_and_log(errors)).await {
        Ok(Ok(())) => None,
        Ok(Err(Failure::Broken(exit @ Fault::Exit(_)))) if command.program() == "systemctl" => {
            let problem = match &unit {
                Some(unit) => restart_problem(unit).await,
                None => None,
            };
            Some(format!("{exit}; {}", problem.as_deref().unwrap_or(SYSTEMD_ADVICE)))
        }
        Ok(Err(Failure::Broken(fault))) => Some(fault.to_string()),
        Ok(Err(Failure::Unclear(why))) => Some(why.to_string()),
        Err(_) => Some(format!("not done within {}", show_duration(limit))),
    };
    if let Some(why) = &error {
        tracing::error!(service = %name, "cannot restart {name}: {argv}: {why}");
    } else {
        tracing::info!(service = %name, "{name} was restarted");
    }
    counters[usize::from(error.is_none())].inc();
    Some(error.map_or(RestartPhase::Succeeded, |_| RestartPhase::Failed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        agent::{metrics::Metrics, restart::RestartLimits},
        checks::CommandCheck,
    };

    #[tokio::test]
    async fn aborted_restart_has_failed_if_its_command_had_begun() {
        let config = RestartConfig {
            unit: None,
            command: CommandCheck::of(&["sleep", "60"]),
            limits: RestartLimits {
                failures: 1,
                wait: Duration::from_secs(30),
                per_hour: 3,
                min_available_memory: 0,
            },
        };
        let mut restarts = RunningRestarts::default();
        let metrics = Metrics::new();
        restarts.start("a", config.clone(), true, metrics.restarts("a"));
        assert_eq!(restarts.abort().await.unwrap().phase, None);

        restarts.start("a", config, true, metrics.restarts("a"));
        let phases = [restarts.next().await, restarts.abort().await];
        assert_eq!(
            phases.map(|news| news.unwrap().phase),
            [RestartPhase::Started, RestartPhase::Failed].map(Some)
        );
        assert!(restarts.abort().await.is_none());
    }
}
