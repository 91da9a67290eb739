//! What a load balancer's rule remembers of one host.

use heartprobe_live::events::Subject;
use imbl::OrdSet;

use crate::{
    decision::{awaited::AwaitedServices, drain::Match, standing::Standing},
    director::runner::view::{RuleView, SubjectIndex},
};

/// A host, or a service for `haproxy` with `services`, that is not simply up and in service.
#[derive(Clone)]
pub struct Member {
    pub subject: Subject,
    /// `None` while it may be in an unread list.
    pub index: Option<SubjectIndex>,
    pub standing: Standing,
    pub awaited: AwaitedServices,
    /// The [digest](RuleView::digest) at the last look, if only a change of it can change the
    /// standing. That spares the hosts of a large outage most looks. Their evidence may go stale
    /// unnoticed, so it is checked again before a drain.
    pub settled: Option<u64>,
    /// Whether it is in [`RuleTargets::tolerated`](crate::kinds::rule_targets::RuleTargets::tolerated).
    pub is_tolerated: bool,
}

impl Member {
    pub const fn new(
        subject: Subject,
        index: Option<SubjectIndex>,
        standing: Standing,
        awaited: AwaitedServices,
    ) -> Self {
        Self { subject, index, standing, awaited, settled: None, is_tolerated: false }
    }

    /// Returns whether the rule still has evidence against it. If not, it gets another look.
    pub fn confirm_evidence(&mut self, view: &RuleView<'_>) -> bool {
        if self.settled.is_none() {
            return true;
        }
        let reading = self.index.and_then(|index| view.read(index));
        let has_evidence = reading.is_some_and(|reading| reading.has_evidence);
        if !has_evidence {
            self.settled = None;
            self.standing.host.matches = Match::Stale;
        }
        has_evidence
    }

    pub fn set_tolerated(&mut self, is_tolerated: bool, tolerated: &mut OrdSet<Subject>) {
        match (std::mem::replace(&mut self.is_tolerated, is_tolerated), is_tolerated) {
            (false, true) => drop(tolerated.insert(self.subject.clone())),
            (true, false) => drop(tolerated.remove(&self.subject)),
            _ => {}
        }
    }
}
