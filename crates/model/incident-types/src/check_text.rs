//! The reason of a failed check in the sentence of an incident.

use crate::{Incident, IncidentKind};

impl Incident {
    /// Returns the reason if it takes the place of the cause, which says only that the incident's
    /// one service is dead.
    pub(crate) fn check_as_cause(&self) -> Option<String> {
        let (check, headline) = (self.check.as_ref()?, &self.headline);
        (headline.kind == IncidentKind::Service && headline.is_single() && self.names_check())
            .then(|| check.failure.to_string())
    }

    /// Returns the words that follow the sentence in all other cases.
    pub(crate) fn check_as_clause(&self) -> Option<String> {
        let check = (self.check.as_ref()).filter(|_| self.check_as_cause().is_none())?;
        let lead = match (self.headline.kind, self.peak) {
            (_, 2..) => "most common reason: ",
            (IncidentKind::Flapping, _) => "last reason: ",
            _ => "",
        };
        Some(if self.names_check() {
            format!("{lead}{}", check.failure)
        } else {
            format!("{lead}{check}")
        })
    }

    /// Returns whether the rest of the sentence names the service of the check.
    fn names_check(&self) -> bool {
        let looping = self.crash_loop.as_ref().map(|crashes| &*crashes.service);
        let named = looping.or(self.headline.service.as_deref());
        named == self.check.as_ref().map(|check| &*check.service)
    }
}
