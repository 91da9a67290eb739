//! Parents: the silence of a target that is reached only through something dead proves nothing, nor does that of its services.

use std::sync::Arc;

use heartprobe_fleet::ParentState;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{
    session::{Silence, SilenceLimits},
    verdict::{PingState, State},
};
use probe_common::index::{ClassIndex, TargetIndex};

use super::witnesses::Witnesses;
use crate::{
    context::Context,
    timing::{GRACE, IDLE, JUDGE_DELAY},
};

/// How silent a parent is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParentSilence {
    /// It answers.
    None,
    /// It has missed pings or beats. The next ones show whether it is dead.
    Missed,
    /// It is dead, or itself behind something dead.
    Dead,
}

/// What the prober knows about the parents of its targets.
#[derive(Clone, Copy)]
pub(crate) struct Parents<'a> {
    pub(super) context: &'a Context,
    pub(super) witnesses: &'a Witnesses,
}

impl Parents<'_> {
    /// Returns whether a dead target may have fallen silent together with parents that were pinged later. A live parent answers within
    /// two of its intervals, and the target's missed pings keep counting only while a parent answers.
    pub(crate) fn may_have_died_with_parents(&self, dead: PingState, class: ClassIndex) -> bool {
        let dead_class = &self.context.fleet.classes[class.get()];
        let further = dead.missed.saturating_sub(dead_class.policy.dead_after);
        let dead_for = dead_class.interval.saturating_mul(further);
        let mut parents = self.context.fleet.parents(class).iter().flatten();
        parents.any(|&parent| {
            let class = self.context.row(parent).class();
            dead_for <= 2 * self.context.fleet.classes[class.get()].interval
        })
    }

    /// Returns the name of the dead target that hides those of this class, if all of their parents are dead or hidden.
    pub(crate) fn dead_parent(&self, class: ClassIndex) -> Option<Arc<str>> {
        let state = |parent| self.parent_state(parent, ParentState::Unknown);
        let dead = self.context.fleet.target(self.context.fleet.cut_off_by(class, &state)?)?;
        Some(self.context.fleet.id_of(dead).target)
    }

    /// Returns how long a service of this host must be silent to be dead, ns. Returns `None` while the host is silent behind
    /// dead parents, because silence then proves nothing.
    ///
    /// The host and its parents may have fallen silent together with the service. So the service is dead only once a parent is known
    /// to be alive, or if the host `answered` after the beats were overdue.
    pub(crate) fn fatal_silence(
        &self,
        host: TargetIndex,
        answered: Moment,
        silence: Silence,
        limits: SilenceLimits,
        now: Moment,
    ) -> Option<u64> {
        let class = self.context.row(host).class();
        let parents = self.context.fleet.parents(class);
        let is_overdue = silence.beat.is_none_or(|age| age >= limits.overdue);
        let outlived = answered + silence.counted >= now + limits.overdue;
        if !is_overdue || parents.is_empty() || outlived {
            return Some(limits.timeout);
        }
        // A dead parent may only ignore pings. The host's next ping shows whether it is cut off.
        let pings = self.context.observed.target_states.get(host);
        let answers = self.context.fleet.classes[class.get()].pinged
            && pings.state.is_up()
            && now.since(answered) <= self.time_to_notice(host);
        let known = match self.silence(class) {
            ParentSilence::Dead if !answers => return None,
            ParentSilence::Dead | ParentSilence::Missed => silence.counted + nanos(IDLE),
            ParentSilence::None => {
                let parents = parents.iter().flatten();
                let noticed = parents.map(|&parent| self.time_to_notice(parent)).max();
                limits.interval + noticed.unwrap_or(0)
            }
        };
        Some(limits.timeout.max(known))
    }

    /// Returns the longest time until the silence of a parent is noticed, ns.
    fn time_to_notice(&self, parent: TargetIndex) -> u64 {
        let class = self.context.row(parent).class();
        let class = &self.context.fleet.classes[class.get()];
        let first = if class.pinged {
            (class.interval + class.timeout).as_nanos() as u64
        } else {
            let services = class.services.iter();
            let overdue = services.map(|service| service.policy.limits(0).overdue);
            overdue.min().unwrap_or(0)
        };
        // A ping can be sent late by `JUDGE_DELAY`, and judged late by `JUDGE_DELAY` and `GRACE`.
        first + 2 * nanos(JUDGE_DELAY) + nanos(GRACE)
    }

    /// Returns the silence of the parent that is the least silent.
    pub(crate) fn silence(&self, class: ClassIndex) -> ParentSilence {
        let is_cut_off = |if_missed| {
            let state = |parent| self.parent_state(parent, if_missed);
            self.context.fleet.cut_off_by(class, &state).is_some()
        };
        if !is_cut_off(ParentState::Down) {
            ParentSilence::None
        } else if is_cut_off(ParentState::Unknown) {
            ParentSilence::Dead
        } else {
            ParentSilence::Missed
        }
    }

    /// A parent that is silent, but not dead yet, gets the state `if_missed`.
    fn parent_state(&self, parent: TargetIndex, if_missed: ParentState) -> ParentState {
        let class_index = self.context.row(parent).class();
        let class = &self.context.fleet.classes[class_index.get()];
        let dead_after = class.policy.dead_after;
        let states = &self.context.observed.target_states;
        let pings = states.get(parent);
        let opinion = states.opinion(parent);
        if opinion.state == State::Dead {
            return ParentState::Down;
        }
        let is_silent =
            if class.pinged { pings.missed > 0 } else { opinion.state == State::Critical };
        let rejects_pings = opinion.state == State::Zombie && pings.state == State::Dead;
        let is_alive = rejects_pings
            || opinion.beats == Some(true)
            || self.witnesses.prove_life(parent, dead_after);
        if is_alive || !is_silent && opinion.state != State::Unknown {
            return ParentState::Alive;
        }
        // An announced restart is all that keeps the parent from being dead.
        if pings.missed >= dead_after {
            return ParentState::Down;
        }
        if is_silent { if_missed } else { ParentState::Unknown }
    }
}

#[cfg(test)]
mod tests;
