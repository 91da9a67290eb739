//! The report of all clusters, from the daily sums. Times are in ms since the Unix epoch.

use std::ops::Range;

use heartprobe_fleet::relabel::is_label_name;
use heartprobe_http::problem::Problem;
use heartprobe_reports::{AvailabilityReport, FleetReport, GroupAvailability, ZoneAvailability};
use heartprobe_time::calendar::{self, TimeZone};
use heartprobe_verdicts::availability::Availability;
use heartprobe_web::api::{csv::AnswerFormat, parameters::TimeParameter};
use serde::Deserialize;

use crate::{
    database::Database,
    error::ArchiveError,
    types::ClusterState,
    upload::{DAY, midnight},
};

/// How many zones and groups a report has, so that a command can read it.
const MAX_ROWS: usize = 4_000;

/// A cluster that has observed less of its time is named.
const COMPLETE: f64 = 0.999;

/// What is asked for, as for `/api/v1/report`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReportQuery {
    since: Option<TimeParameter>,
    until: Option<TimeParameter>,
    month: Option<String>,
    pub group: Option<String>,
    by: Option<String>,
    objective: Option<f64>,
    #[serde(default)]
    pub format: AnswerFormat,
}

/// Whole days of UTC, without the future.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Period {
    time: Range<u64>,
    /// How much of the period that was asked for is still to come.
    remaining: u64,
}

/// A row of `sums.sql`.
#[derive(Debug, Default, Deserialize)]
struct Sum {
    name: Option<String>,
    hosts: usize,
    outages: u64,
    up: u64,
    down: u64,
    unknown: u64,
    maintenance: u64,
    unobserved: u64,
    longest: u64,
}

/// A row of `coverage.sql`.
#[derive(Debug, Deserialize)]
struct ClusterCoverage {
    name: String,
    state: ClusterState,
    archived: Option<u64>,
    /// Its first sum in the period.
    first: Option<u64>,
    lacks_label: bool,
}

impl ReportQuery {
    /// Checks the question at `now`, and returns its period.
    pub fn period(&self, now: u64) -> Result<Period, Problem> {
        let refuse = |what: &str| Err(Problem::bad_request(what.to_owned()));
        if self.objective.is_some_and(|percent| !(percent > 1.0 && percent < 100.0)) {
            return refuse("objective: expected a percentage above 1 and below 100, such as 99.9");
        }
        if self.by.as_deref().is_some_and(|name| !is_label_name(name)) {
            return refuse("by: expected the name of one label, such as site");
        }
        let asked = match (&self.month, self.since, self.until) {
            (Some(month), None, None) => {
                calendar::month(month, &TimeZone::UTC).map_err(Problem::bad_request)?
            }
            (Some(_), ..) => return refuse("month: expected neither since nor until beside it"),
            (None, since, until) => {
                since.map_or(now.saturating_sub(30 * DAY), |since| since.0)
                    ..until.map_or(now, |until| until.0)
            }
        };
        if asked.start >= asked.end.min(now) {
            return refuse(
                "since or month: expected a period that has begun, and that begins before until",
            );
        }
        Ok(Period {
            time: midnight(asked.start)..asked.end.min(now).next_multiple_of(DAY).min(now),
            remaining: asked.end.saturating_sub(now),
        })
    }
}

impl Sum {
    fn availability(&self) -> Availability {
        Availability {
            up: self.up,
            down: self.down,
            unknown: self.unknown,
            maintenance: self.maintenance,
            unobserved: self.unobserved,
            // An outage that began during maintenance before midnight is not counted on any day.
            outages: self.outages.max((self.down > 0).into()),
            // It may reach beyond the period.
            longest: self.longest.min(self.down),
            cause: None,
        }
    }

    fn report(&self, objective: Option<f64>, period: &Period) -> AvailabilityReport {
        let ahead = period.remaining.saturating_mul(self.hosts as u64);
        AvailabilityReport::new(self.availability(), ahead, objective)
    }
}

