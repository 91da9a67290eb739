//! Makes the database agree with the local history. Times are in ms since the Unix epoch.
//!
//! Each upload compares the days from the cursor on, and an [`Audit`] compares the earlier
//! ones. Every statement can be repeated, and the cursor moves last, so both may break off anywhere.
//!
//! A target's name is cut to 2,000 bytes and a group's to 500. Such a name ends with a hash.

mod audit;
mod history;
mod incidents;
mod merge;
mod outages;
mod periods;
mod sums;
mod writer;

use std::{
    cell::RefCell,
    ops::Range,
    time::{Duration, Instant},
};

use heartprobe_history::HistoryOutline;
use heartprobe_os::clock;

use self::{
    audit::Audit, incidents::IncidentUpload, merge::UploadCoverage, outages::OutageUpload,
    writer::Writer,
};
pub(crate) use self::{
    history::LocalHistory,
    periods::{DAY, midnight},
};
use crate::{config::ArchiveSettings, database::Database, error::ArchiveError};

/// For how long after its end a day is compared by each upload, since a verdict can change the past.
const SETTLING: u64 = 60 * 60_000;

/// No more is uploaded, so that a history from a wrong clock does not yield decades of empty days.
const MAX_AGE: u64 = 5 * 365 * DAY;

/// How long an audit works after each upload.
const AUDIT_SLICE: Duration = Duration::from_secs(1);

/// A monitor whose clock is far ahead would move the cursor beyond everything that follows.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(5);

/// The sums of today are rewritten after this time for each of their rows, and at least every `MAX_PAUSE`.
const PAUSE_PER_ROW: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_mins(1);

const CURSOR: &str = "
    SELECT json_build_array(heartprobe_data.to_ms(now()), coalesce(heartprobe_data.to_ms(archived), 0),
        coalesce(heartprobe_data.to_ms(inherited), 0))::text
    FROM heartprobe_data.clusters WHERE cluster = $1 AND identity = $2";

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
    writer: Writer<'a>,
    settings: &'a ArchiveSettings,
    history: &'a LocalHistory,
    incidents: IncidentUpload,
    outages: OutageUpload,
    sums_due: Instant,
    cursor: Cursor,
    audit: Audit,
    outline: HistoryOutline,
}

/// How far the database has the history, and which part of that must not be corrected.
#[derive(Debug, Default)]
struct Cursor {
    archived: u64,
    /// Until then, monitors with another identity wrote.
    inherited: u64,
    /// The cursor when the recent local history was first found incomplete. The database may
    /// have what is missing there.
    before_damage: Option<u64>,
}

impl Cursor {
    /// Returns from when on a reading of the recent history may correct the database.
    fn correctable_since(&mut self, is_whole: bool) -> u64 {
        if is_whole {
            self.before_damage = None;
            return self.inherited;
        }
        self.inherited.max(*self.before_damage.get_or_insert(self.archived))
    }

    /// The same for a past day, which was archived before it lost a part or its copies.
    fn past_correctable_since(&self, is_whole: bool, outline: &HistoryOutline) -> u64 {
        let intact_since = if is_whole { outline.copies_since } else { self.archived };
        self.inherited.max(intact_since)
    }
}

impl<'a> Upload<'a> {
    pub fn new(
        database: &'a Database,
        cluster: &'a str,
        settings: &'a ArchiveSettings,
        history: &'a LocalHistory,
    ) -> Self {
        Self {
            writer: Writer { database, cluster, refusal: RefCell::default() },
            settings,
            history,
            incidents: IncidentUpload::new(settings.silent_after),
            outages: OutageUpload::default(),
            sums_due: Instant::now(),
            cursor: Cursor::default(),
            audit: Audit::default(),
            outline: HistoryOutline::default(),
        }
    }

    /// Returns a row that was left out since the last audit of the whole history began.
    pub fn refusal(&self) -> Option<ArchiveError> {
        self.writer.refusal.borrow().clone().map(ArchiveError::Refused)
    }

    /// Returns the time before which ended outages and incidents expire.
    fn expiry(&self) -> u64 {
        clock::unix_millis().saturating_sub(self.settings.retention.as_millis() as u64)
    }

    /// Uploads what is new, and continues the audit.
    pub async fn run(&mut self) -> Result<(), ArchiveError> {
        let Writer { database, cluster, .. } = self.writer;
        let identity = self.history.live.identity.id();
        let row: Option<[u64; 3]> = database.ask(CURSOR, &[cluster, &identity]).await?;
        // The next heartbeat finds out which row this cluster has after a restore.
        let Some([server_time, archived, inherited]) = row else {
            return Ok(());
        };
        let now = clock::unix_millis();
        let offset = Duration::from_mins(now.abs_diff(server_time) / 60_000);
        if offset >= CLOCK_TOLERANCE {
            return Err(ArchiveError::Clock(offset));
        }
        // The database was restored, so nothing that this connection has written is certain.
        if archived != self.cursor.archived {
            *self = Self::new(database, cluster, self.settings, self.history);
        }
        self.cursor.archived = archived;
        self.cursor.inherited = inherited;
        // First, because a full disk needs it most.
        database.run(EXPIRE, &[cluster, &self.expiry().to_string()]).await?;

        // Incidents are written even while the folder of events fails.
        let first = self.plan_audit(now).await;
        self.incidents.run(&self.writer, self.history).await?;
        let recent = match (archived, first?) {
            (0, first) => first,
            _ => archived.min(now).saturating_sub(SETTLING),
        };
        let recent = midnight(recent.max(now.saturating_sub(MAX_AGE)));
        // The cache of written outages is empty after an error.
        let mut outages = std::mem::take(&mut self.outages);
        let Some(coverage) = self.compare_outages(&mut outages, recent..u64::MAX, now).await?
        else {
            return Ok(());
        };
        self.outages = outages;
        // After a step back of the clock, a shorter period must not replace a longer one.
        if Instant::now() >= self.sums_due && archived <= now {
            let rows = self.compare_sums(recent..now, &coverage, now).await?;
            self.sums_due =
                Instant::now() + (PAUSE_PER_ROW * rows.unwrap_or(0) as u32).min(MAX_PAUSE);
        }
        self.continue_audit(recent).await
    }

