//! The restarts that are under way. A second one would stop the process that the first is starting.

use std::{collections::HashMap, time::Duration};

use heartprobe_values::duration::show as show_duration;
use prometheus::IntCounter;
use tokio::{
    task::{Id, JoinSet},
    time::{sleep, timeout},
};

use super::RestartConfig;
use crate::{
    agent::service::ServiceWatch,
    checks::{Failure, Fault, is_starting, unit_property},
};

/// How long a restart may take, unless its `wait` is longer.
const TIME_LIMIT: Duration = Duration::from_mins(10);

/// How often a unit that is starting is looked at.
const START_POLL: Duration = Duration::from_secs(1);

/// What the log adds when `systemctl` fails. Its exit code does not tell whether it was allowed.
const SYSTEMD_ADVICE: &str =
    "; if systemd does not allow it, add a rule for polkit: /usr/share/heartprobe/polkit.rules";

/// The restarts that are under way. They outlive a reload.
#[derive(Debug, Default)]
pub struct RunningRestarts {
    tasks: JoinSet<()>,
    running: HashMap<Id, Restart>,
}

/// One restart.
#[derive(Debug)]
pub struct Restart {
    service: String,
    argv: Vec<String>,
}

impl Restart {
    /// Returns whether it restarts this service. Several services can check one unit.
    pub fn covers(&self, service: &ServiceWatch) -> bool {
        let is_same = |restart: &RestartConfig| restart.command.argv == self.argv;
        service.name == self.service || service.on_failure().is_some_and(is_same)
    }
}

impl RunningRestarts {
    /// Returns whether this service is being restarted.
    pub fn cover(&self, service: &ServiceWatch) -> bool {
        self.running.values().any(|restart| restart.covers(service))
    }

    /// Begins a restart. It increments one of `counters`: the first on failure, else the second.
    pub fn start(&mut self, service: &str, config: RestartConfig, counters: [IntCounter; 2]) {
        let restart = Restart {
            service: service.into(),
            argv: config.command.argv.clone(),
        };
        let task = self.tasks.spawn(run(service.into(), config, counters));
        self.running.insert(task.id(), restart);
    }

    /// Waits for the end of a restart; `None` if none is under way. Can be cancelled.
    pub async fn next_end(&mut self) -> Option<Restart> {
        let ended = self.tasks.join_next_with_id().await?;
        let task = ended.map_or_else(|panic| panic.id(), |(task, ())| task);
        self.running.remove(&task)
    }
}

/// Runs the command, and logs the first lines of its standard error.
async fn run(name: String, config: RestartConfig, counters: [IntCounter; 2]) {
    let RestartConfig {
        command,
        unit,
        limits,
    } = config;
    let limit = limits.wait.max(TIME_LIMIT);
    // A start that systemd has begun, as after a boot, takes the place of this restart,
    // unless it fails.
    if let Some(unit) = unit
        && is_starting(&unit).await
    {
        tracing::warn!(service = %name, "{name} is not restarted yet, because systemd is starting {unit}");
        let started = async {
            while is_starting(&unit).await {
                sleep(START_POLL).await;
            }
        };
        // After a timeout, the checks decide again.
        let _ = timeout(limit, started).await;
        let state = unit_property(&unit, "ActiveState").await;
        if !matches!(state.as_deref(), Some("failed" | "inactive")) {
            return;
        }
    }
    let argv = command.argv.join(" ");
    let failures = limits.failures;
    tracing::warn!(service = %name, "restarting {name} by {argv}: at least {failures} checks in a row have failed");
    let errors = format!("restart of {name}");
    let error = match timeout(limit, command.run_and_log(Some(errors))).await {
        Ok(Ok(())) => None,
        Ok(Err(Failure::Broken(exit @ Fault::Exit(_)))) if command.program() == "systemctl" => {
            Some(format!("{exit}{SYSTEMD_ADVICE}"))
        }
        Ok(Err(Failure::Broken(fault))) => Some(fault.to_string()),
        Ok(Err(Failure::Unclear(why))) => Some(why),
        Err(_) => Some(format!("not done within {}", show_duration(limit))),
    };
    if let Some(why) = &error {
        tracing::error!(service = %name, "cannot restart {name}: {argv}: {why}");
    } else {
        tracing::info!(service = %name, "{name} was restarted");
    }
    counters[usize::from(error.is_none())].inc();
}
