//! Decides which jobs a maintenance window covers: those of its hosts, and those that it selects by `job_name`.

use std::{borrow::Cow, ops::Range, sync::Arc};

use heartprobe_fleet::{Fleet, matchers::LabelMatchers, selector};
use heartprobe_live::maintenance::{
    Maintenance, MaintenanceWindow, TargetsInMaintenance, window_of_host,
};
use heartprobe_time::unix_millis;

use crate::{
    board::JobBoard,
    job::{Job, NAME_LABEL},
};

/// A selector that asks for names of jobs. Others apply only to hosts, so that `rack!=r7` covers no job without a host.
pub(crate) struct JobSelector(LabelMatchers);

impl JobSelector {
    /// Returns `None` if the selector is not about jobs.
    pub fn new(selector: &LabelMatchers) -> Option<Self> {
        let text = selector.to_string();
        let conditions = selector::parse(&text).ok()?;
        let names_jobs =
            |one: &selector::Condition<'_>| one.name == NAME_LABEL && one.operator.starts_with('=');
        // A copy would share its limit of work with the original.
        let compile = || LabelMatchers::try_from(text.clone()).ok().map(Self);
        conditions.iter().any(names_jobs).then(compile).flatten()
    }

    fn of_window(window: &MaintenanceWindow) -> Option<Self> {
        match &window.plan {
            Some(plan) => Self::new(&plan.selector),
            None => Self::new(&LabelMatchers::of_labels(&window.labels).ok()?),
        }
    }

    /// Returns whether the labels of a job and of its host match.
    pub fn matches(&self, job: &Job, fleet: &Fleet) -> bool {
        let target = job.targets(fleet).first().and_then(|&host| fleet.target(host));
        let labels = job.all_labels(fleet, target);
        let address = target.and_then(|target| Some(target.address?.ip()));
        let host = target.map(|target| (fleet, target));
        self.0.matches_host(host, address, |name| labels.get(name).map(Cow::from))
    }
}

/// The windows that hold now.
pub(crate) struct JobWindows {
    fleet: Arc<Fleet>,
    hosts: Arc<TargetsInMaintenance>,
    selectors: Vec<(JobSelector, Arc<MaintenanceWindow>)>,
}

impl JobWindows {
    pub fn new(maintenance: &Maintenance, fleet: &Arc<Fleet>) -> Self {
        let windows = maintenance.current();
        let selectors = windows
            .iter()
            .filter_map(|window| Some((JobSelector::of_window(window)?, window.clone())));
        Self {
            fleet: fleet.clone(),
            hosts: maintenance.targets(fleet),
            selectors: selectors.collect(),
        }
    }

    /// Returns the windows that cover a job.
    pub fn of(&self, job: &Job) -> Vec<&Arc<MaintenanceWindow>> {
        if self.hosts.is_empty() && self.selectors.is_empty() {
            return Vec::new();
        }
        let targets = job.targets(&self.fleet);
        let of_host = targets.iter().filter_map(|&target| window_of_host(&self.hosts, target));
        let matching =
            self.selectors.iter().filter(|(selector, _)| selector.matches(job, &self.fleet));
        of_host.chain(matching.map(|(_, window)| window)).collect()
    }
}

/// Notes on the board which jobs are in maintenance at `now`.
pub(crate) fn apply(board: &JobBoard, maintenance: &Maintenance, fleet: &Arc<Fleet>, now: u64) {
    let windows = JobWindows::new(maintenance, fleet);
    let period_of = |job: &Job| {
        // A window without a start time has begun, even if it comes from a clock that is ahead.
        let periods = windows
            .of(job)
            .into_iter()
            .map(|window| unix_millis(window.since).min(now)..unix_millis(window.until));
        periods.reduce(|one: Range<u64>, other| one.start.min(other.start)..one.end.max(other.end))
    };
    board.set_maintenance(&period_of, now);
}
