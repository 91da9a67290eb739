//! Shows a new fleet to readers.

use std::sync::Arc;

use heartprobe_fleet::Fleet;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};

use super::{Publisher, TargetOrService};

impl Publisher {
    /// Publishes a new fleet. A new target is reset to pending before it becomes visible, so that it never shows the state of the
    /// previous owner of its index.
    pub(super) fn set_fleet(&mut self, fleet: Arc<Fleet>, now: Moment) {
        let old = std::mem::replace(&mut self.fleet, fleet);
        self.suspects.follow_fleet(&self.live, [&old, &self.fleet]);
        let fleet = &self.fleet.clone();
        self.live.observed.recent_pings.set_fleet_size(fleet.len());
        let cluster = self.cluster.as_mut();
        let new = cluster.map_or_else(Vec::new, |cluster| cluster.set_fleet(fleet, now));
        let changed: Vec<TargetOrService> = TargetOrService::maybe_changed([&old, fleet])
            .filter(|number| number.name(&old) != number.name(fleet))
            .collect();
        // At the start there may be verdicts of the last run.
        let is_first = old.groups.is_empty();
        if is_first {
            self.last_run.begin_grace(now);
            self.suspects.restore(&self.live, fleet);
        }
        for &number in &changed {
            self.notes.forget(&self.live, number);
            self.note_change(&old, number);
            self.note_change(fleet, number);
            // A free number is pending, unless its new target has brought a verdict of the last run.
            if number.target(&old).is_none()
                && self.state(number) != State::Pending
                && (self.cluster.is_none() || self.restore_opinion(number))
            {
                self.last_run.keep(number.row(&self.live), now);
                continue;
            }
            self.last_run.verdicts.remove(number.row(&self.live));
            self.forget_outages(number);
            // A target that is only renamed keeps its state, and a held death stays held.
            let is_renamed = [&old, fleet].map(|fleet| number.target(fleet).is_some()) == [true; 2];
            if is_renamed && self.deferred.contains_key(&number) {
                continue;
            }
            self.deferred.remove(&number);
            let known = number.target(&old).map(|_| (self.state(number), Cause::Renamed));
            let (state, cause) = known.unwrap_or_else(|| self.first_verdict(number, now));
            self.set(number, state, &cause, now);
            if let TargetOrService::Target(target) = number {
                self.live.published.disputes.set(target, None, now);
            }
        }
        self.metrics.set_groups(&fleet.groups);
        self.live.fleet.store(fleet.clone());
        // Removed targets come first, because a name may have moved to another index.
        for &number in &changed {
            let states = [Some(self.state(number)), None];
            self.publish_event(&old, number, states, Cause::Removed, now);
        }
        let continued = std::mem::take(&mut self.last_run.continued);
        for &number in &changed {
            let Some(target) =
                number.target_index(fleet).filter(|_| number.target(fleet).is_some())
            else {
                self.set(number, State::Pending, &Cause::NoResult, now);
                continue;
            };
            if continued.get(target.get()) == Some(&true) {
                continue;
            }
            let verdict = self.verdict(number);
            let cause = number.cause(verdict, fleet, &self.live.published.service_verdicts);
            self.publish_event(fleet, number, [None, Some(verdict.state())], cause, now);
        }
        for row in new {
            let number = TargetOrService::of_row(row, &self.live);
            // The others may not have it yet. Until they have said so, it is not up.
            if !is_first && self.state(number) == State::Pending {
                self.last_run.keep(row, now);
            }
            self.update_from_cluster(number, now);
        }
        self.set_whole_fleet(now);
        self.live.observed.probers.set_published(fleet.version);
    }

    /// Returns the first verdict on a new target or service. In a sharded cluster, another monitor may have observed it before.
    fn first_verdict(&mut self, number: TargetOrService, now: Moment) -> (State, Cause) {
        let is_shared = self.fleet.part.is_some();
        match is_shared.then(|| self.verdict_of_cluster(number, State::Pending, now)).flatten() {
            Some((state, cause, _)) => (state, cause),
            None => (State::Pending, Cause::NoResult),
        }
    }
}
