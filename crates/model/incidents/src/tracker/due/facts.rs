//! The input of the rules and of the grouping, which therefore can change nothing.

use std::{collections::BTreeSet, sync::Arc};

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

use super::{
    Due,
    census::{Census, DomainIndex},
    deadlines::Deadlines,
    groups::Groups,
    waiting::Waiting,
    zones::Zones,
};
use crate::{
    Domains, Headline, IncidentKind, Rule,
    tracker::{
        clocks::{Clocks, known::KnownHosts},
        inventory::Inventory,
        values::{Audience, Clock, OpenIncident, Step, Times, Topic},
    },
};

pub struct Facts<'a> {
    pub step: &'a Step<'a>,
    /// This and the next two are the [`Times`] of the step.
    pub clock: Clock,
    pub now: Clock,
    pub watching: Clock,
    /// When the rules were last applied.
    pub last_run: Clock,
    pub fleet: &'a Fleet,
    pub known: KnownHosts<'a>,
    pub inventory: &'a Inventory,
    pub clocks: &'a Clocks,
    pub waiting: &'a Waiting,
    pub census: &'a Census,
    pub deadlines: &'a Deadlines,
    pub groups: &'a Groups,
    zones: &'a Zones,
    /// The open incidents, the oldest first.
    pub open: &'a [OpenIncident],
    /// The open incidents of other monitors that this one lacks, the narrowest first.
    pub offers: &'a [Headline],
}

impl<'a> Facts<'a> {
    pub fn new(
        step: &'a Step<'a>,
        times: Times,
        known: KnownHosts<'a>,
        due: &'a Due,
        open: &'a [OpenIncident],
        offers: &'a [Headline],
    ) -> Self {
        Self {
            step,
            clock: times.clock,
            now: times.now,
            watching: times.watching,
            last_run: due.last_run,
            fleet: known.fleet,
            known,
            inventory: known.inventory,
            clocks: known.clocks,
            waiting: &due.waiting,
            census: &due.census,
            deadlines: &due.deadlines,
            groups: &due.groups,
            zones: &due.zones,
            open,
            offers,
        }
    }

    pub fn domains(&self) -> Arc<Domains> {
        self.step.view.domains()
    }

    /// Returns when a host is due if it stays down.
    pub fn deadline(&self, host: TargetIndex) -> Option<(Clock, Rule)> {
        self.deadlines.deadline(self.known, self.waiting, host)
    }

    /// Returns the services that a page for these hosts would name.
    pub fn failed_services(&self, topic: &'a Topic, hosts: &[TargetIndex]) -> Vec<&'a str> {
        match topic.kind {
            IncidentKind::Service => Vec::from_iter(topic.service.as_deref()),
            IncidentKind::Zombie => {
                let clocks = self.clocks;
                let owed = hosts.iter().flat_map(|&host| clocks.owed_services(host));
                Vec::from_iter(owed.map(|name| &**name).collect::<BTreeSet<_>>())
            }
            _ => Vec::new(),
        }
    }

    /// Returns the zones in which an outage spreads.
    pub fn spreading(&self) -> Vec<(DomainIndex, Audience)> {
        self.zones.spreading(self.census, self.now)
    }
}
