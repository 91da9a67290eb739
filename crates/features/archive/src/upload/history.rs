//! Reads the monitor's own history.

use std::{io, ops::Range, path::PathBuf, sync::Arc};

use heartprobe_history::{FleetHistory, HistoryOutline, HistoryScope};
use heartprobe_live::snapshot::{Live, Snapshot};
use heartprobe_os::threads;

#[derive(Clone, Debug)]
pub(crate) struct LocalHistory {
    pub live: Arc<Live>,
    /// The folder of the events.
    pub folder: PathBuf,
}

/// The history of a period.
pub(super) struct Reading<'a> {
    pub history: &'a FleetHistory,
    pub snapshot: &'a Snapshot<'a>,
    /// Ms since the Unix epoch.
    pub period: Range<u64>,
    /// The labels of `topology`.
    pub topology: &'a [String],
}

impl LocalHistory {
    pub(super) async fn outline(&self) -> io::Result<HistoryOutline> {
        let folder = self.folder.clone();
        threads::run(move || HistoryOutline::read(&folder)).await?
    }

    /// Evaluates a period on another thread. Returns `None` unless events are being recorded at `now`: the archive then waits, since
    /// open outages would seem to have ended.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        period: Range<u64>,
        now: u64,
        evaluate: fn(&Reading<'_>) -> T,
    ) -> io::Result<Option<T>> {
        let Self { live, folder } = self.clone();
        let read = move || {
            let snapshot = live.snapshot();
            let settings = live.incidents.settings.load_full();
            let topology = settings.topology.clone();
            let is_needed = move |name: &str| topology.iter().any(|level| level == name);
            let history = match FleetHistory::read_with_labels(
                &folder,
                &snapshot,
                &period,
                now,
                &HistoryScope::default(),
                is_needed,
            ) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                history => history?,
            };
            let is_recorded = history.observed().length_within(&(now.saturating_sub(1)..now)) > 0;
            let reading = Reading {
                history: &history,
                snapshot: &snapshot,
                period,
                topology: &settings.topology,
            };
            Ok(is_recorded.then(|| evaluate(&reading)))
        };
        threads::run(read).await?
    }
}
