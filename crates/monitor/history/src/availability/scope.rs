//! Which part of the events a report reads.

use std::{collections::BTreeSet, sync::Arc};

use heartprobe_fleet::Fleet;

use super::FleetHistory;

/// Which hosts and services a reader of the history needs.
#[derive(Clone, Debug, Default)]
pub struct HistoryScope<'a> {
    /// If it is set, only the hosts that a user means by this name get their true availability.
    /// The others are still listed with their labels, but may lack their outages.
    pub host: Option<&'a str>,
    /// If it is set, only the hosts that had this service count, each with the service's states.
    pub service: Option<&'a str>,
    /// The services whose incidents are [charged](FleetHistory::downtime) with downtime of hosts.
    pub blamed: BTreeSet<&'a str>,
}

impl HistoryScope<'_> {
    /// Returns the names under which events have the wanted hosts; `None` if all are wanted.
    pub(super) fn host_names(&self, fleet: &Fleet) -> Option<Arc<[Box<str>]>> {
        let name = self.host?;
        let meant = fleet.named(name).into_iter().filter_map(|index| fleet.target(index));
        let names = meant.map(|target| target.label().to_string().into());
        Some(names.chain([name.into()]).collect())
    }
}

impl FleetHistory {
    /// Returns whether the figures of the wanted hosts depend on events that were not read: those
    /// of their group at a removal, or of their neighbours behind a parent in maintenance.
    pub(super) fn needs_other_hosts(&self) -> bool {
        let has_window = |parent: &str| {
            let configured = self.numbers.fleet().named(parent).into_iter().map(|index| index.0);
            let removed = self.numbers.known().filter(|&(name, _)| name == parent);
            let mut numbers = configured.chain(removed.map(|(_, number)| number));
            numbers.any(|number| self.spans.maintenance(number).next().is_some())
        };
        let mut parents = self.causes.iter().filter_map(|cause| cause.facts.dead_parent());
        self.hosts.is_some() && (!self.departures.is_empty() || parents.any(has_window))
    }
}
