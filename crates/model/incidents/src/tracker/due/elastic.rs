//! `min_up` as an excuse for the hosts of a group.
//!
//! A host that fails while another one is up needs no page, and only counts against `min_up`. The
//! last hosts to fail have no excuse, and page as in any group. Their page holds them until the
//! group has had enough hosts for `resolve_after`.

use std::collections::BTreeMap;

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use crate::{
    IncidentKind, Severity,
    tracker::{
        clocks::known::KnownHosts,
        values::{Clock, group_of, interval_of},
    },
};

/// It is saved on disk.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ElasticGroups {
    /// The groups that have too few hosts up, and since when they have had none.
    short: BTreeMap<String, Option<Clock>>,
    /// The groups that have enough again, and when their pages release the other hosts.
    recovering: BTreeMap<String, Clock>,
}

impl ElasticGroups {
    pub fn note_short(&mut self, group: &str, has_none_up: bool, clock: Clock) {
        self.recovering.remove(group);
        let since = self.short.entry(group.to_owned()).or_default();
        *since = has_none_up.then(|| since.unwrap_or(clock));
    }

    pub fn note_enough(&mut self, group: &str, release: Clock) {
        if let Some((group, _)) = self.short.remove_entry(group) {
            self.recovering.insert(group, release);
        }
    }

    pub fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.short.retain(|group, _| exists(group));
    }

    pub fn none_up_since(&self, group: &str) -> Option<Clock> {
        *self.short.get(group)?
    }

    pub fn is_short(&self, group: &str) -> bool {
        self.short.contains_key(group)
    }

    /// Returns whether a failed host needs no page of its own.
    pub fn excuses(&self, known: KnownHosts<'_>, host: TargetIndex) -> bool {
        let fleet = known.fleet;
        let settings = &known.inventory.settings;
        let is_among_last = |since| {
            let verdict = known.history(host).downtime.since();
            verdict.is_none_or(|down_since| since <= down_since + 2 * interval_of(fleet, host))
                && !known.clocks.has_never_answered(host)
                // A ticket for a service must not replace the page for the group.
                && known.audience(host).severity >= settings.severity(fleet, host, IncidentKind::Down, Severity::Critical)
        };
        known.is_elastic(host)
            && !self.none_up_since(group_of(fleet, host)).is_some_and(is_among_last)
    }

    /// Returns whether a page keeps a failed host of an elastic group.
    pub fn needs(&self, fleet: &Fleet, host: TargetIndex) -> bool {
        let group = group_of(fleet, host);
        min_up(fleet, host) > 0 && (self.is_short(group) || self.recovering.contains_key(group))
    }

    pub fn next_release(&self) -> Option<Clock> {
        self.recovering.values().copied().min()
    }

    /// Returns the hosts that their groups have just ceased to need.
    pub fn release(&mut self, known: KnownHosts<'_>, clock: Clock) -> Vec<TargetIndex> {
        let groups: BTreeMap<_, _> =
            self.recovering.extract_if(.., |_, due| *due <= clock).collect();
        if groups.is_empty() {
            return Vec::new();
        }
        let mut hosts = known.clocks.hosts();
        hosts.retain(|&host| groups.contains_key(group_of(known.fleet, host)));
        hosts
    }
}

/// Returns the `min_up` of a host's group, or else 0.
pub fn min_up(fleet: &Fleet, host: TargetIndex) -> u32 {
    let min = fleet.target(host).and_then(|target| fleet.group_of(target).min_up);
    min.map_or(0, |min| min.hosts)
}

/// Returns whether a symptom can matter on a host of an elastic group.
pub fn heeds(fleet: &Fleet, host: TargetIndex, kind: IncidentKind) -> bool {
    kind.is_outage() || kind == IncidentKind::Loss && min_up(fleet, host) > 0
}