pub(super) async fn make(
    database: &Database,
    query: ReportQuery,
    period: Period,
) -> Result<FleetReport, ArchiveError> {
    let [since, until] = [period.time.start, period.time.end].map(|time| time.to_string());
    let group = query.group.unwrap_or_default();
    let limit = (MAX_ROWS + 1).to_string();
    let by = query.by.as_deref().unwrap_or("cluster");
    let label = if matches!(by, "cluster" | "group") { "" } else { by };
    let mut tables: [Vec<Sum>; 3] = Default::default();
    for (table, (label, column)) in
        tables.iter_mut().zip([("", "cluster"), ("", "group"), (label, by)])
    {
        let parameters = [&*since, &until, &group, label, column, &limit];
        *table = database.ask(include_str!("../sql/sums.sql"), &parameters).await?;
    }
    let coverage: Vec<ClusterCoverage> =
        database.ask(include_str!("../sql/coverage.sql"), &[&since, &until, label]).await?;
    let [clusters, mut groups, zones] = tables;
    let mut missing = describe_gaps(&coverage, &clusters, &period.time, label);
    if zones.len().max(groups.len()) > MAX_ROWS {
        missing.push(format!("only the {MAX_ROWS} least available zones and groups are listed"));
    }
    groups.sort_by(|one, other| one.name.cmp(&other.name));
    let named = |sums: Vec<Sum>| {
        let row = |sum: Sum| Some((sum.report(query.objective, &period), sum.hosts, sum.name?));
        sums.into_iter().filter_map(row).collect::<Vec<_>>().into_iter()
    };
    let total = clusters.into_iter().next().unwrap_or_default();
    let time = |time| calendar::format(time, &TimeZone::UTC, "%Y-%m-%dT%H:%M:%SZ");
    Ok(FleetReport {
        service: None,
        since: time(period.time.start),
        until: time(period.time.end),
        unix_ms: [period.time.start, period.time.end],
        missing: (!missing.is_empty()).then(|| missing.join("; ")),
        time_zone: "UTC".to_owned(),
        objective: query.objective,
        target_count: total.hosts,
        total: total.report(query.objective, &period),
        groups: named(groups)
            .map(|(availability, targets, group)| GroupAvailability {
                group,
                targets,
                availability,
            })
            .collect(),
        zones: named(zones)
            .map(|(availability, targets, zone)| ZoneAvailability { zone, targets, availability })
            .collect(),
        targets: Vec::new(),
        incidents: Vec::new(),
        network: None,
    })
}

/// Names each cluster of which the report lacks something, in a sentence for each reason.
fn describe_gaps(
    coverage: &[ClusterCoverage],
    sums: &[Sum],
    time: &Range<u64>,
    label: &str,
) -> Vec<String> {
    let [mut missing, mut silent, mut stale, mut partial, mut unlabelled] =
        <[Vec<String>; 5]>::default();
    for cluster in coverage {
        let name = &cluster.name;
        let Some((first, archived)) = cluster.first.zip(cluster.archived) else {
            missing.push(name.clone());
            continue;
        };
        if cluster.state != ClusterState::Current && archived < time.end {
            let names = match cluster.state {
                ClusterState::Silent => &mut silent,
                _ => &mut stale,
            };
            names.push(format!(
                "{name} (until {})",
                calendar::format(archived, &TimeZone::UTC, "%F %H:%M UTC")
            ));
        }
        let sum = sums.iter().find(|sum| sum.name.as_ref() == Some(name));
        let observed = sum.and_then(|sum| sum.availability().observed());
        if first > time.start || observed.is_some_and(|observed| observed < COMPLETE) {
            partial.push(name.clone());
        }
        unlabelled.extend(cluster.lacks_label.then(|| name.clone()));
    }
    let without_label = format!(
        "clusters that lack sums by {label}, which must be in their topology with at most 1,000 values"
    );
    let reasons = [
        ("clusters without a record of this period", missing),
        ("clusters that are silent", silent),
        ("clusters that are stale", stale),
        ("clusters that observed only a part of this period", partial),
        (&without_label, unlabelled),
    ];
    let reasons = reasons.into_iter().filter(|(_, names)| !names.is_empty());
    reasons.map(|(reason, names)| format!("{reason}: {}", names.join(", "))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_has_whole_days_and_ends_now_at_the_latest() {
        let now = 10 * DAY + 5;
        let period = |since, until| {
            let [since, until] = [since, until].map(|time| Some(TimeParameter(time)));
            let period = ReportQuery { since, until, ..ReportQuery::default() }.period(now);
            period.ok().map(|period| (period.time, period.remaining))
        };
        assert_eq!(period(DAY, 2 * DAY), Some((DAY..2 * DAY, 0)));
        assert_eq!(period(DAY + 1, 2 * DAY + 1), Some((DAY..3 * DAY, 0)));
        assert_eq!(period(0, now + 7), Some((0..now, 7)));
        assert_eq!(period(now, now + 7), None);
    }

    #[test]
    fn each_incomplete_cluster_is_named_with_its_reason() {
        let coverage: Vec<ClusterCoverage> = serde_json::from_str(
            r#"[["ams", "current", 100, 0, false], ["fra", "silent", 0, 0, false], ["lon", "stale", null, null, false],
                ["nyc", "current", 100, 50, true], ["par", "silent", 200, 0, false], ["rom", "current", 100, 0, false],
                ["sin", "stale", 0, 0, false]]"#,
        )
        .unwrap();
        let sums = [Sum { name: Some("rom".into()), up: 9, unobserved: 1, ..Sum::default() }];
        let said = describe_gaps(&coverage, &sums, &(0..100), "rack");
        assert_eq!(
            said[..4],
            [
                "clusters without a record of this period: lon",
                "clusters that are silent: fra (until 1970-01-01 00:00 UTC)",
                "clusters that are stale: sin (until 1970-01-01 00:00 UTC)",
                "clusters that observed only a part of this period: nyc, rom",
            ]
        );
        assert!(matches!(&said[4..], [last] if last.ends_with("1,000 values: nyc")));
    }
}
