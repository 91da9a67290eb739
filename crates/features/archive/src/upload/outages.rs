//! Writes the outages of the hosts whose history has changed.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher as _, RandomState},
    ops::Range,
};

use heartprobe_fleet::TargetId;
use heartprobe_history::describe_shard;
use heartprobe_live::snapshot::Live;
use heartprobe_time::time_set::TimeSet;
use serde::Serialize;

use super::{
    history::Reading,
    merge::{Outage, UploadCoverage, merge},
    writer::{MAX_GROUP, MAX_TARGET, Writer, stored_name},
};
use crate::{database::json, error::ArchiveError};

/// How many hosts are read, and how many rows are written, in one statement.
const BATCH: usize = 2_000;

/// The leader before may have missed the end of an outage shortly before the cursor, ms.
const MARGIN: u64 = 60_000;

const STORED_HOSTS: &str = "
    SELECT coalesce(json_agg(host), '[]')::text FROM (
        SELECT DISTINCT group_name AS group, target FROM heartprobe_data.outages
        WHERE cluster = $1 AND (ended IS NULL OR ended >= heartprobe_data.from_ms($2::bigint))
            AND heartprobe_data.to_ms(started) < $3::numeric) host";

/// Returns a list of outages for each `[group, target, since]`. `OFFSET 0` keeps the planner on the host's own rows, even if it
/// believes that the cluster has few.
const STORED: &str = "
    SELECT json_agg((
        SELECT coalesce(json_agg(json_build_array(heartprobe_data.to_ms(started), heartprobe_data.to_ms(ended), cause, planned, failed_checks)
            ORDER BY started), '[]')
        FROM (SELECT * FROM heartprobe_data.outages WHERE cluster = $1 AND group_name = host ->> 0 AND target = host ->> 1
            ORDER BY started OFFSET 0) own
        WHERE (ended IS NULL OR ended >= heartprobe_data.from_ms((host ->> 2)::bigint))
            AND heartprobe_data.to_ms(started) < $3::numeric
    ) ORDER BY place)::text
    FROM jsonb_array_elements($2::jsonb) WITH ORDINALITY AS asked (host, place)";

/// A row keeps the labels with which it was first written.
const WRITE: &str = "
    WITH changes AS (
        SELECT * FROM jsonb_to_recordset($2::jsonb)
            AS change (group_name text, target text, labels jsonb, started bigint, ended bigint, cause text, planned boolean,
                failed_checks text, gone boolean)
    ), removed AS (
        DELETE FROM heartprobe_data.outages WHERE ctid = ANY (ARRAY(
            SELECT (SELECT ctid FROM heartprobe_data.outages stored WHERE cluster = $1 AND stored.group_name = changes.group_name
                AND stored.target = changes.target AND stored.started = heartprobe_data.from_ms(changes.started))
            FROM changes WHERE gone))
    )
    INSERT INTO heartprobe_data.outages (cluster, group_name, target, labels, started, ended, cause, planned, failed_checks)
    SELECT $1, group_name, target, labels, heartprobe_data.from_ms(started), heartprobe_data.from_ms(ended), cause, planned, failed_checks
    FROM changes WHERE NOT gone
    ON CONFLICT (cluster, target, group_name, started)
        DO UPDATE SET ended = excluded.ended, cause = excluded.cause, planned = excluded.planned, failed_checks = excluded.failed_checks";

/// A host in the local history.
#[derive(Debug, Default)]
pub(super) struct HostOutages {
    /// Those of `topology`.
    labels: BTreeMap<String, String>,
    outages: Vec<Outage>,
}

#[derive(Serialize)]
struct Change<'a> {
    group_name: &'a str,
    target: &'a str,
    labels: &'a BTreeMap<String, String>,
    #[serde(flatten)]
    outage: Outage,
    gone: bool,
}

/// The local history of a period.
pub(super) struct LocalOutages {
    /// The hosts with outages, by their names in the database.
    pub hosts: HashMap<TargetId, HostOutages>,
    pub observed: TimeSet,
    /// Whether the record is undamaged, and covers the whole fleet.
    pub is_whole: bool,
}

pub(super) fn collect(reading: &Reading<'_>) -> LocalOutages {
    let history = reading.history;
    let mut hosts = HashMap::new();
    for cohort in history.cohorts(reading.snapshot) {
        let (Some(&number), Some(period)) = (cohort.targets.first(), cohort.periods.last()) else {
            continue;
        };
        let outages = history.outages(number).into_iter();
        let outages = outages.filter(|outage| outage.time.start < reading.period.end);
        let outages = outages
            .filter(|outage| outage.is_open || outage.time.end + MARGIN >= reading.period.start);
        let outages = outages.map(|outage| Outage {
            started: outage.time.start,
            ended: (!outage.is_open).then_some(outage.time.end),
            cause: outage.cause.words.to_string(),
            planned: outage.is_planned,
            failed_checks: Some(outage.cause.facts.failed_checks()).filter(|text| !text.is_empty()),
        });
        let outages: Vec<_> = outages.collect();
        // A host with events has a cohort of its own.
        if !outages.is_empty() {
            let labels = reading.topology.iter();
            let labels = labels
                .filter_map(|name| Some((name.clone(), period.labels.get(name)?.to_owned())))
                .collect();
            let id = history.numbers().id(number);
            let id = TargetId {
                group: stored_name(&id.group, MAX_GROUP).into(),
                target: stored_name(&id.target, MAX_TARGET).into(),
            };
            hosts.insert(id, HostOutages { labels, outages });
        }
    }
    let shard = describe_shard(reading.snapshot.live, reading.period.start);
    LocalOutages {
        hosts,
        observed: history.observed(),
        is_whole: history.damage().is_empty() && shard.is_none(),
    }
}

