//! Decides when verdicts and counters are saved.

use std::{
    io,
    path::Path,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use heartprobe_fleet::Fleet;
use heartprobe_live::exposition::Exporter;
use heartprobe_storage::{Owner, Reading, Saver, file};

use super::{
    SavedCounters, SavedState, SavedVerdicts, added::AddedTargets, counters::SessionSaver,
};

/// How often verdicts are checked for changes.
const VERDICTS_INTERVAL: Duration = Duration::from_secs(1);

/// How often verdicts are saved without a change: the time of the file shows until when the monitor ran.
const REFRESH_INTERVAL: Duration = Duration::from_mins(5);

/// In a large fleet some verdict always changes. After a kill, the history shows which of the saved
/// verdicts are outdated, and those targets are judged again.
const LARGE_FLEET_INTERVAL: Duration = Duration::from_secs(10);

/// How often the changes by beats are saved.
const COUNTERS_INTERVAL: Duration = Duration::from_secs(10);

/// Saving a large fleet is slow. The pause after a save is this multiple of its duration, which limits the CPU time spent.
const VERDICTS_PAUSE: u32 = 9;
const COUNTERS_PAUSE: u32 = 19;

/// The files of verdicts and counters, before the monitor has anything to save in them.
pub struct StateFiles {
    pub(super) verdicts: Reading<VerdictFile>,
    pub(super) counters: Reading<CounterFiles>,
}

impl StateFiles {
    /// Saves the state of a monitor from now on. Targets of discovery sources that are still unread
    /// are carried over from the `earlier` state.
    pub fn keep(self, exporter: Arc<Exporter>, earlier: Weak<SavedState>) -> StateSaver {
        let verdicts = self.verdicts.keep(VerdictFile {
            exporter: exporter.clone(),
            earlier: earlier.clone(),
            sequence: 0,
            saved: Instant::now(),
            has_written: false,
        });
        let counters = self.counters.keep(CounterFiles {
            exporter,
            earlier,
            saved: None,
            sessions: SessionSaver::default(),
            has_begun: false,
        });
        StateSaver { verdicts, counters }
    }
}

/// Saves the verdicts and counters of a monitor.
pub struct StateSaver {
    verdicts: Saver,
    counters: Saver,
}

impl StateSaver {
    /// Saves the last state, after the probers have stopped.
    pub async fn close(&self) {
        tokio::join!(self.verdicts.close(), self.counters.close());
    }
}

pub(super) struct VerdictFile {
    exporter: Arc<Exporter>,
    earlier: Weak<SavedState>,
    /// The number of the newest event at the last save.
    sequence: u64,
    saved: Instant,
    /// Whether the last call had something to write.
    has_written: bool,
}

impl Owner for VerdictFile {
    type Stored = Option<SavedVerdicts>;

    fn save(&mut self, folder: &Path, is_last: bool) -> io::Result<()> {
        let live = &self.exporter.live;
        let sequence = live.events.sequence();
        let began = Instant::now();
        let is_due =
            is_last || sequence != self.sequence || self.saved.elapsed() >= REFRESH_INTERVAL;
        // Before the first fleet is probed, the file has what the last run knew.
        self.has_written = is_due && live.observed.probers.is_ready();
        if self.has_written {
            SavedVerdicts::save(&self.exporter, self.earlier.upgrade().as_deref(), folder)?;
            self.sequence = sequence;
            self.saved = began;
        }
        Ok(())
    }

    fn pause(&self, took: Duration) -> Duration {
        let is_busy = self.has_written && self.exporter.live.fleet.load().is_large();
        took * VERDICTS_PAUSE + if is_busy { LARGE_FLEET_INTERVAL } else { VERDICTS_INTERVAL }
    }
}

pub(super) struct CounterFiles {
    exporter: Arc<Exporter>,
    earlier: Weak<SavedState>,
    /// The fleet of the last save, and what it has gained since all counters were saved.
    saved: Option<(Arc<Fleet>, AddedTargets)>,
    sessions: SessionSaver,
    has_begun: bool,
}

impl Owner for CounterFiles {
    type Stored = Option<SavedCounters>;

    fn save(&mut self, folder: &Path, is_last: bool) -> io::Result<()> {
        let live = &self.exporter.live;
        if !live.observed.probers.is_ready() {
            return Ok(());
        }
        self.has_begun = true;
        let earlier = self.earlier.upgrade();
        if is_last {
            return SavedCounters::save_complete(&self.exporter, earlier.as_deref(), folder);
        }
        let fleet = live.fleet.load_full();
        // After a kill, only the names of targets and the sessions of services are restored.
        let is_same = self.saved.as_ref().is_some_and(|(old, _)| Arc::ptr_eq(old, &fleet));
        if is_same && fleet.services.is_empty() {
            return Ok(());
        }
        let added = match self.saved.take() {
            Some((old, added)) if fleet.is_large() && fleet.services.is_empty() => {
                added.with([&old, &fleet])
            }
            _ => None,
        };
        match &added {
            Some(added) => {
                added.save(folder)?;
                file::sync_folder(folder)?;
            }
            None => self.sessions.save(&self.exporter, earlier.as_deref(), folder)?,
        }
        self.saved = Some((fleet, added.unwrap_or_default()));
        Ok(())
    }

    fn pause(&self, took: Duration) -> Duration {
        // The first save comes early, to mark the counters of the last run as incomplete.
        let interval = if self.has_begun { COUNTERS_INTERVAL } else { VERDICTS_INTERVAL };
        interval.max(took * COUNTERS_PAUSE)
    }
}
