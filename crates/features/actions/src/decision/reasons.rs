//! Why a rule acts on a target or service.

use heartprobe_live::overview::SubjectReading;
use heartprobe_verdicts::verdict::State;

use crate::{ActionRule, ReportedState};

impl ActionRule {
    /// Returns why it acts on a subject: the state, else loss, else maintenance. `None`: it does not.
    pub(crate) fn reason(
        &self,
        state: State,
        is_lossy: bool,
        in_maintenance: bool,
    ) -> Option<ReportedState> {
        let reasons = [
            Some(state.into()),
            is_lossy.then_some(ReportedState::Lossy),
            in_maintenance.then_some(ReportedState::Maintenance),
        ];
        reasons
            .into_iter()
            .flatten()
            .find(|reason| self.states.contains(reason))
    }

    /// Returns the same from a reading.
    pub(crate) fn reason_for(&self, known: &SubjectReading<'_>) -> Option<ReportedState> {
        self.reason(
            known.verdict.state(),
            known.loss.is_some(),
            known.maintenance.is_some(),
        )
    }

    /// Returns whether the rule skips a subject until the maintenance of its host has ended.
    pub(crate) fn waits(&self, in_maintenance: bool) -> bool {
        in_maintenance
            && !self.states.contains(&ReportedState::Maintenance)
            && !self.action.policy().steers
    }

    /// Returns whether an action may start on a subject, for the first time or again. One that is `unknown` stays as it is.
    pub(crate) fn may_begin(&self, known: &SubjectReading<'_>) -> bool {
        !self.waits(known.maintenance.is_some())
            && (self.reason_for(known).is_some() || !known.verdict.state().is_up())
    }
}
