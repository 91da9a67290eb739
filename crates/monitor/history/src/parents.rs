//! Finds out which `unknown` hosts of a cluster are behind a dead parent, because reports count these as down.
//!
//! A vote does not say why it is `unknown`, and a host's observers need not observe its parents. So only the verdicts on the whole
//! fleet give every monitor the same answer.
//!
//! A known fault: the reports of two monitors can differ by up to a minute for a host that was
//! `unknown` before its parent was `dead`. That time is downtime, but it can stay unknown where a
//! period that was copied from another monitor begins or ends.

use std::collections::HashMap;

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_live::{events::Subject, snapshot::Live};
use heartprobe_verdicts::{cause::Cause, verdict::State};

use super::record::PastEvent;

/// If a parent is found dead within this time after its host became `unknown`, the host was cut off all along, ms.
const BACKDATED: u64 = 60_000;

/// The shortest time between two checks of all unexplained hosts, ms. With many hosts, the rate of lookups is the limit.
const CHECK_INTERVAL: u64 = 500;
const CHECKS_PER_MS: u64 = 100;

/// Returns whether an event restates that a host is behind a dead parent. Such an event is
/// backdated, so in a record it can follow the events of a later period.
pub(super) fn is_explanation(event: &PastEvent) -> bool {
    event.id == 0 && event.facts.dead_parent().is_some()
}

/// The `unknown` hosts that have parents but no dead one yet, each with the time at which it became `unknown`.
#[derive(Debug, Default)]
pub(super) struct UnexplainedHosts {
    hosts: HashMap<TargetId, u64>,
    next_check: u64,
}

impl UnexplainedHosts {
    pub fn follow(&mut self, event: &PastEvent, fleet: &Fleet) {
        let is_unexplained =
            event.to == Some(State::Unknown) && event.facts.dead_parent().is_none();
        if !is_unexplained && self.hosts.is_empty() {
            return;
        }
        let Subject::Target(id) = event.subject() else {
            return;
        };
        let has_parents = || {
            let target = fleet.find(&id).and_then(|index| fleet.target(index));
            target.is_some_and(|target| !fleet.parents(target.class).is_empty())
        };
        if is_unexplained && has_parents() {
            self.hosts.insert(id, event.time);
        } else {
            self.hosts.remove(&id);
        }
    }

    /// Returns whether it is time to [explain](Self::explain) at `now`.
    pub fn is_due(&self, now: u64) -> bool {
        // The second bound holds after the clock was set back.
        !self.hosts.is_empty() && (now >= self.next_check || now + BACKDATED < self.next_check)
    }

    /// Restates the hosts that have turned out by `now` to be behind a dead parent, with that cause.
    pub fn explain(&mut self, live: &Live, now: u64) -> Vec<PastEvent> {
        let mut events = Vec::new();
        if self.hosts.is_empty() {
            return events;
        }
        self.next_check = now + (self.hosts.len() as u64 / CHECKS_PER_MS).max(CHECK_INTERVAL);
        let overview = live.overview();
        let state = |index| overview.verdict(index).state();
        self.hosts.retain(|id, &mut since| {
            // Its event of recovery may not have been recorded, as when it was `pending` in between.
            let Some(host) = overview.fleet.find(id).filter(|&host| state(host) == State::Unknown)
            else {
                return false;
            };
            let parent = overview.cut_off_by(host);
            let Some(parent) = parent.and_then(|parent| overview.fleet.target(parent)) else {
                return true;
            };
            let parent = overview.fleet.id_of(parent).target;
            let time = if now < since + BACKDATED { since } else { now };
            let subject = Subject::Target(id.clone());
            let cause = Cause::Behind(parent);
            events.push(PastEvent::new(0, time, &subject, [Some(State::Unknown); 2], &cause));
            false
        });
        events
    }
}
