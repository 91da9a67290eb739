//! The causes of events about the whole fleet, which the history keeps. A verdict alone has no room for names and paths.

use heartprobe_live::{shared_fleet::JudgedFleet, verdicts::Verdict};
use heartprobe_os::clock;
use heartprobe_verdicts::{cause::Cause, verdict::State};

use super::{Publisher, TargetOrService};

impl Publisher {
    /// Returns the cause of a new verdict in the whole fleet. Without a verdict, the target or service was removed.
    pub(super) fn shared_cause(
        &self,
        judged: &JudgedFleet,
        number: TargetOrService,
        verdict: Option<Verdict>,
    ) -> Cause {
        let Some(verdict) = verdict else {
            return Cause::Removed;
        };
        let fleet = &judged.fleet;
        let state = verdict.state();
        let cause = number.cause(verdict, fleet, &judged.service_verdicts);
        let TargetOrService::Target(index) = number else {
            return cause;
        };
        if matches!(state, State::Up | State::Pending) {
            return cause;
        }
        let parent_state = |parent| judged.verdicts.get(parent).of_parent(fleet, parent);
        if state == State::Unknown
            && let Some(host) = fleet.target(index)
            && let Some(parent) = fleet.cut_off_by(host.class, &parent_state)
            && let Some(parent) = fleet.target(parent)
        {
            return Cause::Behind(fleet.id_of(parent).target);
        }
        let row = fleet
            .target(index)
            .and_then(|target| self.cluster.as_ref()?.find(fleet.key_of(target)));
        match row.map(|row| TargetOrService::of_row(row, &self.live)) {
            Some(TargetOrService::Target(target)) => {
                self.live.published.causes.complete(target, cause)
            }
            _ => cause,
        }
    }

    /// Publishes for the whole fleet where the path to one of this monitor's dead targets ends.
    pub(super) fn publish_shared_path_end(&self, number: TargetOrService, cause: &Cause) {
        if let Some(shared) = self.live.shared.get()
            && let Some(event) = self.event(
                &self.fleet,
                number,
                [Some(State::Dead); 2],
                cause.clone(),
                clock::monotonic(),
            )
        {
            shared.events.publish(event);
        }
    }
}
