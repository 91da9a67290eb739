//! Writes incidents. The monitors of a cluster agree on their ids.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_history::add_copied_incidents;
use heartprobe_incident_types::Incident;
use heartprobe_live::incidents::{IncidentBoard, RECENT, archive, report::IncidentReport};
use heartprobe_os::{clock, threads};

use super::{history::LocalHistory, writer::Writer};
use crate::{database::json, error::ArchiveError};

/// How many incidents one statement writes.
const BATCH: usize = 500;

/// An incident can reach the disk this long after its end, ms: a monitor that was away gets it from a peer.
const MARGIN: u64 = 15 * 60_000;

/// Takes a list of `[report, groups]`.
const WRITE: &str = "
    INSERT INTO heartprobe_data.incidents AS stored (cluster, id, kind, started, ended, groups, report)
    SELECT $1, report ->> 'id', report ->> 'kind', (report ->> 'since')::timestamptz, (report ->> 'ended')::timestamptz,
        ARRAY(SELECT jsonb_array_elements_text(groups)), report
    FROM (SELECT item -> 0 AS report, item -> 1 AS groups FROM jsonb_array_elements($2::jsonb) item) new
    ON CONFLICT (cluster, id) DO UPDATE
        SET started = excluded.started, ended = excluded.ended, groups = excluded.groups, report = excluded.report
    WHERE (stored.report, stored.groups) <> (excluded.report, excluded.groups)";

/// Ends the open incidents whose ids are not in the list.
const END_OTHERS: &str = "
    UPDATE heartprobe_data.incidents SET ended = now(), report = report || jsonb_build_object('affected', 0,
        'ended', heartprobe_data.rfc3339(now()), 'until', coalesce(report ->> 'until', heartprobe_data.rfc3339(now())))
    WHERE cluster = $1 AND ended IS NULL AND NOT $2::jsonb ? id";

/// What this connection has written.
pub(super) struct IncidentUpload {
    /// The ended incidents in memory that are written; `None`: those on disk are not written yet.
    ended: Option<HashSet<String>>,
    /// The incidents on disk that ended before this time are written, ms since the Unix epoch.
    written_until: u64,
    /// From then on, an open incident that this monitor does not know was lost with a disk. Before, it may still be adopted.
    knows_all_from: Instant,
}

impl IncidentUpload {
    pub fn new(patience: Duration) -> Self {
        Self {
            ended: None,
            written_until: clock::unix_millis(),
            knows_all_from: Instant::now() + patience,
        }
    }

    /// Returns whether unwritten incidents may have left the memory, as when the database has refused writes for long.
    fn needs_disk(&self, board: &IncidentBoard) -> bool {
        let current = board.current();
        let oldest = current.ended().nth(RECENT - 1);
        self.ended.as_ref().is_none_or(|written| {
            oldest.is_some_and(|oldest| !written.contains(&oldest.headline.id))
        })
    }

    /// Has the next upload write all incidents again that have ended since this time.
    pub fn repeat_since(&mut self, time: u64) {
        self.ended = None;
        self.written_until = self.written_until.min(time);
    }

    /// Writes the open incidents, and those that have ended since the last upload.
    pub async fn run(
        &mut self,
        writer: &Writer<'_>,
        history: &LocalHistory,
    ) -> Result<(), ArchiveError> {
        let database = writer.database;
        let cluster = writer.cluster;
        let board = &history.live.incidents;
        let since = self.written_until;
        let now = clock::unix_millis();
        let mut older = Vec::new();
        if let Some(folder) = board.folder.get().filter(|_| self.needs_disk(board)).cloned() {
            let is_new = move |incident: &Incident| incident.headline.ended >= Some(since);
            let events = history.folder.clone();
            let read = move || {
                let mut found = archive::find(&folder, since, usize::MAX, is_new)?;
                add_copied_incidents(&events, &mut found, usize::MAX, &is_new).map(|()| found)
            };
            older = threads::run(read).await??;
        }
        let current = board.current();
        let is_unwritten = |incident: &&Arc<Incident>| {
            self.ended.as_ref().is_none_or(|ids| !ids.contains(&incident.headline.id))
        };
        let due = older.iter().chain(current.ended().filter(is_unwritten)).chain(&current.open);
        // One statement must not have an id twice.
        let due: HashMap<_, _> = due.map(|incident| (&incident.headline.id, incident)).collect();
        let due: Vec<_> = due.into_values().collect();
        let send = async |batch: &[&Arc<Incident>]| {
            let items: Vec<_> =
                batch.iter().map(|&one| (IncidentReport::from(&**one), &one.groups)).collect();
            database.run(WRITE, &[cluster, &json(&items)?]).await.map(drop)
        };
        let describe = |incident: &&Arc<Incident>| format!("the incident {}", incident.headline.id);
        writer.in_batches(&due, BATCH, describe, send).await?;
        self.written_until = now.saturating_sub(MARGIN);
        self.ended = Some(current.ended().map(|incident| incident.headline.id.clone()).collect());
        if Instant::now() >= self.knows_all_from {
            let open: Vec<_> = current.open.iter().map(|incident| &incident.headline.id).collect();
            database.run(END_OTHERS, &[cluster, &json(&open)?]).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;

    use super::*;

    #[test]
    fn disk_is_read_again_if_more_incidents_have_ended_than_the_memory_keeps() {
        let mut upload = IncidentUpload::new(Duration::ZERO);
        assert!(upload.needs_disk(&IncidentBoard::default()));
        upload.ended = Some(["0".to_owned()].into());
        for (ids, needs_disk) in [(1..2, false), (0..RECENT, false), (1..RECENT + 1, true)] {
            let ended = ids.map(|id| {
                let mut incident = incident(&id.to_string());
                incident.headline.ended = Some(id as u64);
                Arc::new(incident)
            });
            let board = IncidentBoard::default();
            board.publish(Vec::new(), ended.collect());
            assert_eq!(upload.needs_disk(&board), needs_disk);
        }
    }
}
