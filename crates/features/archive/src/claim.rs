//! The locks that let one connection at a time write as a cluster, and the renaming of a cluster.

use crate::{database::Database, error::ArchiveError, ownership::Claim};

/// Held until the connection closes, so that a former writer cannot interfere.
const LOCK: &str =
    "SELECT pg_try_advisory_lock(hashtextextended('heartprobe cluster ' || $1, 0))::text";

/// A leader holds this second lock to tell a follower that writes in its place to stop.
const ANNOUNCE_LEADER: &str =
    "SELECT pg_advisory_lock_shared(hashtextextended('heartprobe leader ' || $1, 0))::text";
const HAS_LEADER: &str =
    "SELECT (NOT pg_try_advisory_xact_lock(hashtextextended('heartprobe leader ' || $1, 0)))::text";

/// Moves a portion of the history, so that a large one does not run into the time limit. Returns
/// whether there was any.
const MOVE_HISTORY: &str = "
    WITH outages AS (
        UPDATE heartprobe_data.outages SET cluster = $2 WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM heartprobe_data.outages WHERE cluster = $1 LIMIT 50000)) RETURNING 1
    ), incidents AS (
        UPDATE heartprobe_data.incidents SET cluster = $2 WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM heartprobe_data.incidents WHERE cluster = $1 LIMIT 20000)) RETURNING 1
    ), sums AS (
        UPDATE heartprobe_data.sums SET cluster = $2 WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM heartprobe_data.sums WHERE cluster = $1 LIMIT 20000)) RETURNING 1
    )
    SELECT EXISTS (TABLE outages UNION ALL TABLE incidents UNION ALL TABLE sums)::text";

/// Takes the locks of a claim, and renames its rows. Returns `false` if another connection has one
/// of the locks. After an error the connection must be dropped.
pub(crate) async fn take(
    database: &Database,
    claim: &Claim,
    leads: bool,
) -> Result<bool, ArchiveError> {
    let old_names = claim.renames.iter().map(|[old, _]| old);
    for name in old_names.chain([&claim.name]) {
        if leads {
            database.run(ANNOUNCE_LEADER, &[name]).await?;
        }
        if !database.ask::<bool>(LOCK, &[name]).await? {
            return Ok(false);
        }
    }
    for [old, new] in &claim.renames {
        rename(database, old, new).await?;
        let unlock = "SELECT (pg_advisory_unlock(hashtextextended('heartprobe cluster ' || $1, 0))
            = pg_advisory_unlock_shared(hashtextextended('heartprobe leader ' || $1, 0)))::text";
        database.run(unlock, &[old]).await?;
    }
    Ok(true)
}

/// Releases the locks of a claim that has failed.
pub(crate) async fn release(database: &Database) -> Result<(), ArchiveError> {
    database.run_script("SELECT pg_advisory_unlock_all()").await
}

/// Returns whether the leader of a cluster is connected, and waits to write.
pub(crate) async fn is_wanted_by_leader(
    database: &Database,
    name: &str,
) -> Result<bool, ArchiveError> {
    database.ask(HAS_LEADER, &[name]).await
}

async fn rename(database: &Database, old: &str, new: &str) -> Result<(), ArchiveError> {
    database.run_script("BEGIN").await?;
    // First, because other clusters do not mark a locked row as silent.
    let rename = "UPDATE heartprobe_data.clusters SET cluster = $2 WHERE cluster = $1";
    database.run(rename, &[old, new]).await?;
    while database.ask(MOVE_HISTORY, &[old, new]).await? {}
    let beat = "UPDATE heartprobe_data.clusters SET seen = clock_timestamp(), silent = false
        WHERE cluster = $1 AND NOT retired";
    database.run(beat, &[new]).await?;
    database.run_script("COMMIT").await?;
    tracing::info!(old, new, "renamed a cluster in the archive");
    Ok(())
}
