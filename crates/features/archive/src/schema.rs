//! Creates and migrates the tables and views.
//!
//! A change of the schema only adds. It is a new file in the folder `sql`, listed here.

use crate::{database::Database, error::ArchiveError};

/// Step `n` leads from version `n` to the next. A released step never changes, and a new one only adds: clusters are upgraded one by
/// one, so older monitors go on writing to a newer schema.
const MIGRATIONS: [&str; 3] = [
    include_str!("sql/schema-1.sql"),
    include_str!("sql/schema-2.sql"),
    include_str!("sql/schema-3.sql"),
];

/// The version that heartbeats need. Later steps can wait for a backup without silencing a cluster.
pub(crate) const FOR_HEARTBEATS: usize = 2;

/// The version that uploads need.
pub(crate) const LATEST: usize = MIGRATIONS.len();

/// The leaders of several clusters may start at once.
const BEGIN: &str = "BEGIN; SELECT pg_advisory_xact_lock(hashtextextended('heartprobe schema', 0))";

/// A restore drops the tables and creates them again. It fails if a monitor is faster.
const IS_RESTORING: &str = "
    SELECT EXISTS (SELECT FROM pg_stat_activity
        WHERE datname = current_database() AND application_name = 'pg_restore')::text";

/// Returns the version of the schema in the database, which is 0 without one.
pub(crate) async fn version(database: &Database) -> Result<usize, ArchiveError> {
    let exists = "SELECT (to_regclass('heartprobe_data.migrations') IS NOT NULL)::text";
    if !database.ask::<bool>(exists, &[]).await? {
        return Ok(0);
    }
    let version = "SELECT max(version)::text FROM heartprobe_data.migrations";
    let version: Option<usize> = database.ask(version, &[]).await?;
    version.ok_or(ArchiveError::Restoring)
}

/// Brings the schema up to the `wanted` version in one transaction. After an error the connection
/// must be dropped.
pub(crate) async fn migrate(database: &Database, wanted: usize) -> Result<(), ArchiveError> {
    database.run_script(BEGIN).await?;
    let current = version(database).await?;
    if current < wanted && database.ask(IS_RESTORING, &[]).await? {
        return Err(ArchiveError::Restoring);
    }
    for (version, migration) in (1_u32..).zip(&MIGRATIONS[..wanted]).skip(current) {
        database.run_script(migration).await?;
        let record = "INSERT INTO heartprobe_data.migrations VALUES ($1::int, now())";
        database.run(record, &[&version.to_string()]).await?;
        tracing::info!(version, "migrating the schema of the archive");
    }
    database.run_script("COMMIT").await
}
