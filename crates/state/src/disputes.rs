//! Targets that some monitors of a cluster reach and others do not.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use heartprobe_core::time::Moment;
use probe_common::index::TargetIndex;

/// The targets that monitors disagree about. Written by the publisher, read by everyone.
#[derive(Debug, Default)]
pub struct Disputes(Mutex<HashMap<TargetIndex, Dispute>>);

#[derive(Debug)]
struct Dispute {
    /// When it began.
    since: Moment,
    is_reported: bool,
}

impl Disputes {
    /// Notes whether monitors disagree about a target at `now`.
    pub fn set(&self, target: TargetIndex, is_disputed: bool, now: Moment) {
        let mut disputes = self.lock();
        if is_disputed {
            disputes.entry(target).or_insert(Dispute {
                since: now,
                is_reported: false,
            });
        } else {
            disputes.remove(&target);
        }
    }

    /// Returns since when monitors disagree about each target, as of now: the publisher must not wait for a reader.
    pub fn all(&self) -> HashMap<TargetIndex, Moment> {
        let disputes = self.lock();
        let since = disputes
            .iter()
            .map(|(&target, dispute)| (target, dispute.since));
        since.collect()
    }

    /// Returns the targets whose dispute `lasts`, given since when, each once.
    pub fn report(&self, lasts: impl Fn(TargetIndex, Moment) -> bool) -> Vec<TargetIndex> {
        let mut disputes = self.lock();
        let new = disputes
            .iter_mut()
            .filter(|(_, dispute)| !dispute.is_reported);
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
