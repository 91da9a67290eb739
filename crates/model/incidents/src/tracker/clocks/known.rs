//! What the first two stages know about a host.

use std::net::IpAddr;

use heartprobe_fleet::Fleet;
use probe_common::{index::TargetIndex, siphash::identity};

use super::Clocks;
use crate::{
    Headline, IncidentKind,
    tracker::{
        inventory::Inventory,
        values::{Audience, History, Topic},
    },
};

#[derive(Clone, Copy)]
pub struct KnownHosts<'a> {
    pub fleet: &'a Fleet,
    pub inventory: &'a Inventory,
    pub clocks: &'a Clocks,
}

impl<'a> KnownHosts<'a> {
    pub fn new(inventory: &'a Inventory, clocks: &'a Clocks) -> Self {
        Self { fleet: &inventory.fleet, inventory, clocks }
    }

    pub fn history(&self, host: TargetIndex) -> History {
        let history = self.clocks.get(host).map(|state| state.history);
        history.or_else(|| self.inventory.unjudged(host)).unwrap_or_default()
    }

    pub fn is_elastic(&self, host: TargetIndex) -> bool {
        self.fleet.target(host).is_some_and(|target| self.fleet.group_of(target).min_up.is_some())
    }

    /// Returns the kind that decides the severity of a host in a page of this `kind`. The page for
    /// a service also takes zombies along.
    pub fn kind_in(&self, kind: IncidentKind, host: TargetIndex) -> IncidentKind {
        let is_zombie =
            kind == IncidentKind::Service && self.clocks.topic(host) == Some(Topic::ZOMBIE);
        if is_zombie { IncidentKind::Zombie } else { kind }
    }

    pub fn address(&self, host: TargetIndex) -> Option<IpAddr> {
        Some(self.fleet.target(host)?.address?.ip())
    }

    /// Returns who is notified of the present symptom of a host.
    pub fn audience(&self, host: TargetIndex) -> Audience {
        let topic = self.clocks.topic(host).unwrap_or(Topic::DOWN);
        self.audience_for(host, topic.kind, topic.service.as_deref())
    }

    fn audience_for(
        &self,
        host: TargetIndex,
        kind: IncidentKind,
        service: Option<&str>,
    ) -> Audience {
        let owner = self.inventory.settings.owner_label.as_ref().zip(self.fleet.target(host));
        let owner = owner.and_then(|(name, target)| self.fleet.label_of(target, name));
        Audience {
            severity: self.inventory.settings.severity(
                self.fleet,
                host,
                kind,
                kind.default_severity(),
            ),
            owner: owner.map(str::to_owned),
            is_unwatched: kind == IncidentKind::Unwatched,
            service: self.service_hash(kind, service),
        }
    }

    fn service_hash(&self, kind: IncidentKind, service: Option<&str>) -> Option<u64> {
        (kind.is_of_services() && !self.fleet.services.is_empty())
            .then(|| identity(service.unwrap_or_default()))
    }

    pub fn audience_of(&self, headline: &Headline) -> Audience {
        let name = self.inventory.settings.owner_label.as_ref();
        Audience {
            severity: headline.severity,
            is_unwatched: headline.kind == IncidentKind::Unwatched,
            service: self.service_hash(headline.kind, headline.service.as_deref()),
            owner: name.and_then(|name| headline.labels.get(name).cloned()),
        }
    }

    /// Returns whether an incident reaches the owner of a host, and is urgent enough for it.
    pub fn reaches(&self, headline: &Headline, host: TargetIndex) -> bool {
        let topic = self.clocks.topic(host).unwrap_or(Topic::DOWN);
        self.reaches_with(headline, host, topic.kind)
    }

    /// Returns the same for a host with this kind of symptom.
    pub fn reaches_with(&self, headline: &Headline, host: TargetIndex, kind: IncidentKind) -> bool {
        let notified = self.audience_of(headline);
        let needed = self.audience_for(host, kind, None);
        needed.owner == notified.owner
            && (needed.severity <= notified.severity || headline.pattern.ticket().is_some())
    }

    /// Returns whether a host has all labels of an alert, by which people route and silence it.
    pub fn has_labels(&self, headline: &Headline, host: TargetIndex) -> bool {
        let label = |name| self.fleet.label_of(self.fleet.target(host)?, name);
        // The page of one machine has named it, under whichever of its targets.
        headline.is_single()
            || headline.labels.iter().all(|(name, value)| match &**name {
                "service" if headline.service.is_some() => true,
                name => label(name) == Some(value),
            })
    }
}
