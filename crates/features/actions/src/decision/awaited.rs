//! Which services must be heard before a failed host counts as recovered.
//!
//! A service without a verdict may still be dead. But one that had no part in the failure, such as
//! a backup that has just been declared, must not prolong an action.

use std::sync::Arc;

use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use super::announcements::RuleVerdicts;

#[derive(Clone, Debug, Default)]
pub enum AwaitedServices {
    /// The host is new, or this run of the monitor has not seen it fail.
    #[default]
    All,
    Only(Vec<Arc<str>>),
}

impl AwaitedServices {
    pub const NONE: Self = Self::Only(Vec::new());

    /// Adds the dead services of a zombie. Any other failure may have stopped every service that
    /// had been judged.
    pub fn note_failure(&mut self, verdicts: RuleVerdicts<'_>, host: TargetIndex, is_zombie: bool) {
        let mut names = match std::mem::take(self) {
            Self::All => Vec::new(),
            Self::Only(names) => names,
        };
        for (index, service) in verdicts.services_of(host) {
            let state = verdicts.overview.service_verdict(index).state();
            let is_affected = state == State::Dead || !is_zombie && state != State::Pending;
            if is_affected && !names.contains(&service.name) {
                names.push(service.name.clone());
            }
        }
        *self = Self::Only(names);
    }

    /// Returns whether any of them has no verdict.
    pub fn any_unheard(&self, verdicts: RuleVerdicts<'_>, host: TargetIndex) -> bool {
        verdicts.unheard_services(host).any(|service| match self {
            Self::All => true,
            Self::Only(names) => names.contains(&service.name),
        })
    }
}
