//! Deaths that wait for the end of a mass failure, where the configuration has `mass_failure: hold`.

use std::collections::HashMap;

use heartprobe_fleet::Class;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, mass_failure::MassFailureMode, verdict::State};
use probe_common::index::TargetIndex;

use super::{Publisher, TargetOrService};

/// The held deaths, by target or service.
pub(super) type DeferredDeaths = HashMap<TargetOrService, DeferredDeath>;

#[derive(Debug)]
pub(super) struct DeferredDeath {
    cause: Cause,
    /// When the failure was seen to be over.
    over: Option<Moment>,
}

impl Publisher {
    /// Returns the verdict to publish instead of a new one: a death within a mass failure becomes `unknown`. In a cluster, the
    /// votes decide.
    pub(super) fn defer_death(
        &mut self,
        number: TargetOrService,
        state: State,
        cause: Cause,
    ) -> (State, Cause) {
        self.deferred.remove(&number);
        if state != State::Dead || self.cluster.is_some() {
            return (state, cause);
        }
        let failure = self
            .silent_host(number)
            .and_then(|host| self.suspects.explain_death(&self.live, &self.fleet, host));
        let Some(failure) = failure else {
            return (state, cause);
        };
        self.wait_for_end(number, cause);
        (State::Unknown, Cause::MassFailure(failure))
    }

    /// Holds a death until its mass failure ends.
    pub(super) fn wait_for_end(&mut self, number: TargetOrService, cause: Cause) {
        let deferred = DeferredDeath { cause, over: None };
        self.deferred.insert(number, deferred);
    }

    /// Marks held hosts dead once their mass failure has ended and they have had time to reply.
    pub(super) fn judge_deferred(&mut self, now: Moment) {
        // Routes or maintenance may have changed since the last verdict.
        self.suspects.update(&self.live, &self.fleet);
        if self.deferred.is_empty() {
            return;
        }
        let mut deferred = std::mem::take(&mut self.deferred);
        let due = deferred.extract_if(|&number, death| {
            let host = self.silent_host(number);
            if host.is_some_and(|target| self.suspects.covers(&self.fleet, target)) {
                death.over = None;
                return false;
            }
            let over = *death.over.get_or_insert(now);
            let time = self.class_of(number).map(|class| class.time_to_miss(2));
            time.is_none_or(|time| u128::from(now.since(over)) >= time.as_nanos())
        });
        let due: Vec<_> = due.collect();
        self.deferred = deferred;
        for (number, death) in due {
            self.judge(number, State::Dead, death.cause, now);
        }
        self.finish();
    }

    /// Returns the host whose death waits for the end of a mass failure: the target itself, or the silent one that a service is
    /// on.
    fn silent_host(&self, number: TargetOrService) -> Option<TargetIndex> {
        let holds = |class: &Class| class.mass_failure == MassFailureMode::Hold;
        let host = number.target_index(&self.fleet)?;
        let is_silent = matches!(number, TargetOrService::Target(_))
            || !matches!(
                self.live.observed.target_states.opinion(host).state,
                State::Up | State::Overloaded | State::Zombie
            );
        (is_silent && self.class_of(number).is_some_and(holds)).then_some(host)
    }
}