/// What this connection has written.
#[derive(Default)]
pub(super) struct OutageUpload {
    /// The hosts with recent rows, each with a hash of the local outages that these rows reflect; `None`: they must be compared.
    /// The map is `None` before the first upload and after an error.
    written: Option<HashMap<TargetId, Option<u64>>>,
    hasher: RandomState,
}

impl OutageUpload {
    /// Corrects the stored outages that overlap a `period`.
    pub async fn run(
        &mut self,
        writer: &Writer<'_>,
        mut local: HashMap<TargetId, HostOutages>,
        period: &Range<u64>,
        coverage: &UploadCoverage,
        live: &Live,
    ) -> Result<(), ArchiveError> {
        local.retain(|_, host| {
            host.outages
                .retain(|outage| outage.ended.is_none_or(|end| end + MARGIN >= period.start));
            !host.outages.is_empty()
        });
        let before = if let Some(written) = self.written.take() {
            written
        } else {
            let [since, until] = [period.start, period.end].map(|time| time.to_string());
            let hosts: Vec<TargetId> =
                writer.database.ask(STORED_HOSTS, &[writer.cluster, &since, &until]).await?;
            hosts.into_iter().map(|host| (host, None)).collect()
        };
        let hashes =
            local.iter().map(|(id, host)| (id.clone(), Some(self.hasher.hash_one(&host.outages))));
        let mut written: HashMap<_, _> = hashes.collect();
        local.retain(|id, _| before.get(id) != written.get(id));
        let vanished = before.into_keys().filter(|id| !written.contains_key(id));
        let changed: Vec<_> =
            vanished.map(|id| (id, HostOutages::default())).chain(local).collect();
        let send = async |batch: &[_]| {
            let undecided = write(writer, batch, period, coverage, live).await?;
            written.extend(undecided.into_iter().map(|id| (id, None)));
            Ok(())
        };
        writer.in_batches(&changed, BATCH, |(id, _)| format!("the outages of {id}"), send).await?;
        self.written = Some(written);
        Ok(())
    }
}

/// Merges and writes the outages of some hosts. Returns the hosts with an open row that awaits a local verdict.
async fn write(
    writer: &Writer<'_>,
    hosts: &[(TargetId, HostOutages)],
    period: &Range<u64>,
    coverage: &UploadCoverage,
    live: &Live,
) -> Result<Vec<TargetId>, ArchiveError> {
    let database = writer.database;
    let cluster = writer.cluster;
    let until = period.end.to_string();
    let asked = hosts.iter().map(|(id, host)| {
        let first = host.outages.first().map_or(u64::MAX, |outage| outage.started);
        (&*id.group, &*id.target, first.min(period.start))
    });
    let asked = json(&asked.collect::<Vec<_>>())?;
    let stored: Vec<Vec<Outage>> = database.ask(STORED, &[cluster, &asked, &until]).await?;
    let mut changes = Vec::new();
    let mut undecided = Vec::new();
    let overview = live.overview();
    for ((id, host), mut stored) in hosts.iter().zip(stored) {
        let index = overview.fleet.find(id);
        // This monitor may never have watched the host, because clusters could once share a name.
        if index.is_none() && host.outages.is_empty() {
            stored.retain(|outage| outage.ended.is_none());
        }
        let is_up = index.is_none_or(|index| overview.verdict(index).state().is_up());
        let merged = merge(&stored, host.outages.clone(), is_up, coverage);
        let is_open = |outages: &[Outage]| outages.iter().any(|outage| outage.ended.is_none());
        undecided.extend((is_open(&merged) && !is_open(&host.outages)).then(|| id.clone()));
        let change = |outage: &Outage, gone| Change {
            group_name: &id.group,
            target: &id.target,
            labels: &host.labels,
            outage: outage.clone(),
            gone,
        };
        // New rows come first, so that an upload that breaks off loses no outage.
        let new = merged.iter().filter(|new| with_start(&stored, new) != Some(new));
        changes.extend(new.map(|new| change(new, false)));
        let gone = stored.iter().filter(|old| with_start(&merged, old).is_none());
        changes.extend(gone.map(|old| change(old, true)));
    }
    drop(overview);
    let describe = |row: &Change<'_>| format!("an outage of {}/{}", row.group_name, row.target);
    let send = async |batch: &[Change<'_>]| {
        database.run(WRITE, &[cluster, &json(&batch)?]).await.map(drop)
    };
    writer.in_batches(&changes, BATCH, describe, send).await?;
    Ok(undecided)
}

/// Returns the outage that has the key of another one. The `outages` are in order.
fn with_start<'a>(outages: &'a [Outage], other: &Outage) -> Option<&'a Outage> {
    let place = outages.binary_search_by_key(&other.started, |outage| outage.started);
    outages.get(place.ok()?)
}
