//! The reason of a failed check in the sentence of an incident.

use heartprobe_verdicts::check_failure::FailedCheck;

use crate::{Incident, IncidentKind};

impl Incident {
    /// Returns the reason if it takes the place of the cause, which says only that the incident's
    /// one service is dead.
    pub(crate) fn check_as_cause(&self) -> Option<String> {
        let (check, headline) = (self.check.as_ref()?, &self.headline);
        (headline.kind == IncidentKind::Service && headline.is_single() && self.names_check(check))
            .then(|| self.reasons(check))
    }

    /// Returns the words that follow the sentence in all other cases.
    pub(crate) fn check_as_clause(&self) -> Option<String> {
        let check = (self.check.as_ref()).filter(|_| self.check_as_cause().is_none())?;
        Some(self.reasons(check))
    }

    fn reasons(&self, check: &FailedCheck) -> String {
        let write = |check: &FailedCheck| {
            if self.names_check(check) {
                check.failure.to_string()
            } else {
                check.to_string()
            }
        };
        if let Some(first) = self.replaced_check() {
            let [first, last] = [first, check].map(write);
            return format!("first reason: {first}; last reason: {last}");
        }
        let lead = match (self.headline.kind, self.peak) {
            (_, 2..) => "most common reason: ",
            (IncidentKind::Flapping, _) => "last reason: ",
            _ => "",
        };
        format!("{lead}{}", write(check))
    }

    /// Returns the reason of the first outage, if a relapse has another one.
    fn replaced_check(&self) -> Option<&FailedCheck> {
        let (first, last) = self.first_check.as_ref().zip(self.check.as_ref())?;
        let is_alike =
            first.service == last.service && first.failure.reason() == last.failure.reason();
        (self.relapses() > 0 && !is_alike).then_some(first)
    }

    /// Returns whether the rest of the sentence names the service of a check.
    fn names_check(&self, check: &FailedCheck) -> bool {
        let looping = self.crash_loop.as_ref().map(|crashes| &*crashes.service);
        looping.or(self.headline.service.as_deref()) == Some(&*check.service)
    }
}
