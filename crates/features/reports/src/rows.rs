//! A report as rows of CSV.

use std::{collections::HashMap, sync::Arc};

use super::types::{AvailabilityReport, FleetReport, ScopeQuality, TargetAvailability};

const HEAD: [&str; 25] = [
    "group",
    "target",
    "availability",
    "outages",
    "down_seconds",
    "mean_outage_seconds",
    "longest_outage_seconds",
    "up_seconds",
    "unknown_seconds",
    "maintenance_seconds",
    "unobserved_seconds",
    "observed",
    "budget_left",
    "zone",
    "cause",
    "rtt_median_seconds",
    "rtt_p95_seconds",
    "loss",
    "pings_sent",
    "pings_lost",
    "source",
    "destination",
    "failed_checks",
    "since",
    "until",
];

impl FleetReport {
    /// Returns the names of the columns, and then a row for each zone, group and target.
    pub fn csv_rows(self) -> impl Iterator<Item = [String; 25]> {
        self.csv_rows_with(std::iter::empty())
    }

    /// Returns the same, followed by the rows of `further` targets.
    pub(super) fn csv_rows_with(
        self,
        further: impl Iterator<Item = TargetAvailability>,
    ) -> impl Iterator<Item = [String; 25]> {
        let period = Arc::new([self.since, self.until]);
        let [for_zones, for_groups] = [period.clone(), period.clone()];
        let scopes = self.network.unwrap_or_default().scopes;
        let by_name = |name: fn(&ScopeQuality) -> Option<String>| -> HashMap<_, _> {
            scopes.iter().filter_map(|one| Some((name(one)?, one.clone()))).collect()
        };
        let of_zones = by_name(|one| one.zone.clone());
        let of_groups = by_name(|one| one.group.clone());
        let zones = self.zones.into_iter();
        let groups = self.groups.into_iter();
        std::iter::once(HEAD.map(str::to_owned))
            .chain(zones.map(move |one| {
                row(["", "", &one.zone], one.availability, of_zones.get(&one.zone), &for_zones)
            }))
            .chain(groups.map(move |one| {
                row([&one.group, "", ""], one.availability, of_groups.get(&one.group), &for_groups)
            }))
            .chain(self.targets.into_iter().chain(further).map(move |one| {
                row([&one.id.group, &one.id.target, ""], one.availability, None, &period)
            }))
    }
}

fn row(
    [group, target, zone]: [&str; 3],
    of: AvailabilityReport,
    quality: Option<&ScopeQuality>,
    [since, until]: &[String; 2],
) -> [String; 25] {
    let optional = |value: Option<f64>| value.map_or_default(|value| value.to_string());
    let count = |count: Option<u64>| count.map_or_default(|count| count.to_string());
    let endpoints = quality.and_then(|quality| quality.endpoints.as_ref());
    [
        group.to_owned(),
        target.to_owned(),
        optional(of.availability),
        of.outages.to_string(),
        of.down_seconds.to_string(),
        optional(of.mean_outage_seconds),
        of.longest_outage_seconds.to_string(),
        of.up_seconds.to_string(),
        of.unknown_seconds.to_string(),
        of.maintenance_seconds.to_string(),
        of.unobserved_seconds.to_string(),
        optional(of.observed),
        optional(of.budget_left),
        zone.to_owned(),
        of.cause.unwrap_or_default(),
        optional(quality.and_then(|quality| quality.rtt_median_seconds)),
        optional(quality.and_then(|quality| quality.rtt_p95_seconds)),
        optional(quality.and_then(|quality| quality.loss)),
        count(quality.and_then(|quality| quality.pings_sent)),
        count(quality.and_then(|quality| quality.pings_lost)),
        endpoints.map_or_else(String::new, |ends| ends.sources.join(" ")),
        endpoints.map_or_else(String::new, |ends| ends.destinations.join(" ")),
        of.facts.map_or_else(String::new, |facts| facts.failed_checks()),
        since.clone(),
        until.clone(),
    ]
}
