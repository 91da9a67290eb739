//! A *site* is a zone of the coarsest level of `topology`, whatever its label is called.

use std::{collections::BTreeMap, sync::Arc};

use probe_common::index::TargetIndex;

use super::{open::OpenIncident, step::Step};
use crate::{Domains, IncidentScope, domains::Domain};

/// `None` stands for all hosts without a site, or in one that is too small to be a scope.
pub type Site = Option<Domain>;

pub struct Sites<'a> {
    pub domains: Arc<Domains>,
    label: &'a str,
}

impl<'a> Sites<'a> {
    /// Returns `None` without a topology.
    pub fn new(step: &Step<'a>) -> Option<Self> {
        let label = step.settings.topology.first()?;
        Some(Self { domains: step.view.domains(), label })
    }

    /// Returns the sites of the fleet, if an incident can span several.
    pub fn of(step: &Step<'a>, open: &OpenIncident) -> Option<Self> {
        let headline = open.headline();
        let is_wide = !headline.is_single()
            && headline.scope != IncidentScope::Other
            && !headline.labels.contains_key(step.settings.topology.first()?);
        is_wide.then(|| Self::new(step))?
    }

    /// Returns the site among the domains of a host.
    pub fn among(&self, domains: &[Domain]) -> Site {
        domains.iter().copied().find(|&domain| {
            matches!(&self.domains.all[domain].scope, IncidentScope::Labels(labels) if labels[0].0 == self.label)
        })
    }

    pub fn divide(
        &self,
        hosts: impl IntoIterator<Item = TargetIndex>,
    ) -> BTreeMap<Site, Vec<TargetIndex>> {
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for host in hosts {
            parts.entry(self.among(self.domains.of(host))).or_default().push(host);
        }
        parts
    }
}
