//! Writes incidents. The monitors of a cluster agree on their ids.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_incidents::Incident;
use heartprobe_live::incidents::{IncidentBoard, RECENT, archive, report::IncidentReport};
use heartprobe_os::threads;

use crate::{
    database::{Database, json},
    error::ArchiveError,
};

/// How many incidents one statement writes.
const BATCH: usize = 500;

/// An incident can reach the disk this long after its end, ms: a monitor that was away gets it from a peer.
const MARGIN: u64 = 15 * 60_000;

/// Takes a list of `[report, groups]`.
const WRITE: &str = "
    INSERT INTO heartprobe_data.incidents AS stored (cluster, id, kind, started, ended, groups, report)
    SELECT $1, report ->> 'id', report ->> 'kind', (report ->> 'since')::timestamptz, (report ->> 'ended')::timestamptz,
        ARRAY(SELECT jsonb_array_elements_text(groups)), report
    FROM (SELECT pair -> 0 AS report, pair -> 1 AS groups FROM jsonb_array_elements($2::jsonb) pair) new
    ON CONFLICT (cluster, id) DO UPDATE SET ended = excluded.ended, groups = excluded.groups, report = excluded.report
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
    /// From then on, an open incident that this monitor does not know was lost with a disk. Before, it may still be adopted.
    knows_all_from: Instant,
}

impl IncidentUpload {
    pub fn new(patience: Duration) -> Self {
        Self {
            ended: None,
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

    /// Writes the open incidents, and those that have ended `since` a time in ms since the Unix epoch.
    pub async fn run(
        &mut self,
        database: &Database,
        cluster: &str,
        board: &IncidentBoard,
        since: u64,
    ) -> Result<(), ArchiveError> {
        let mut older = Vec::new();
        if let Some(folder) = board
            .folder
            .get()
            .filter(|_| self.needs_disk(board))
            .cloned()
        {
            let is_new = move |incident: &Incident| {
                incident.headline.ended >= Some(since.saturating_sub(MARGIN))
            };
            older = threads::run(move || archive::find(&folder, usize::MAX, is_new)).await??;
        }
        let current = board.current();
        let is_unwritten = |incident: &&Arc<Incident>| {
            self.ended
                .as_ref()
                .is_none_or(|ids| !ids.contains(&incident.headline.id))
        };
        let due = older
            .iter()
            .chain(current.ended().filter(is_unwritten))
            .chain(&current.open);
        // One statement must not have an id twice.
        let due: HashMap<_, _> = due
            .map(|incident| (&incident.headline.id, incident))
            .collect();
        let due: Vec<_> = due.into_values().collect();
        for batch in due.chunks(BATCH) {
            let pairs: Vec<_> = batch
                .iter()
                .map(|&one| (IncidentReport::from(&**one), &one.groups))
                .collect();
            database.run(WRITE, &[cluster, &json(&pairs)?]).await?;
        }
        self.ended = Some(
            current
                .ended()
                .map(|incident| incident.headline.id.clone())
                .collect(),
        );
        if Instant::now() >= self.knows_all_from {
            let open: Vec<_> = current
                .open
                .iter()
                .map(|incident| &incident.headline.id)
                .collect();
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
