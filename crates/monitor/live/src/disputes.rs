//! Targets that some monitors of a cluster reach and others do not.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use heartprobe_time::Moment;
use probe_common::index::TargetIndex;

/// The targets that monitors disagree about. Written by the publisher, read by everyone.
#[derive(Debug, Default)]
pub struct Disputes(Mutex<HashMap<TargetIndex, Dispute>>);

#[derive(Debug)]
struct Dispute {
    /// When it began.
    since: Moment,
    /// The names of the monitors that do not reach the target.
    missed_by: Arc<str>,
    is_reported: bool,
}

impl Disputes {
    /// Records which monitors cannot reach a target that others reach. `None` ends the dispute.
    pub fn set(&self, target: TargetIndex, missed_by: Option<Arc<str>>, now: Moment) {
        let mut disputes = self.lock();
        let before = disputes.remove(&target);
        if let Some(missed_by) = missed_by {
            let (since, is_reported) =
                before.map_or((now, false), |before| (before.since, before.is_reported));
            let dispute = Dispute { since, missed_by, is_reported };
            disputes.insert(target, dispute);
        }
    }

    /// Returns the names of the monitors that miss a target, if others reach it.
    pub fn missed_by(&self, target: TargetIndex) -> Option<Arc<str>> {
        Some(self.lock().get(&target)?.missed_by.clone())
    }

    /// Returns the start of each dispute. It is a copy, so that the publisher never waits for a reader.
    pub fn all(&self) -> HashMap<TargetIndex, Moment> {
        let disputes = self.lock();
        let since = disputes.iter().map(|(&target, dispute)| (target, dispute.since));
        since.collect()
    }

    /// Returns the disputed targets for which `lasts(target, start)` holds. Each dispute is returned only once.
    pub fn report(&self, lasts: impl Fn(TargetIndex, Moment) -> bool) -> Vec<TargetIndex> {
        let mut disputes = self.lock();
        let new = disputes.iter_mut().filter(|(_, dispute)| !dispute.is_reported);
        let lasting = new.filter(|(target, dispute)| lasts(**target, dispute.since));
        let reported = lasting.map(|(&target, dispute)| {
            dispute.is_reported = true;
            target
        });
        reported.collect()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<TargetIndex, Dispute>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