    /// Begins an audit if one is due. Returns when the local history begins.
    async fn plan_audit(&mut self, now: u64) -> Result<u64, ArchiveError> {
        let outline = self.history.outline().await?;
        let first = outline.start.unwrap_or(now).clamp(now.saturating_sub(MAX_AGE), now);
        let changed = outline.changed_since(&self.outline);
        self.outline = outline;
        if let Some(mut since) = self.audit.begin(first, changed, Instant::now()) {
            if since == first {
                self.writer.refusal.take();
                // Incidents can stay on disk for longer than events.
                since = 0;
            }
            self.outages = OutageUpload::default();
            self.incidents.repeat_since(since.max(self.expiry()));
        }
        Ok(first)
    }

    /// Compares some of the days before `until`.
    async fn continue_audit(&mut self, until: u64) -> Result<(), ArchiveError> {
        let deadline = Instant::now() + AUDIT_SLICE;
        while Instant::now() < deadline
            && let Some(start) = self.audit.next_day(until)
        {
            let began = Instant::now();
            let now = clock::unix_millis();
            let day = start..start + DAY;
            let mut outages = OutageUpload::default();
            let Some(coverage) = self.compare_outages(&mut outages, day.clone(), now).await? else {
                break;
            };
            if self.compare_sums(day, &coverage, now).await?.is_none() {
                break;
            }
            self.audit.advance(began.elapsed());
        }
        Ok(())
    }

    /// Corrects the outages of a period. Returns `None` while no events are being recorded.
    async fn compare_outages(
        &mut self,
        upload: &mut OutageUpload,
        period: Range<u64>,
        now: u64,
    ) -> Result<Option<UploadCoverage>, ArchiveError> {
        let window = period.start..period.end.min(now);
        let Some(local) = self.history.read(window, now, outages::collect).await? else {
            return Ok(None);
        };
        let since = if period.end <= self.cursor.archived {
            self.cursor.past_correctable_since(local.is_whole, &self.outline)
        } else {
            self.cursor.correctable_since(local.is_whole)
        };
        let coverage = UploadCoverage {
            observed: local.observed,
            since: since.max(period.start),
            archived: self.cursor.archived,
        };
        let period = coverage.since.max(self.expiry())..period.end;
        if !period.is_empty() {
            upload.run(&self.writer, local.hosts, &period, &coverage, &self.history.live).await?;
        }
        Ok(Some(coverage))
    }

    /// Corrects the sums of the `days`, and moves the cursor. Returns how many rows the last period
    /// has; `None` while no events are being recorded.
    async fn compare_sums(
        &mut self,
        days: Range<u64>,
        coverage: &UploadCoverage,
        now: u64,
    ) -> Result<Option<usize>, ArchiveError> {
        let mut count = 0;
        for start in days.clone().step_by(DAY as usize) {
            let day = start..days.end.min(start + DAY);
            // Without any record of an archived day, this monitor has nothing to correct there.
            if day.end <= coverage.archived && coverage.observed.length_within(&day) == 0 {
                continue;
            }
            let stored = sums::stored(&self.writer, &day).await?;
            for period in periods::to_write(&day, &stored, coverage) {
                let Some(rows) = self.history.read(period.clone(), now, sums::collect).await?
                else {
                    return Ok(None);
                };
                sums::write(&self.writer, &period, &rows, self.cursor.archived).await?;
                self.cursor.archived = self.cursor.archived.max(period.end);
                count = rows.len();
            }
        }
        Ok(Some(count))
    }
}

#[test]
fn history_that_has_lost_a_part_does_not_correct_what_was_archived_before() {
    let mut cursor = Cursor::default();
    let mut outline = HistoryOutline::default();
    cursor.archived = 10;
    assert_eq!(cursor.correctable_since(false), 10);
    cursor.archived = 90;
    assert_eq!(cursor.correctable_since(false), 10);
    assert_eq!(cursor.past_correctable_since(false, &outline), 90);
    assert_eq!(cursor.correctable_since(true), 0);
    assert_eq!(cursor.correctable_since(false), 90);

    assert_eq!(cursor.past_correctable_since(true, &outline), 0);
    outline.copies_since = 40;
    assert_eq!(cursor.past_correctable_since(true, &outline), 40);
}
