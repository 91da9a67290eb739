//! The row of each cluster: its writer stores its counts, and finds out which others are silent.

use std::time::Duration;

use heartprobe_live::snapshot::Live;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::summary::summarize;

use crate::{
    board::{ArchiveBoard, Task},
    config::ArchiveSettings,
    database::{Database, json},
    error::ArchiveError,
    ownership::{ClusterRow, OwnCluster},
    types::HostCounts,
};

/// Returns the time since the last heartbeat, ms. That also shows a restore of an older backup.
const BEAT: &str = "
    WITH last AS (SELECT seen FROM heartprobe_data.clusters WHERE cluster = $1)
    INSERT INTO heartprobe_data.clusters (cluster, url, hosts, seen, silent_after, identity)
    VALUES ($1, $2, $3::jsonb, now(), make_interval(secs => $4::float8), $5)
    ON CONFLICT (cluster) DO UPDATE SET url = excluded.url, hosts = excluded.hosts, seen = excluded.seen,
        silent_after = excluded.silent_after, silent = false, retired = false, identity = $5,
        inherited = CASE WHEN clusters.identity <> $5 THEN clusters.archived ELSE clusters.inherited END
    RETURNING abs(heartprobe_data.to_ms(now()) - heartprobe_data.to_ms((TABLE last)))::text";

/// Only the last `$1` seconds count as silence, in which this cluster could write. Skipping locked rows rules out a deadlock.
const MARK_SILENT: &str = "
    UPDATE heartprobe_data.clusters SET silent = true WHERE cluster IN (
        SELECT cluster FROM heartprobe_data.clusters
        WHERE NOT silent AND NOT retired AND least(now() - seen, make_interval(secs => $1::float8)) > silent_after
        FOR UPDATE SKIP LOCKED)";

/// Reads the identity by way of JSON, because the schema may not have been migrated yet.
const LOOK: &str = "
    SELECT coalesce(json_agg(json_build_array(cluster, to_jsonb(clusters) -> 'identity',
        heartprobe_data.to_ms(seen), heartprobe_data.to_ms(archived), silent, retired)), '[]')::text
    FROM heartprobe_data.clusters";

/// Writes the counts of a `cluster`, and returns the time since its last heartbeat.
pub(crate) async fn beat(
    database: &Database,
    cluster: &str,
    identity: &str,
    settings: &ArchiveSettings,
    live: &Live,
) -> Result<Duration, ArchiveError> {
    let url = live.incidents.page_url.get().map_or("", String::as_str);
    let silent_after = settings.silent_after.as_secs_f64().to_string();
    let hosts = json(&count(live))?;
    let pause: Option<u64> =
        database.ask(BEAT, &[cluster, url, &hosts, &silent_after, identity]).await?;
    Ok(pause.map_or(Duration::MAX, Duration::from_millis))
}

/// Returns whether a cluster still has its row. A restored backup may know it by a former name.
pub(crate) async fn has_row(
    database: &Database,
    cluster: &str,
    identity: &str,
) -> Result<bool, ArchiveError> {
    let exists = "SELECT EXISTS (SELECT FROM heartprobe_data.clusters WHERE cluster = $1 AND identity = $2)::text";
    database.ask(exists, &[cluster, identity]).await
}

/// Marks other clusters as silent. `steady` is how long this cluster has written without a break:
/// after an outage of the database, the others get their full time to return.
pub(crate) async fn mark_silent(database: &Database, steady: Duration) -> Result<(), ArchiveError> {
    let steady = steady.as_secs_f64().to_string();
    database.run(MARK_SILENT, &[&steady]).await.map(drop)
}

/// Returns the rows of all clusters, and shows the cursor and the silent clusters on the board.
pub(crate) async fn look(
    database: &Database,
    own: &OwnCluster<'_>,
    board: &ArchiveBoard,
) -> Result<Vec<ClusterRow>, ArchiveError> {
    let rows: Vec<ClusterRow> = match database.ask(LOOK, &[]).await {
        // The leader is about to create it. If it cannot, the delay grows.
        Err(error) if error.is_without_schema() => return Ok(Vec::new()),
        rows => rows?,
    };
    let own_row = own.row(&rows);
    let name = own_row.map_or(own.name, |row| &row.name);
    let silent = rows.iter().filter(|row| row.silent && !row.retired && row.name != name);
    let silent = silent.map(|row| (row.name.clone(), row.seen)).collect();
    board.update(own_row.and_then(|row| row.archived), silent);
    let namesake = own.namesake(&rows).filter(|row| row.name != name);
    let taken = namesake.map(|row| ArchiveError::NameTaken(row.name.clone(), name.to_owned()));
    board.note(Task::Name, taken.as_ref());
    Ok(rows)
}

fn count(live: &Live) -> HostCounts {
    let mut hosts = HostCounts::default();
    for (_, group) in summarize(&live.overview(), None) {
        let of = |state| group.unexcused(state)[0];
        hosts.up += of(State::Up) + of(State::Overloaded);
        hosts.critical += of(State::Critical);
        hosts.down += of(State::Dead) + of(State::Zombie) + group.behind;
        hosts.unknown += of(State::Pending) + of(State::Unknown).saturating_sub(group.behind);
        hosts.maintenance += group.maintenance.values().chain(group.silenced.values()).sum::<u64>();
    }
    hosts
}
