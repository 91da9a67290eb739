//! Chooses the zones and groups whose delay and loss a report lists: those of the selected hosts,
//! with the labels that they had in the period.

use std::collections::BTreeMap;

use heartprobe_fleet::Fleet;
use heartprobe_history::{Labels, TargetPeriod};
use probe_common::index::TargetIndex;

use super::query::ReportQuery;

/// A host that was judged for this long (ms) has left steps in the history.
const RECORDED_AFTER: u64 = 300_000;

/// The labels of a zone from coarse to fine, or the label `group`.
pub(super) type Scope<'a> = Vec<(&'a str, &'a str)>;

/// Whether the query selects the hosts of a scope.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ScopeCoverage {
    has_selected: bool,
    pub has_others: bool,
    /// Whether the history should have figures for it.
    pub is_expected: bool,
}

/// Collects sites, or finer zones if the query names their label. A host without that label gives
/// a coarser zone, or else its group.
#[derive(Debug, Default)]
pub(super) struct Scopes<'a> {
    levels: &'a [String],
    found: BTreeMap<Scope<'a>, ScopeCoverage>,
}

impl<'a> Scopes<'a> {
    pub fn new(query: &ReportQuery, topology: &'a [String]) -> Self {
        let is_named = query.label_filter();
        let finest = topology.iter().rposition(|level| is_named(level));
        Self {
            levels: topology.get(..=finest.unwrap_or(0)).unwrap_or_default(),
            found: BTreeMap::new(),
        }
    }

    pub fn add_period(&mut self, period: &TargetPeriod<'a>, is_selected: bool) {
        let judged = period.availability.up + period.availability.down;
        self.add(period.labels, is_selected, judged >= RECORDED_AFTER);
    }

    fn add(&mut self, labels: Labels<'a>, is_selected: bool, is_expected: bool) {
        let levels = self.levels.iter();
        let zone: Scope<'a> =
            levels.filter_map(|level| Some((&**level, labels.get(level)?))).collect();
        let group = [("group", labels.group())];
        // The host is in the figures of all these, but asks only for the row of the finest.
        for depth in 0..=zone.len() {
            let scope = if depth == 0 { &group[..] } else { &zone[..depth] };
            let coverage = self.found.entry(scope.to_vec()).or_default();
            coverage.has_selected |= is_selected && depth == zone.len();
            coverage.has_others |= !is_selected;
            coverage.is_expected |= is_expected;
        }
    }

    /// Returns the scopes. Today's are among them, because past lists of hosts can have expired.
    /// If the query asks for one host, `named` has the configured targets with that name.
    pub fn finish(
        mut self,
        fleet: &'a Fleet,
        query: &ReportQuery,
        named: Option<&[TargetIndex]>,
    ) -> BTreeMap<Scope<'a>, ScopeCoverage> {
        // The sums have used part of the selector's work limit. A selector that exceeded it stays refused.
        if let Some(label) = query.label.as_ref().filter(|label| label.check().is_ok()) {
            label.restart();
        }
        let past = std::mem::take(&mut self.found);
        let mut previous = None;
        // Hosts that had no zone then may have had one under an earlier `topology`.
        let lacked_zones = past.iter().any(|(scope, coverage)| {
            scope[0].0 == "group" && coverage.has_selected && coverage.is_expected
        });
        for (index, target) in fleet.iter() {
            let is_selected =
                named.is_none_or(|named| named.contains(&index)) && query.selects(fleet, target);
            // Neighbours usually share their labels.
            let traits = (fleet.class_of(target).group, target.labels, is_selected);
            if previous.replace(traits) != Some(traits) {
                self.add(Labels::Current(fleet, target), is_selected, lacked_zones);
            }
        }
        self.found.extend(past);
        self.found.retain(|_, coverage| coverage.has_selected);
        self.found
    }
}
