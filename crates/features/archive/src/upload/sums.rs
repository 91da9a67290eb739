//! Sums a period up for each group, and for each of its zones. Times are in ms.

use std::{collections::HashMap, ops::Range};

use heartprobe_verdicts::availability::Availability;
use serde::Serialize;

use super::{
    history::Reading,
    periods::StoredPeriod,
    writer::{MAX_GROUP, Writer, stored_name},
};
use crate::{database::json, error::ArchiveError};

/// A label of `topology` is summed only if it has at most so many rows: the racks of a million hosts would outweigh all outages.
const MAX_ROWS: usize = 1_000;

/// A longer value is cut, since it is a part of an index; characters.
const MAX_VALUE: usize = 200;

const STORED: &str = "
    SELECT coalesce(json_agg(period ORDER BY since), '[]')::text FROM (
        SELECT heartprobe_data.to_ms(since) AS since, max(recorded_ms) AS recorded, 1 - sum(unobserved_ms)::float8
            / greatest(sum(up_ms + down_ms + unknown_ms + maintenance_ms + unobserved_ms), 1) AS fraction
        FROM heartprobe_data.sums WHERE cluster = $1 AND label = ''
            AND since >= heartprobe_data.from_ms($2::bigint) AND since < heartprobe_data.from_ms($3::bigint)
        GROUP BY 1) period";

/// Replaces the rows from `$2` to `$3` and moves the cursor, both or neither. A past period keeps
/// the labels that have left `topology`. A cursor other than `$5` was restored from a backup since
/// the upload began. Nothing is written then, because time beyond the cursor would be summed twice.
///
/// If `$6` is 0, this is a dry run, which a division by zero rolls back. An explicit transaction
/// would also roll back the heartbeats, which share the connection.
const WRITE: &str = "
    WITH unchanged AS (
        SELECT FROM heartprobe_data.clusters
        WHERE cluster = $1 AND coalesce(heartprobe_data.to_ms(archived), 0) = $5::bigint FOR UPDATE
    ), new AS (
        SELECT * FROM jsonb_populate_recordset(NULL::heartprobe_data.sums, $4::jsonb) WHERE EXISTS (TABLE unchanged)
    ), removed AS (
        DELETE FROM heartprobe_data.sums WHERE cluster = $1 AND EXISTS (TABLE unchanged)
            AND since >= heartprobe_data.from_ms($2::bigint) AND since < heartprobe_data.from_ms($3::bigint)
            AND ($3::bigint > $5::bigint OR label IN (SELECT label FROM new))
            AND (since > heartprobe_data.from_ms($2::bigint)
                OR (group_name, label, value) NOT IN (SELECT group_name, label, value FROM new))
    ), written AS (
        INSERT INTO heartprobe_data.sums AS stored (cluster, since, group_name, label, value, hosts, outages, continued,
            up_ms, down_ms, unknown_ms, maintenance_ms, unobserved_ms, longest_ms, recorded_ms)
        SELECT $1, heartprobe_data.from_ms($2::bigint), group_name, label, value, hosts, outages, continued,
            up_ms, down_ms, unknown_ms, maintenance_ms, unobserved_ms, longest_ms, recorded_ms FROM new
        ON CONFLICT (label, since, cluster, group_name, value) DO UPDATE SET
            hosts = excluded.hosts, outages = excluded.outages, continued = excluded.continued, up_ms = excluded.up_ms,
            down_ms = excluded.down_ms, unknown_ms = excluded.unknown_ms, maintenance_ms = excluded.maintenance_ms,
            unobserved_ms = excluded.unobserved_ms, longest_ms = excluded.longest_ms, recorded_ms = excluded.recorded_ms
        WHERE stored IS DISTINCT FROM excluded RETURNING 1
    ), moved AS (
        UPDATE heartprobe_data.clusters SET archived = heartprobe_data.from_ms($3::bigint)
        WHERE cluster = $1 AND $3::bigint > $5::bigint AND EXISTS (TABLE unchanged)
    )
    SELECT (count(*) / $6::int)::text FROM written";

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
    recorded_ms: u64,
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
    let labels = reading.topology.iter().map(String::as_str).filter(|&label| label != "group");
    let mut tables: Vec<(_, HashMap<_, SumRow>)> =
        [""].into_iter().chain(labels).map(|label| (label, HashMap::new())).collect();
    for cohort in reading.history.cohorts(reading.snapshot) {
        let hosts = cohort.targets.len() as u64;
        let mut outages =
            cohort.targets.first().map_or_default(|&number| reading.history.outages(number));
        outages.retain(|outage| outage.time.start < period.end && period.start < outage.time.end);
        // An outage that outlasts its maintenance counts in the period in which it does so.
        let is_continued = outages.first().is_some_and(|outage| {
            let counts_in = |time| outage.unplanned.within(time).next().is_some();
            counts_in(0..period.start) && counts_in(period.clone())
        });
        // With their parts on other days.
        let longest = outages.iter().map(|outage| outage.downtime).max().unwrap_or(0);
        for (label, rows) in &mut tables {
            let mut before = None;
            for part in &cohort.periods {
                let value = part.labels.get(label).unwrap_or_default();
                let cut = value.char_indices().nth(MAX_VALUE).map_or(value.len(), |(at, _)| at);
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
        tables.retain(|(label, rows)| label.is_empty() || rows.len() <= MAX_ROWS);
    }
    let recorded_ms = reading.history.observed().length_within(period);
    let rows = tables.into_iter().flat_map(|(label, rows)| {
        rows.into_iter().map(move |((group, value), row)| SumRow {
            group_name: stored_name(group, MAX_GROUP).into_owned(),
            label: label.to_owned(),
            value: value.to_owned(),
            recorded_ms,
            ..row
        })
    });
    rows.collect()
}

/// Returns the periods of a day that have sums, in order.
pub(super) async fn stored(
    writer: &Writer<'_>,
    day: &Range<u64>,
) -> Result<Vec<StoredPeriod>, ArchiveError> {
    let [start, end] = [day.start, day.end].map(|time| time.to_string());
    writer.database.ask(STORED, &[writer.cluster, &start, &end]).await
}

/// Replaces the sums of a period, and moves the cursor from `archived` to the period's end.
pub(super) async fn write(
    writer: &Writer<'_>,
    period: &Range<u64>,
    rows: &[SumRow],
    archived: u64,
) -> Result<(), ArchiveError> {
    let [start, end, archived] = [period.start, period.end, archived].map(|time| time.to_string());
    let replace = async |rows: &[&SumRow], is_dry_run: bool| {
        let rows = json(&rows)?;
        let divisor = if is_dry_run { "0" } else { "1" };
        let parameters = [writer.cluster, &start, &end, &rows, &archived, divisor];
        match writer.database.run(WRITE, &parameters).await {
            Err(error) if is_dry_run && error.is_division_by_zero() => Ok(()),
            result => result.map(drop),
        }
    };
    let rows: Vec<_> = rows.iter().collect();
    let mut accepted: Vec<&SumRow> = Vec::new();
    match replace(&rows, false).await {
        Err(error) if error.is_about_content() && !rows.is_empty() => {}
        result => return result,
    }
    // Dry runs find the refused rows, so that an interruption leaves no partial period.
    let send = async |batch| replace(batch, true).await.map(|()| accepted.extend(batch));
    let describe = |row: &&SumRow| format!("sums of the group {}", row.group_name);
    writer.in_batches(&rows, rows.len(), describe, send).await?;
    replace(&accepted, false).await
}
