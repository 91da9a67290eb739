//! The state that a monitor saves for its next run:
//!
//! | file | content | is written |
//! | --- | --- | --- |
//! | [`verdicts`] | targets and services that are not up, so that their alerts go on | within a second of a change, or ten in a large fleet |
//! | [`counters`] | counters, histograms, and the state that detects replayed beats | at shutdown, and within ten seconds of a change; the sessions of services have files of their own |
//! | [`added`] | the targets that a large fleet has gained since then | within ten seconds of a change |
//!
//! [`latest`] decides what counts if a kill has left them at different ages.
//!
//! No write can destroy what was saved before, and each file has a checksum. The schedule needs no
//! file: it depends only on the clock and on the order of the targets, so pings keep their rhythm.

mod added;
mod counters;
mod latest;
mod saver;
mod verdicts;

use std::path::Path;

use heartprobe_fleet::{Fleet, FleetChange, ServiceId, Stage};
use heartprobe_history as history;
use heartprobe_history::HistoryEnd;
use heartprobe_live::snapshot::Live;
use heartprobe_os::clock;
use heartprobe_storage::{Saver, disk};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use self::latest::Latest;
pub use self::{
    counters::SavedCounters,
    saver::{StateFiles, StateSaver},
    verdicts::{SavedVerdicts, removed::RemovedVerdicts},
};
use super::{Monitor, PublisherMessage};

/// The state that the last run saved.
pub struct SavedState {
    verdicts: Option<SavedVerdicts>,
    counters: Option<SavedCounters>,
    /// The end of the history. It also knows targets that were down but have no saved verdict.
    history: HistoryEnd,
    latest: Latest,
}

impl SavedState {
    /// Reads it from `folder`, and returns it with its files. What the disk returns late is
    /// outdated, because the targets have been probed again by then.
    pub async fn read(folder: &Path) -> (Self, StateFiles) {
        let events = folder.join(history::FOLDER);
        let events_of_end = events.clone();
        let (verdicts, counters, history) = tokio::join!(
            Saver::open(verdicts::FILE.state(), folder, SavedVerdicts::read).wait(),
            Saver::open(counters::FILE.state(), folder, SavedCounters::read).wait(),
            disk::with_timeout(move || HistoryEnd::read(&events_of_end))
        );
        let mut files = StateFiles { verdicts, counters };
        let mut verdicts = files.verdicts.take().flatten();
        let counters = files.counters.take().flatten();
        // An unreadable history cannot be continued either, and its writer reports that.
        let history = history.unwrap_or_default();
        let latest = Latest::read(events, &history, verdicts.as_mut(), counters.as_ref()).await;
        (Self { verdicts, counters, history, latest }, files)
    }

    /// Restores the state into a monitor. Call it before the first fleet is probed.
    pub fn restore(&mut self, monitor: &Monitor, fleet: &Fleet) {
        let live = &monitor.live;
        self.history.restore(live);
        self.latest.restore_returns(live, fleet.whole(), &self.history);
        // Fails only if the publisher has stopped, which `Monitor::has_ended` reports.
        let _ = monitor
            .reports
            .send(PublisherMessage::UnwellBefore(std::mem::take(&mut self.history.unwell)));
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
            let _ =
                live.last_run.new_targets.set(new.map(|(_, target)| fleet.id_of(target)).collect());
            let _ = live.last_run.new_services.set(new_services(live, fleet, &is_known));
        }
    }

    /// Restores the targets that the `old` fleet lacked because their discovery source had not been read. Call it before the
    /// stage is probed.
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
        let has_verdicts = self.verdicts.is_some();
        Some(counters.restore_targets(live, fleet, has_verdicts, &self.latest, is_wanted))
    }
}

/// Returns the services of known targets for which the last run has left no session, silence or
/// verdict. Call it after these are restored.
fn new_services(live: &Live, fleet: &Fleet, is_known: &[bool]) -> Vec<ServiceId> {
    let sessions = &live.observed.sessions;
    let rows = live.observed.table.rows();
    let now = clock::monotonic();
    let new = fleet.services().filter(|&(index, service)| {
        is_known[service.target.get()]
            && !sessions.is_heard(index)
            && sessions.silence(rows, index, now).is_none()
            && live.published.service_verdicts.get(index).state() == State::Pending
    });
    let ids = new.filter_map(|(_, service)| {
        let target = fleet.id_of(fleet.host_of(service)?);
        Some(ServiceId { target, service: service.name.clone() })
    });
    ids.collect()
}

/// Returns a function that converts monotonic times of an earlier run to this run's clock. That run saved them at the wall-clock
/// `time`, with this [`clock::offset`]. Times before the last boot become the boot time; 0 means none, and stays 0.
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
