//! Keeps the jobs of the board in step with the configuration, the fleet and maintenance.
//!
//! A host that leaves the selector loses its job, and its incident ends. If the host returns within
//! ten minutes, the job keeps its past runs. While a discovery source has not been read since the
//! start, no host loses its job.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_cluster::faults::UNWATCHED_AFTER;
use heartprobe_fleet::Fleet;
use heartprobe_incident_types::{Finding, Severity};
use heartprobe_live::{
    maintenance::{Maintenance, MaintenanceWindows},
    snapshot::Live,
};
use heartprobe_os::{clock, supervisor, threads};
use tokio::{sync::Notify, time::sleep};

use crate::{
    JobRecord,
    board::{JobBoard, SavedJobs},
    config::{Excess, JobSettings, MAX_WITH_HOSTS},
    job::{Job, namesake_warning},
    maintenance,
};

/// How often the fleet and the active windows are compared with the last ones.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long the runs of a host that has left its selector are kept, because discovery sources drop hosts by mistake.
const DEPARTED_KEPT: Duration = Duration::from_mins(10);

/// The board, and what its jobs were derived from.
#[derive(Debug, Default)]
pub struct Roster {
    /// The jobs.
    pub board: Arc<JobBoard>,
    maintenance: Arc<Maintenance>,
    inputs: Mutex<Inputs>,
    reloaded: Notify,
}

#[derive(Debug, Default)]
struct Inputs {
    settings: Arc<JobSettings>,
    /// `None` until the selectors of these settings have been applied.
    fleet: Option<Arc<Fleet>>,
    /// `None` until maintenance has been applied to the current jobs.
    windows: Option<MaintenanceWindows>,
    /// By the id of the job: its record, and when its host left.
    departed: HashMap<String, (Arc<JobRecord>, u64)>,
    /// The finding about the jobs beyond the limit.
    unwatched: Option<Finding>,
    /// The finding about the jobs whose hosts have namesakes.
    namesakes: Option<Finding>,
}

impl Roster {
    pub fn new(board: Arc<JobBoard>, maintenance: Arc<Maintenance>) -> Self {
        Self { board, maintenance, ..Self::default() }
    }

    fn inputs(&self) -> MutexGuard<'_, Inputs> {
        self.inputs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies new settings at `now`. Searching a large fleet takes time, so until [`Self::follow_fleet`] has done that, each selector
    /// has the hosts of the `known` records.
    pub fn configure(
        &self,
        settings: Arc<JobSettings>,
        known: Vec<(String, Arc<JobRecord>)>,
        now: u64,
    ) {
        let mut inputs = self.inputs();
        // Without jobs, nothing follows the fleet any more.
        inputs.namesakes.take_if(|_| settings.is_empty());
        inputs.settings = settings;
        inputs.fleet = None;
        inputs.windows = None;
        inputs.set_jobs(&self.board, known, now);
        self.reloaded.notify_one();
    }

    /// Adds what the last run has saved, at the start or, after a slow read, at any later time.
    pub fn restore(&self, saved: Option<SavedJobs>, now: u64) {
        let Some(saved) = saved else { return };
        let mut inputs = self.inputs();
        let mut known = saved.records.clone();
        known.extend(self.board.records());
        // The saved hosts keep their jobs until the fleet has been searched again.
        inputs.fleet = None;
        inputs.windows = None;
        inputs.set_jobs(&self.board, known.into_iter().collect(), now);
        self.board.restore(saved, now);
        self.reloaded.notify_one();
    }

    /// Gives each selector its hosts in this fleet.
    pub fn follow_fleet(&self, fleet: Arc<Fleet>, now: u64) {
        let mut inputs = self.inputs();
        if !is_same(inputs.fleet.as_ref(), &fleet) {
            inputs.fleet = Some(fleet);
            inputs.windows = None;
            if inputs.settings.selected.is_empty() {
                inputs.unwatched = None;
                let settings = inputs.settings.clone();
                inputs.find_namesakes(&settings.jobs, now);
            } else {
                inputs.set_jobs(&self.board, self.board.records(), now);
            }
        }
    }

    /// Notes which jobs are in maintenance at `now`, if that may have changed.
    pub fn follow_maintenance(&self, now: u64) {
        let mut inputs = self.inputs();
        let windows = self.maintenance.current();
        if let Some(fleet) = &inputs.fleet
            && !is_same(inputs.windows.as_ref(), &windows)
        {
            maintenance::apply(&self.board, &self.maintenance, fleet, now);
            inputs.windows = Some(windows);
        }
    }

    /// Returns the finding at `now` about the jobs beyond the limit.
    pub fn unwatched(&self, now: u64) -> Option<Finding> {
        Some(once_due(self.inputs().unwatched.clone()?, now))
    }

