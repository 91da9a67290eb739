//! Compares the configuration with the current fleet, for the log, `status` and `reload`. That
//! reads every target and the disk, so it has a thread of its own.

use std::{
    collections::HashSet,
    io,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use heartprobe_config::fit::FleetChecks;
use heartprobe_feature::worker::Worker;
use heartprobe_fleet::Fleet;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::{supervisor, threads};
use heartprobe_web::{ReloadReport, ReloadRequest};
use tokio::{sync::oneshot, time::timeout};

/// How often it looks again without a change, because a missing program may have been installed.
const INTERVAL: Duration = Duration::from_mins(1);

/// After a comparison it rests for this many times as long, unless a reload is waiting.
const REST: u32 = 100;

/// How long the answer to a reload waits. The folder of a list or a program may hang.
const RELOAD_WAIT: Duration = Duration::from_secs(10);

struct Task {
    checks: Arc<FleetChecks>,
    fleet: Arc<Fleet>,
    reload: Option<oneshot::Sender<Arc<Vec<String>>>>,
}

/// The thread that compares. It ends when this is dropped.
pub struct ConfigWarnings {
    /// Those of the current configuration.
    pub checks: Arc<FleetChecks>,
    tasks: Worker<Task>,
}

impl ConfigWarnings {
    pub fn start(checks: FleetChecks, metrics: Arc<MonitorMetrics>) -> io::Result<Self> {
        let tasks = Worker::start("warnings", Duration::ZERO, move |inbox| run(&inbox, &metrics))?;
        Ok(Self { checks: checks.into(), tasks })
    }

    /// Has a new fleet compared.
    pub fn update(&self, fleet: &Arc<Fleet>) {
        self.tasks.send(Task { checks: self.checks.clone(), fleet: fleet.clone(), reload: None });
    }

    /// Has the fleet of a reload compared, and then answers the reload with the warnings.
    pub fn answer(&self, fleet: &Arc<Fleet>, mut report: ReloadReport, answer: ReloadRequest) {
        let (reload, warnings) = oneshot::channel();
        let checks = self.checks.clone();
        self.tasks.send(Task { checks, fleet: fleet.clone(), reload: Some(reload) });
        tokio::spawn(async move {
            if let Ok(Ok(warnings)) = timeout(RELOAD_WAIT, warnings).await {
                report.warnings.extend(warnings.iter().cloned());
            }
            // The client may have gone.
            let _ = answer.send(Ok(report));
        });
    }
}

fn run(inbox: &mpsc::Receiver<Task>, metrics: &MonitorMetrics) {
    threads::yield_to_probers();
    let mut newest: Option<Task> = None;
    let mut rested = Instant::now();
    let mut due = rested + INTERVAL;
    loop {
        match supervisor::receive(inbox, due.saturating_duration_since(Instant::now())) {
            Ok(task) => {
                let may_wait = task.reload.is_none() && Instant::now() < rested;
                newest = Some(task);
                if may_wait {
                    due = rested;
                    continue;
                }
            }
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) => return,
        }
        let started = Instant::now();
        if let Some(task) = &mut newest {
            compare(task, metrics);
        }
        rested = Instant::now() + started.elapsed().min(INTERVAL / REST) * REST;
        due = Instant::now() + INTERVAL;
    }
}

fn compare(task: &mut Task, metrics: &MonitorMetrics) {
    // A list that is still loading may have the targets that a rule means.
    let is_complete = task.fleet.awaited_list().is_none();
    let warnings = if is_complete { task.checks.warnings(task.fleet.whole()) } else { Vec::new() };
    let warnings = Arc::new(warnings);
    let before = metrics.config_warnings.swap(warnings.clone());
    let before: HashSet<_> = before.iter().collect();
    for warning in warnings.iter().filter(|warning| !before.contains(warning)) {
        tracing::warn!("{warning}");
    }
    if let Some(reload) = task.reload.take() {
        // It may have stopped waiting.
        let _ = reload.send(warnings);
    }
}
