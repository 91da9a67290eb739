//! The restarts that agents have reported, on their way from the receiver to the log of actions.

use std::sync::{Mutex, PoisonError};

use heartprobe_fleet::ServiceId;
use heartprobe_verdicts::agent_note::RestartPhase;
use tokio::sync::Notify;

/// How many reports may wait. Further ones are dropped, as a packet might have been.
const MAX_WAITING: usize = 100_000;

/// One step of a restart by `on_failure`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentRestart {
    /// The restarted service.
    pub service: ServiceId,
    /// What happened.
    pub step: RestartPhase,
    /// When it happened, ms since the Unix epoch by the monitor's clock.
    pub time: u64,
    /// Tells the restarts of one service apart. All monitors get the same number from the agent.
    pub number: u64,
}

/// A queue of reports, which `Extensions::board` returns. A report may be in it several times.
#[derive(Debug, Default)]
pub struct AgentRestarts {
    waiting: Mutex<Vec<AgentRestart>>,
    added: Notify,
}

impl AgentRestarts {
    /// Adds a report, unless the queue is full.
    pub fn push(&self, restart: AgentRestart) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.len() < MAX_WAITING {
            waiting.push(restart);
        }
        self.added.notify_one();
    }

    /// Waits until a report may have been added.
    pub async fn until_added(&self) {
        self.added.notified().await;
    }

    /// Removes and returns all reports, oldest first.
    pub fn take(&self) -> Vec<AgentRestart> {
        std::mem::take(&mut self.waiting.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
