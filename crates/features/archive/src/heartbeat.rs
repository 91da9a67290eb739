//! The row of each cluster: its leader claims the name, writes its counts, and finds out which other clusters are silent.

use std::time::Duration;

use heartprobe_live::snapshot::Live;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::summary::summarize;

use crate::{
    board::ArchiveBoard,
    config::ArchiveSettings,
    database::{Database, json},
    error::ArchiveError,
    types::HostCounts,
};

const BEAT: &str = "
    INSERT INTO heartprobe_data.clusters (cluster, url, hosts, seen, silent_after)
    VALUES ($1, $2, $3::jsonb, now(), make_interval(secs => $4::float8))
    ON CONFLICT (cluster) DO UPDATE SET url = excluded.url, hosts = excluded.hosts, seen = excluded.seen,
        silent_after = excluded.silent_after, silent = false, retired = false";

/// Only the last `$1` seconds count as silence, in which this cluster could write. Skipping locked rows rules out a deadlock.
const MARK_SILENT: &str = "
    UPDATE heartprobe_data.clusters SET silent = true WHERE cluster IN (
        SELECT cluster FROM heartprobe_data.clusters
        WHERE NOT silent AND NOT retired AND least(now() - seen, make_interval(secs => $1::float8)) > silent_after
        FOR UPDATE SKIP LOCKED)";

const LOOK: &str = "
    SELECT json_build_array(
        heartprobe_data.to_ms(max(archived) FILTER (WHERE cluster = $1)),
        coalesce(json_agg(json_build_array(cluster, heartprobe_data.to_ms(seen))) FILTER (WHERE silent AND cluster <> $1), '[]'))::text
    FROM heartprobe_data.clusters WHERE NOT retired";

/// Makes this connection the only one that writes as this cluster, until it closes. A former leader therefore cannot interfere.
pub(crate) async fn claim(database: &Database, cluster: &str) -> Result<(), ArchiveError> {
    let lock =
        "SELECT pg_try_advisory_lock(hashtextextended('heartprobe cluster ' || $1, 0))::text";
    let is_ours: bool = database.ask(lock, &[cluster]).await?;
    is_ours
        .then_some(())
        .ok_or_else(|| ArchiveError::NameInUse(cluster.to_owned()))
}

/// Writes the counts, and marks other clusters as silent. `steady` is how long this cluster has written without a break: after an
/// outage of the database, the others get their full time to return.
pub(crate) async fn beat(
    database: &Database,
    settings: &ArchiveSettings,
    live: &Live,
    steady: Duration,
) -> Result<(), ArchiveError> {
    let url = live.incidents.page_url.get().map_or("", String::as_str);
    let [silent_after, steady] =
        [settings.silent_after, steady].map(|time| time.as_secs_f64().to_string());
    let hosts = json(&count(live))?;
    database
        .run(BEAT, &[&settings.cluster, url, &hosts, &silent_after])
        .await?;
    database.run(MARK_SILENT, &[&steady]).await.map(drop)
}

/// Reads the cursor of this cluster and the silent clusters into the board.
pub(crate) async fn look(
    database: &Database,
    cluster: &str,
    board: &ArchiveBoard,
) -> Result<(), ArchiveError> {
    match database.ask(LOOK, &[cluster]).await {
        Ok((archived, silent)) => board.update(archived, silent),
        // The leader is about to create it. If it cannot, the delay grows.
        Err(error) if error.is_without_schema() => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

fn count(live: &Live) -> HostCounts {
    let mut hosts = HostCounts::default();
    for (_, group) in summarize(&live.overview(), None) {
        let of = |state| group.without_maintenance(state)[0];
        hosts.up += of(State::Up) + of(State::Overloaded);
        hosts.critical += of(State::Critical);
        hosts.down += of(State::Dead) + of(State::Zombie) + group.behind;
        hosts.unknown += of(State::Pending) + of(State::Unknown).saturating_sub(group.behind);
        hosts.maintenance += group.maintenance.values().sum::<u64>();
    }
    hosts
}
