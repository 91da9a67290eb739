//! A report as rows of CSV.

use super::types::{AvailabilityReport, FleetReport, TargetAvailability};

const HEAD: [&str; 15] = [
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
];

impl FleetReport {
    /// Returns the names of the columns, and then a row for each zone, group and target.
    pub fn csv_rows(self) -> impl Iterator<Item = [String; 15]> {
        let zones = self.zones.into_iter();
        let groups = self.groups.into_iter();
        std::iter::once(HEAD.map(str::to_owned))
            .chain(zones.map(|one| row(["", "", &one.zone], one.availability)))
            .chain(groups.map(|one| row([&one.group, "", ""], one.availability)))
            .chain(self.targets.into_iter().map(target_row))
    }
}

pub(super) fn target_row(
    TargetAvailability { id, availability }: TargetAvailability,
) -> [String; 15] {
    row([&id.group, &id.target, ""], availability)
}

fn row([group, target, zone]: [&str; 3], of: AvailabilityReport) -> [String; 15] {
    let optional = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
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
    ]
}
