//! Reads the facts that older releases keep only in words. The words here must not change.

use crate::{Headline, IncidentKind, IncidentScope, Release};

/// The label that every incident of a real job has.
const JOB_NAME: &str = "job_name";

impl Headline {
    /// Reverses [`Self::downgrade`].
    pub fn upgrade(&mut self) {
        let name = self.labels.get(JOB_NAME);
        if let IncidentScope::Job(job) = &self.scope
            && !name.is_some_and(|name| job.ends_with(name))
            && let Some((kind, id)) = job.split_once(": ")
            && let Some(kind) = IncidentKind::from_name(kind)
            && !Release::V0_2.knows(kind)
        {
            (self.kind, self.scope) = (kind, IncidentScope::of_finding(kind, id.to_owned()));
        }
    }
}
