//! Plans the next fleet on a separate thread, because a million targets would block the daemon's event loop for too long.

mod inputs;

use std::{
    io,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use heartprobe_feature::worker::Worker;
use heartprobe_fleet::Fleet;
use heartprobe_os::{memory, supervisor, threads};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

pub use self::inputs::{DesiredFleet, Plan, PlanInputs, PlanResult};
use super::loading;

/// How often free memory is returned to the system. Plans, saves and outages each leave some behind.
const TRIM_INTERVAL: Duration = Duration::from_secs(10);

enum PlanTask {
    Plan(Box<(PlanInputs, DesiredFleet)>),
    /// To free a million targets takes long, too.
    Free(Arc<Fleet>),
}

/// The thread that plans. It ends when this is dropped.
pub struct Planner {
    tasks: Worker<PlanTask>,
    plans: UnboundedReceiver<PlanResult>,
}

impl Planner {
    /// Starts the thread.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start() -> io::Result<Self> {
        let (ready, plans) = unbounded_channel();
        let tasks = Worker::start("planner", Duration::ZERO, move |inbox| run(&inbox, &ready))?;
        Ok(Self { tasks, plans })
    }

    /// Begins to plan; one plan at a time.
    pub fn begin(&self, inputs: PlanInputs, desired: DesiredFleet) {
        // The receiver of the plan notices that the thread has ended.
        self.tasks.send(PlanTask::Plan(Box::new((inputs, desired))));
    }

    /// Frees a fleet that is probed no more.
    pub fn free(&self, fleet: Arc<Fleet>) {
        self.tasks.send(PlanTask::Free(fleet));
    }

    /// Waits for the plan.
    ///
    /// # Errors
    /// When the thread has ended, which only a panic can cause.
    pub async fn ready(&mut self) -> anyhow::Result<PlanResult> {
        let plan = self.plans.recv().await;
        plan.ok_or_else(|| anyhow::anyhow!("the thread that plans the fleet has ended"))
    }
}

fn run(tasks: &mpsc::Receiver<PlanTask>, ready: &UnboundedSender<PlanResult>) {
    threads::yield_to_probers();
    let mut trimmed = Instant::now();
    loop {
        if trimmed.elapsed() >= TRIM_INTERVAL {
            memory::trim();
            trimmed = Instant::now();
        }
        let task = match supervisor::receive(tasks, TRIM_INTERVAL.saturating_sub(trimmed.elapsed()))
        {
            Ok(task) => task,
            Err(mpsc::RecvTimeoutError::Disconnected) => return,
            Err(mpsc::RecvTimeoutError::Timeout) => continue,
        };
        match task {
            PlanTask::Plan(plan) => {
                let (inputs, desired) = *plan;
                let plan = inputs.plan(desired);
                if let Ok(plan) = &plan {
                    loading::grow(inputs.pages.as_deref(), &plan.stages);
                }
                if ready.send(plan).is_err() {
                    return;
                }
            }
            PlanTask::Free(fleet) => drop(fleet),
        }
    }
}
