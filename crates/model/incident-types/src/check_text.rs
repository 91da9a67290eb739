//! The reason of a failed check in the sentence of an incident.

use heartprobe_verdicts::check_failure::FailedCheck;

use crate::{Incident, IncidentKind};

impl Incident {
    /// Returns the reason if it takes the place of the cause, which says only that the incident's
    /// one service is dead.
    pub(crate) fn check_as_cause(&self) -> Option<String> {
        let check = self.known_check()?;
        let headline = &self.headline;
        (headline.kind == IncidentKind::Service && headline.is_single() && self.names_check(check))
            .then(|| self.reasons(check))
    }

    /// Returns the words that follow the sentence in all other cases.
    pub(crate) fn check_as_clause(&self) -> Option<String> {
        let check = self.known_check().filter(|_| self.check_as_cause().is_none())?;
        Some(self.reasons(check))
    }

    fn reasons(&self, check: &FailedCheck) -> String {
        let write = |check: &FailedCheck| {
            if self.names_check(check) { check.failure.to_string() } else { check.to_string() }
        };
        if self.relapses() > 0 {
            match (&self.first_check, &self.check) {
                (Some(first), Some(last)) if is_alike(first, last) => {}
                (Some(first), Some(last)) => {
                    let [first, last] = [first, last].map(write);
                    return format!("first reason: {first}; last reason: {last}");
                }
                (Some(first), None) => return format!("first reason: {}", write(first)),
                (None, _) => return format!("last reason: {}", write(check)),
            }
        }
        let lead = match (self.headline.kind, self.peak) {
            (_, 2..) => "most common reason: ",
            (IncidentKind::Flapping, _) => "last reason: ",
            _ => "",
        };
        format!("{lead}{}", write(check))
    }

    /// Returns the current reason, or that of the first outage if a relapse has none.
    fn known_check(&self) -> Option<&FailedCheck> {
        let first = self.first_check.as_ref().filter(|_| self.relapses() > 0);
        self.check.as_ref().or(first)
    }

    /// Returns whether the rest of the sentence names the service of a check.
    fn names_check(&self, check: &FailedCheck) -> bool {
        let looping = self.crash_loop.as_ref().map(|crashes| &*crashes.service);
        looping.or(self.headline.service.as_deref()) == Some(&*check.service)
    }
}

fn is_alike(one: &FailedCheck, other: &FailedCheck) -> bool {
    one.service == other.service && one.failure.reason() == other.failure.reason()
}
