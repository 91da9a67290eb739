//! Copies the local history to the database. Every statement can be repeated, and the cursor moves last, so an upload may break off
//! anywhere. Times are in ms since the Unix epoch.

mod history;
mod incidents;
mod merge;
mod outages;
mod progress;
mod sums;

use std::time::{Duration, Instant};

use heartprobe_os::clock;

pub(crate) use self::{
    history::LocalHistory,
    progress::{DAY, Progress, midnight},
};
use self::{incidents::IncidentUpload, merge::Coverage, outages::OutageUpload};
use crate::{config::ArchiveSettings, database::Database, error::ArchiveError};

/// A monitor whose clock is far ahead would move the cursor beyond everything that follows.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(5);

/// The sums of today are rewritten after this time for each of their rows, and at least every `LONGEST_PAUSE`.
const PAUSE_PER_ROW: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_mins(1);

const CURSOR: &str = "
    SELECT json_build_array(heartprobe_data.to_ms(now()), heartprobe_data.to_ms(max(archived)))::text
    FROM heartprobe_data.clusters WHERE cluster = $1";

/// In portions, so that a shorter retention does not run into the time limit.
const EXPIRE: &str = "
    WITH outages AS (
        DELETE FROM heartprobe_data.outages WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM heartprobe_data.outages WHERE cluster = $1 AND ended < heartprobe_data.from_ms($2::bigint)
            ORDER BY ended LIMIT 10000)))
    DELETE FROM heartprobe_data.incidents WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM heartprobe_data.incidents WHERE cluster = $1 AND ended < heartprobe_data.from_ms($2::bigint)
        ORDER BY ended LIMIT 10000))";

/// The uploads through one connection, which has claimed the cluster.
pub(crate) struct Upload<'a> {
    database: &'a Database,
    settings: &'a ArchiveSettings,
    history: &'a LocalHistory,
    incidents: IncidentUpload,
    outages: OutageUpload,
    sums_due: Instant,
}

impl<'a> Upload<'a> {
    pub fn new(
        database: &'a Database,
        settings: &'a ArchiveSettings,
        history: &'a LocalHistory,
    ) -> Self {
        Self {
            database,
            settings,
            history,
            incidents: IncidentUpload::new(settings.silent_after),
            outages: OutageUpload::default(),
            sums_due: Instant::now(),
        }
    }

    /// Uploads what is new. The `progress` outlives the connection.
    pub async fn run(&mut self, progress: &mut Option<Progress>) -> Result<(), ArchiveError> {
        let (database, cluster) = (self.database, &*self.settings.cluster);
        let (server_time, archived): (u64, Option<u64>) = database.ask(CURSOR, &[cluster]).await?;
        let (now, archived) = (clock::unix_millis(), archived.unwrap_or(0));
        let offset = Duration::from_mins(now.abs_diff(server_time) / 60_000);
        if offset >= CLOCK_TOLERANCE {
            return Err(ArchiveError::Clock(offset));
        }
        // Another monitor has written meanwhile, or the database was restored.
        progress.take_if(|progress| progress.archived() != archived);
        let progress = progress.get_or_insert_with(|| Progress::new(archived, now));
        // First, because a full disk needs it most.
        let oldest = now.saturating_sub(self.settings.retention.as_millis() as u64);
        database
            .run(EXPIRE, &[cluster, &oldest.to_string()])
            .await?;

        let since = progress.since();
        self.incidents
            .run(database, cluster, &self.history.live.incidents, since)
            .await?;
        let Some((hosts, observed)) = self.history.read(since..now, now, outages::collect).await?
        else {
            return Ok(());
        };
        let coverage = Coverage {
            observed,
            since,
            archived,
        };
        self.outages
            .run(database, cluster, hosts, &coverage, &self.history.live)
            .await?;
        if Instant::now() >= self.sums_due {
            self.write_sums(progress, &coverage, now).await?;
        }
        Ok(())
    }

    async fn write_sums(
        &mut self,
        progress: &mut Progress,
        coverage: &Coverage,
        now: u64,
    ) -> Result<(), ArchiveError> {
        for period in progress.periods(&coverage.observed, now) {
            let Some(rows) = self
                .history
                .read(period.clone(), now, sums::collect)
                .await?
            else {
                return Ok(());
            };
            sums::write(self.database, &self.settings.cluster, &period, &rows).await?;
            progress.advance(period.end, &coverage.observed);
            self.sums_due = Instant::now() + (PAUSE_PER_ROW * rows.len() as u32).min(LONGEST_PAUSE);
        }
        progress.settle(&coverage.observed, now);
        Ok(())
    }
}
