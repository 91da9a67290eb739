//! One service of an agent, for the simulator of whole monitors. The simulator takes the place of
//! the agent's loop, its checks and its restart commands.

use std::time::Duration;

use heartprobe_os::clock;
use heartprobe_verdicts::{
    agent_note::RestartPhase,
    beat_sequence::{BeatSequence, HostHealth},
};
use probe_common::wire::Message;
use tokio::time::Instant;

use super::{metrics::Metrics, service::ServiceWatch};
use crate::{
    checks::{CheckResult, Failure, Fault},
    config::ServiceConfig,
};

/// How the program of a check ends.
#[derive(Clone, Copy, Debug)]
pub enum SimulatedCheck {
    /// It exits with this status.
    Exits(i32),
    /// It runs into its timeout.
    Hangs,
}

/// A service whose checks and restarts are simulated.
pub struct SimulatedService {
    watch: ServiceWatch,
    timeout: Duration,
    metrics: Metrics,
    is_beat_due: bool,
    /// The number of the restart that is under way.
    restart: Option<u64>,
}

impl SimulatedService {
    /// Creates the service of an agent that has just started, and has this `restart_time`.
    pub fn new(config: &ServiceConfig, sequence: BeatSequence, restart_time: Duration) -> Self {
        let now = Instant::now();
        let mut watch = ServiceWatch::new(&config.name, sequence, now);
        watch.configure(config, now + restart_time);
        Self {
            watch,
            timeout: config.timeout,
            metrics: Metrics::new(),
            is_beat_due: false,
            restart: None,
        }
    }

    /// Takes the result of a regular check. Returns whether a restart begins.
    pub fn record_check(&mut self, check: SimulatedCheck) -> bool {
        let outcome = match check {
            SimulatedCheck::Exits(0) => Ok(()),
            SimulatedCheck::Exits(status) => Err(Failure::Broken(Fault::Exit(status))),
            SimulatedCheck::Hangs => Err(Failure::Broken(Fault::TimedOut(self.timeout))),
        };
        let line = String::new();
        let now = Instant::now();
        let result = CheckResult { outcome, line };
        self.is_beat_due |= self.watch.record_check(&result, None, now, &self.metrics);
        let begins = self.restart.is_none() && self.watch.due_restart(None, now).is_some();
        if begins {
            let number = *self.restart.insert(clock::unix_millis());
            self.watch.notes.add_restart(number, RestartPhase::Started, now);
            self.watch.begin_restart(now);
        }
        begins
    }

    /// Lets the command of a restart succeed, if one is under way.
    pub fn end_restart(&mut self) {
        if let Some(number) = self.restart.take() {
            let now = Instant::now();
            self.watch.notes.add_restart(number, RestartPhase::Succeeded, now);
            self.watch.end_restart(false, now);
        }
    }

    /// Returns the notes and the beat to send now. `is_regular`: the beat interval has passed.
    pub fn messages(&mut self, is_regular: bool, health: HostHealth) -> Vec<Message> {
        let now = Instant::now();
        let is_due = self.watch.release_report(now) | std::mem::take(&mut self.is_beat_due);
        let beat = (is_due || is_regular).then(|| self.watch.next_beat(now, health));
        let mut messages = self.watch.due_notes(now, health);
        messages.extend(beat.flatten());
        messages
    }

    /// Returns the beat with which a stopping agent announces its restart, if the service works.
    pub fn restart_beat(&mut self, silence: Duration, health: HostHealth) -> Option<Message> {
        self.watch.restart_beat(silence, Instant::now(), health)
    }
}