    /// Returns the finding at `now` about the jobs whose hosts have namesakes.
    pub fn namesakes(&self, now: u64) -> Option<Finding> {
        Some(once_due(self.inputs().namesakes.clone()?, now))
    }

    fn lags_behind(&self, fleet: &Arc<Fleet>) -> bool {
        let inputs = self.inputs();
        let is_current = is_same(inputs.fleet.as_ref(), fleet)
            && is_same(inputs.windows.as_ref(), &self.maintenance.current());
        !is_current && !inputs.settings.is_empty()
    }

    /// Follows the fleet and maintenance until it is dropped.
    pub async fn follow(self: Arc<Self>, live: Arc<Live>) {
        let mut windows = self.maintenance.follow();
        loop {
            supervisor::progress();
            let roster = self.clone();
            let fleet = live.whole_fleet();
            if self.lags_behind(&fleet) {
                let followed = threads::run(move || {
                    roster.follow_fleet(fleet, clock::unix_millis());
                    roster.follow_maintenance(clock::unix_millis());
                });
                // Without a thread, the next round tries again.
                let _ = followed.await;
            }
            tokio::select! {
                () = sleep(POLL_INTERVAL) => {}
                () = self.reloaded.notified() => {}
                _ = windows.changed() => {}
            }
        }
    }
}

/// Lets a finding open an incident only once it has lasted.
fn once_due(mut finding: Finding, now: u64) -> Finding {
    finding.is_explained = Duration::from_millis(now.abs_diff(finding.since)) < UNWATCHED_AFTER;
    finding
}

fn is_same<T: ?Sized>(known: Option<&Arc<T>>, new: &Arc<T>) -> bool {
    known.is_some_and(|known| Arc::ptr_eq(known, new))
}

/// Describes the jobs beyond the limit. That is critical once the limit has `dropped` a job that reported.
fn excess_finding<'a>(
    excess: &Excess,
    mut dropped: impl Iterator<Item = &'a (String, Arc<JobRecord>)>,
    before: Option<&Finding>,
    now: u64,
) -> Finding {
    let has_reported = dropped.any(|(id, record)| {
        let name = id.rsplit('/').next().unwrap_or(id);
        excess.hosts.contains_key(name) && record.latest().0.is_some()
    });
    let (severity, since) =
        before.map_or((Severity::Warning, now), |before| (before.severity, before.since));
    let severity = if has_reported { Severity::Critical } else { severity };
    tracing::warn!(ignored = excess.hosts.values().sum::<u64>(), "{excess}");
    Finding::unwatched("jobs", severity, excess.to_string(), since)
}

impl Inputs {
    fn find_namesakes(&mut self, jobs: &[Arc<Job>], now: u64) {
        if let Some(fleet) = &self.fleet {
            let since = self.namesakes.as_ref().map_or(now, |before| before.since);
            self.namesakes = namesake_warning(jobs, fleet)
                .map(|text| Finding::unwatched("namesakes/jobs", Severity::Warning, text, since));
        }
    }

    fn set_jobs(&mut self, board: &JobBoard, known: Vec<(String, Arc<JobRecord>)>, now: u64) {
        let settings = &self.settings;
        let fleet = self.fleet.as_deref();
        let (mut jobs, excess) = fleet
            .map_or_else(|| (settings.jobs.clone(), None), |fleet| settings.jobs_and_excess(fleet));
        // The fleet before the first one has no group.
        let is_complete =
            fleet.is_some_and(|fleet| !fleet.groups.is_empty() && fleet.unread.is_empty());
        let ids: HashSet<_> = jobs.iter().map(|job| job.id()).collect();
        if fleet.is_some() {
            let dropped = known.iter().filter(|(id, _)| !ids.contains(id));
            let before = self.unwatched.take();
            self.unwatched =
                excess.map(|excess| excess_finding(&excess, dropped, before.as_ref(), now));
        }
        for (id, record) in known.into_iter().filter(|(id, _)| !ids.contains(id)) {
            match settings.selected_earlier(&id, &record.rhythm) {
                Some(_) if is_complete => drop(self.departed.insert(id, (record, now))),
                job => jobs.extend(job.map(Arc::new)),
            }
        }
        jobs.truncate(MAX_WITH_HOSTS);
        board.configure_in(fleet, &jobs, now);
        self.find_namesakes(&jobs, now);
        self.departed.retain(|id, (record, left)| {
            let is_recent = now.saturating_sub(*left) < DEPARTED_KEPT.as_millis() as u64;
            if is_recent && ids.contains(id) {
                board.hear(id, record);
            }
            is_recent && !ids.contains(id)
        });
    }
}

#[cfg(test)]
mod tests;
