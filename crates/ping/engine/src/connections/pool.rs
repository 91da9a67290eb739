//! The threads for one kind of probe. There are as many as the work needs, up to one for each core.

use std::sync::Arc;

use heartprobe_fleet::{Fleet, mix};

use super::worker::{Batch, DueProbe, Worker};

/// The share of their time for which threads may be busy, in percent. Beyond it, probes wait for
/// each other, and their round-trip times grow.
const MAX_LOAD: u32 = 60;

/// The threads of one lane.
#[derive(Default)]
pub(super) struct Pool {
    pub(super) workers: Vec<Worker>,
}

impl Pool {
    pub(super) fn needs_thread(&self) -> bool {
        let Some(first) = self.workers.first() else {
            return true;
        };
        // A new thread has no load yet, so the next one waits for its first figure.
        self.workers.len() < first.load().cores()
            && self.workers.iter().all(|worker| worker.load().percent() > MAX_LOAD)
    }

    /// Hands probes over. Those of one target go to one thread, so that they end in order.
    pub(super) fn submit(&self, fleet: &Arc<Fleet>, traffic_class: u8, mut probes: Vec<DueProbe>) {
        for (number, worker) in self.workers.iter().enumerate() {
            let is_own = |due: &mut DueProbe| {
                mix(due.target.get() as u64) as usize % self.workers.len() == number
            };
            let probes: Vec<_> = probes.extract_if(.., is_own).collect();
            if !probes.is_empty() {
                worker.submit(Batch { fleet: fleet.clone(), traffic_class, probes });
            }
        }
    }
}
