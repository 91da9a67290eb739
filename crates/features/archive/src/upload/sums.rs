//! Sums a period up for each group, and for each of its zones. Times are in ms.

use std::{collections::HashMap, ops::Range};

use heartprobe_verdicts::availability::Availability;
use serde::Serialize;

use super::history::Reading;
use crate::{
    database::{Database, json},
    error::ArchiveError,
};

/// A label of `topology` is summed only if it has at most so many rows: the racks of a million hosts would outweigh all outages.
const MOST_ROWS: usize = 1_000;

/// A longer value is cut, since it is a part of an index; characters.
const LONGEST_VALUE: usize = 200;

/// Replaces the rows of a period and moves the cursor, both or neither.
const WRITE: &str = "
    WITH new AS (
        SELECT * FROM jsonb_populate_recordset(NULL::heartprobe_data.sums, $4::jsonb)
    ), removed AS (
        DELETE FROM heartprobe_data.sums WHERE cluster = $1 AND since = heartprobe_data.from_ms($2::bigint)
            AND (group_name, label, value) NOT IN (SELECT group_name, label, value FROM new)
    ), written AS (
        INSERT INTO heartprobe_data.sums (cluster, since, group_name, label, value, hosts, outages, continued,
            up_ms, down_ms, unknown_ms, maintenance_ms, unobserved_ms, longest_ms)
        SELECT $1, heartprobe_data.from_ms($2::bigint), group_name, label, value, hosts, outages, continued,
            up_ms, down_ms, unknown_ms, maintenance_ms, unobserved_ms, longest_ms FROM new
        ON CONFLICT (label, since, cluster, group_name, value) DO UPDATE SET
            hosts = excluded.hosts, outages = excluded.outages, continued = excluded.continued, up_ms = excluded.up_ms,
            down_ms = excluded.down_ms, unknown_ms = excluded.unknown_ms, maintenance_ms = excluded.maintenance_ms,
            unobserved_ms = excluded.unobserved_ms, longest_ms = excluded.longest_ms
    )
    UPDATE heartprobe_data.clusters SET archived = greatest(archived, heartprobe_data.from_ms($3::bigint)) WHERE cluster = $1";

/// A row of the table `sums`.
#[derive(Debug, Default, Serialize)]
pub(super) struct SumRow {
    group_name: String,
    label: String,
    value: String,
    hosts: u64,
    outages: u64,
    continued: u64,
    up_ms: u64,
    down_ms: u64,
    unknown_ms: u64,
    maintenance_ms: u64,
    unobserved_ms: u64,
    longest_ms: u64,
}

impl SumRow {
    fn add(&mut self, sum: Availability) {
        self.outages += sum.outages;
        self.up_ms += sum.up;
        self.down_ms += sum.down;
        self.unknown_ms += sum.unknown;
        self.maintenance_ms += sum.maintenance;
        self.unobserved_ms += sum.unobserved;
    }
}

/// Returns the rows of a period.
pub(super) fn collect(reading: &Reading<'_>) -> Vec<SumRow> {
    let period = &reading.period;
    let labels = reading
        .topology
        .iter()
        .map(String::as_str)
        .filter(|&label| label != "group");
    let mut tables: Vec<(_, HashMap<_, SumRow>)> = [""]
        .into_iter()
        .chain(labels)
        .map(|label| (label, HashMap::new()))
        .collect();
    for cohort in reading.history.cohorts(reading.snapshot) {
        let hosts = cohort.targets.len() as u64;
        let mut outages = cohort
            .targets
            .first()
            .map(|&number| reading.history.outages(number))
            .unwrap_or_default();
        outages.retain(|outage| outage.time.start < period.end && period.start < outage.time.end);
        let is_continued = outages
            .first()
            .is_some_and(|outage| outage.time.start < period.start);
        // With their parts on other days.
        let longest = outages
            .iter()
            .map(|outage| outage.downtime)
            .max()
            .unwrap_or(0);
        for (label, rows) in &mut tables {
            let mut before = None;
            for part in &cohort.periods {
                let value = part.labels.get(label).unwrap_or_default();
                let cut = value
                    .char_indices()
                    .nth(LONGEST_VALUE)
                    .map_or(value.len(), |(at, _)| at);
                let key = (part.labels.group(), &value[..cut]);
                let row = rows.entry(key).or_default();
                row.add(part.availability.times(hosts));
                if part.availability.outages > 0 {
                    row.continued += hosts * u64::from(is_continued && before.is_none());
                    row.longest_ms = row.longest_ms.max(longest);
                }
                if before.replace(key) != Some(key) {
                    row.hosts += hosts;
                }
            }
        }
        tables.retain(|(label, rows)| label.is_empty() || rows.len() <= MOST_ROWS);
    }
    let rows = tables.into_iter().flat_map(|(label, rows)| {
        rows.into_iter().map(move |((group, value), row)| SumRow {
            group_name: group.to_owned(),
            label: label.to_owned(),
            value: value.to_owned(),
            ..row
        })
    });
    rows.collect()
}

pub(super) async fn write(
    database: &Database,
    cluster: &str,
    period: &Range<u64>,
    rows: &[SumRow],
) -> Result<(), ArchiveError> {
    let [start, end] = [period.start, period.end].map(|time| time.to_string());
    database
        .run(WRITE, &[cluster, &start, &end, &json(&rows)?])
        .await
        .map(drop)
}
