//! The replies that show a link to work, for all probers. An answer to ARP or neighbour discovery
//! is one too, so the hosts behind a live gateway are judged at once even if all are dead.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use heartprobe_time::Moment;
use probe_common::index::InterfaceIndex;

use super::TRIAL;

/// When a recent reply arrived by each interface.
#[derive(Debug, Default)]
pub struct LinkReplies(Mutex<BTreeMap<InterfaceIndex, Moment>>);

impl LinkReplies {
    /// Notes that an interface has carried a reply `at` that time.
    pub fn note(&self, interface: InterfaceIndex, at: Moment) {
        let mut replies = self.lock();
        if let Some(last) = replies.get_mut(&interface) {
            *last = at.max(*last);
            return;
        }
        // The interfaces of containers come and go.
        replies.retain(|_, last| at < *last + TRIAL);
        replies.insert(interface, at);
    }

    /// Returns the last reply of each interface.
    pub fn all(&self) -> BTreeMap<InterfaceIndex, Moment> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<InterfaceIndex, Moment>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
