//! The past of one service on all its hosts.
//!
//! The roster lists only hosts. A host counts while it is listed and has the service, which it has
//! from the beginning unless an event adds it.

use std::{collections::HashMap, ops::Range};

use heartprobe_live::snapshot::Snapshot;
use heartprobe_verdicts::{
    availability::{LapseKind, StateChange, StateTimeline},
    verdict::State,
};

use super::timelines::Timelines;
use crate::cohorts::WholeFleet;

/// The events that add a host and its services lie within this time, ms.
const SAME_ADDITION: u64 = 10_000;

/// The timelines of one service, by the numbers of its hosts.
#[derive(Debug)]
pub(super) struct ServiceHistory {
    pub name: Box<str>,
    timelines: Timelines,
    /// Its state on the hosts that have it now.
    states: HashMap<u32, State>,
    /// When discovery added the hosts whose service has not been added yet.
    discovered: HashMap<u32, u64>,
}

impl ServiceHistory {
    pub fn new(name: &str, whole: &WholeFleet, snapshot: &Snapshot<'_>) -> Self {
        let services = whole.fleet.services();
        let states = services
            .filter(|(_, service)| *service.name == *name)
            .map(|(index, service)| (service.target.0, whole.service_state(index, snapshot)));
        Self {
            name: name.into(),
            timelines: Timelines::default(),
            states: states.collect(),
            discovered: HashMap::new(),
        }
    }

    /// Notes that discovery has added a host, whose service then has time to start.
    pub fn discover(&mut self, host: u32, at: u64) {
        self.discovered.insert(host, at);
    }

    pub fn change(
        &mut self,
        host: u32,
        change: StateChange,
        lapse: Option<LapseKind>,
        gaps: &[Range<u64>],
    ) {
        self.timelines.change(host, change, lapse, gaps);
        let discovered = change.from.is_none().then(|| self.discovered.remove(&host));
        if discovered.flatten().is_some_and(|at| change.at < at + SAME_ADDITION) {
            self.timelines.get_mut(host).begin_boot();
        }
    }

    /// Applies the addition of a service that was new at the monitor's start. A copy from a peer
    /// that was running meanwhile may have added it already.
    pub fn add_at_start(&mut self, host: u32, change: StateChange, gaps: &[Range<u64>]) {
        if self.timelines.contains(host) {
            let timeline = self.timelines.get_mut(host);
            remove_at_stop(timeline, gaps, change.at);
            if timeline.removed().is_none() {
                return;
            }
        }
        self.change(host, change, None, gaps);
    }

    /// Returns the cause of the service's last change on a host.
    pub fn last_cause(&mut self, host: u32) -> u32 {
        self.timelines.get_mut(host).cause()
    }

    /// Returns the hosts on which the service has events, or is not up now.
    pub fn eventful(&self) -> Vec<u32> {
        let not_up = self.states.iter().filter(|&(_, &state)| state != State::Up);
        let mut hosts = self.timelines.numbers();
        hosts.extend(not_up.map(|(&host, _)| host));
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// Returns the hosts that have the service now.
    pub fn hosts(&self) -> impl Iterator<Item = u32> {
        self.states.keys().copied()
    }

    /// Returns the timeline of the service on a host, up to `now`.
    pub fn timeline(&self, host: u32, now: u64, gaps: &[Range<u64>]) -> StateTimeline {
        let mut timeline = self.timelines.get(host);
        let state = self.states.get(&host);
        if state.is_none() {
            remove_at_stop(&mut timeline, gaps, u64::MAX);
        }
        timeline.end(state.copied().unwrap_or(State::Up), now, gaps);
        timeline
    }
}

/// Removes a service that was gone before `missed`, unless an event has removed it. It left while
/// the monitor was stopped, and the first stop after its last change is taken for that one.
fn remove_at_stop(timeline: &mut StateTimeline, gaps: &[Range<u64>], missed: u64) {
    let last = timeline.last_change();
    if timeline.removed().is_none()
        && let Some(stop) = gaps.iter().position(|gap| gap.start >= last && gap.end > last)
        && gaps[stop].end < missed
    {
        let at = gaps[stop].start;
        timeline
            .change(StateChange { at, from: Some(State::Up), to: None, cause: 0 }, &gaps[..stop]);
    }
}

#[cfg(test)]
mod tests;
