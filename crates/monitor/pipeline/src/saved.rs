//! What a monitor leaves for its next run, in these files of its folder:
//!
//! | file | has | is written |
//! | --- | --- | --- |
//! | [`verdicts`] | targets and services that are not up, so that their alerts go on | within a second of a change |
//! | [`counters`] | counters, histograms, and what replayed beats are told by | at the end. While services send beats every ten seconds |
//!
//! Each is replaced at once and has a checksum. The schedule needs no file: it depends only on the clock and on the
//! order of the targets, so pings keep their rhythm.

mod counters;
mod saver;
mod verdicts;

use std::path::Path;

use heartprobe_fleet::{Fleet, FleetChange, Stage};
use heartprobe_history as history;
use heartprobe_history::HistoryEnd;
use heartprobe_live::snapshot::Live;
use heartprobe_os::clock;
use heartprobe_storage::disk;
use heartprobe_time::Moment;
use probe_common::index::TargetIndex;

pub use self::{counters::SavedCounters, saver::StateSaver, verdicts::SavedVerdicts};
use super::{Monitor, PublisherMessage};

/// What the last run has left.
pub struct SavedState {
    verdicts: Option<SavedVerdicts>,
    counters: Option<SavedCounters>,
    /// Not all who were not well then have a verdict.
    history: HistoryEnd,
}

impl SavedState {
    /// Reads it from `folder`.
    pub async fn read(folder: &Path) -> Self {
        let history = folder.join(history::FOLDER);

        let (verdicts, counters, history) = tokio::join!(
            SavedVerdicts::read(folder),
            SavedCounters::read(folder),
            disk::with_timeout(move || HistoryEnd::read(&history))
        );
        Self {
            verdicts,
            counters,
            // An unreadable history cannot be continued either, and its writer logs that.
            history: history.unwrap_or_default(),
        }
    }

    /// Has a monitor continue with it. To be called before the first fleet is probed.
    pub fn restore(&mut self, monitor: &Monitor, fleet: &Fleet) {
        let live = &monitor.live;
        self.history.restore(live);
        // Fails only if the publisher has stopped, which `Monitor::has_ended` reports.
        let _ = monitor
            .reports
            .send(PublisherMessage::UnwellBefore(std::mem::take(
                &mut self.history.unwell,
            )));
        if let Some(verdicts) = &self.verdicts {
            verdicts.restore_mass_failures(live);
        }
        if let Some(counters) = &self.counters {
            if counters.follows_long_stop() {
                live.observed.long_stop.get_or_init(clock::monotonic);
            }
            counters.restore_totals(fleet, &monitor.metrics, &monitor.counters);
        }
        self.restore_first_targets(live, fleet);
    }

    fn restore_first_targets(&self, live: &Live, fleet: &Fleet) {
        if let Some(is_known) = self.restore_targets(live, fleet, &|_| true) {
            let new = fleet.iter().filter(|(index, _)| !is_known[index.get()]);
            // It is set only here.
            let _ = live
                .last_run
                .new_targets
                .set(new.map(|(_, target)| fleet.id_of(target)).collect());
        }
    }

    /// Has the targets continue that the `old` fleet lacked because their list was unread. To be called before the stage is
    /// probed.
    pub fn restore_late(&self, monitor: &Monitor, old: &Fleet, stage: &Stage) {
        let fleet = &stage.fleet;
        let mut is_late = vec![false; fleet.targets.len()];
        for change in &stage.changes {
            if let FleetChange::Add(index) = *change
                && let Some(target) = fleet.target(index)
            {
                is_late[index.get()] = old.is_incomplete(&fleet.group_of(target).name);
            }
        }
        if is_late.contains(&true) {
            let is_known =
                self.restore_targets(&monitor.live, fleet, &|index| is_late[index.get()]);
            let continued = PublisherMessage::Continued(is_known.unwrap_or(is_late));
            // Fails only if the publisher has stopped, which `Monitor::has_ended` reports.
            let _ = monitor.reports.send(continued);
        }
    }

    /// Restores verdicts, counters and sessions of the wanted targets. Returns which of them the last run had, by number, if that
    /// is known.
    fn restore_targets(
        &self,
        live: &Live,
        fleet: &Fleet,
        is_wanted: &dyn Fn(TargetIndex) -> bool,
    ) -> Option<Vec<bool>> {
        if let Some(verdicts) = &self.verdicts {
            verdicts.restore(live, fleet, is_wanted);
        }
        let counters = self.counters.as_ref()?;
        Some(counters.restore_targets(live, fleet, self.verdicts.is_some(), is_wanted))
    }
}

/// Returns the moment of this run for each of another run, which was saved at a real `time` with this [`clock::offset`]. A time before the start of this
/// machine becomes that start; 0 stands for none, and stays.
fn by_this_clock(time: u64, offset: u64) -> impl Fn(Moment) -> Moment {
    // If the clock was set back since, the moment of the save is now rather than in the future.
    let now = clock::offset().saturating_add(time.saturating_sub(clock::realtime()));
    move |moment| match moment {
        Moment(0) => moment,
        Moment(at) => Moment(at.wrapping_add(offset).saturating_sub(now).max(1)),
    }
}

#[cfg(test)]
mod tests;
