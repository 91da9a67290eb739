//! Collects changes, has them planned, and applies the plan when the probers have completed the fleet before and the next hops
//! are found.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use heartprobe_config::{Config, TargetSource};
use heartprobe_core::fleet::{Fleet, TargetId, UnreadList};
use heartprobe_state::metrics::ListProblems;
use heartprobe_web::ReloadRequest;

use super::{
    Daemon,
    hop_finder::FleetRoutes,
    planner::{DesiredFleet, Job, Plan, PlanResult},
    reload::NewSettings,
};
use crate::sources::Listed;

/// The next changes to plan. They wait here while a plan is made.
#[derive(Default)]
pub(super) struct Due {
    /// Names have other addresses.
    pub(super) names: bool,
    /// Services were adopted, or files list other targets.
    pub(super) sources: bool,
    /// Other targets are this monitor's.
    pub(super) share: bool,
    /// A new configuration, and who waits for the result.
    pub(super) config: Option<(Box<Config>, Option<ReloadRequest>)>,
}

/// The state of the next fleet.
#[derive(Default)]
pub(super) enum Progress {
    /// There is none.
    #[default]
    Idle,
    /// It is being planned.
    Planning(ChangeReason),
    /// Its next stage waits until the probers have completed the one before: only then are its free numbers unused.
    Ready(Box<Plan>, ChangeReason),
    /// The next hops of its next stage are being found.
    Routing(Box<Plan>, ChangeReason),
    /// It is that of a new configuration, and is being taken over. The reload is answered after that, so that the next scrape
    /// shows it.
    Settling(Option<ReloadRequest>),
}

impl Progress {
    /// Returns whether a reload has not been answered yet.
    pub(super) fn is_reload(&self) -> bool {
        match self {
            Self::Idle => false,
            Self::Planning(cause) | Self::Ready(_, cause) | Self::Routing(_, cause) => {
                matches!(cause, ChangeReason::Config(_))
            }
            Self::Settling(_) => true,
        }
    }
}

/// The reason for a new fleet.
pub(super) enum ChangeReason {
    Names,
    Sources,
    Share,
    Config(Box<NewSettings>),
}

impl Daemon {
    /// Has the next fleet planned, if there are changes and no other plan is in progress.
    pub(super) fn plan(&mut self) {
        if !matches!(self.progress, Progress::Idle) {
            return;
        }
        let due = mem::take(&mut self.due);
        let mut detail = self.detail;
        let mut listed = self.listed.clone();
        let (cause, desired) = if let Some((config, answer)) = due.config {
            let adopted = self
                .adoption
                .after(config.beats, &self.fleet, &self.monitor.live);
            let settings = NewSettings::of(&config, adopted.clone(), answer);
            (detail, listed) = (config.detail, self.listed_by(&config.sources));
            (
                ChangeReason::Config(Box::new(settings)),
                DesiredFleet::Configured(config, adopted),
            )
        } else if let Some(part) = &self.fleet.part
            && due.share
            && !due.sources
            && !due.names
        {
            let adopted = self.adoption.services().to_vec();
            let desired = DesiredFleet::PartOf(part.whole.clone(), adopted);
            (ChangeReason::Share, desired)
        } else if due.sources || due.share {
            listed = self.listed_by(&self.sources);
            (
                if due.share {
                    ChangeReason::Share
                } else {
                    ChangeReason::Sources
                },
                DesiredFleet::Current(self.adoption.services().to_vec()),
            )
        } else if due.names {
            (ChangeReason::Names, DesiredFleet::Moved)
        } else {
            return;
        };
        self.progress = Progress::Planning(cause);
        let job = Job {
            current: self.fleet.clone(),
            listed,
            listed_before: self.listed.clone(),
            detail,
            names: self.names.addresses(),
            capacity: self.capacity,
            pages: self.pages.clone(),
            share: self.share.borrow().clone(),
        };
        self.planner.begin(job, desired);
    }

    fn listed_by(&self, sources: &[Arc<TargetSource>]) -> Arc<Listed> {
        Arc::new(self.files.listed(sources, &self.fleet, &self.listed))
    }

    /// Takes a finished plan. A refused one changes nothing.
    pub(super) fn finish_plan(&mut self, planned: PlanResult) {
        let Progress::Planning(cause) = mem::take(&mut self.progress) else {
            return;
        };
        match (planned, cause) {
            // The names still have the same addresses.
            (Ok(plan), ChangeReason::Names) if !plan.stages[0].differs_from(&self.fleet) => {}
            (Ok(mut plan), cause) => {
                if plan.listed.is_some() {
                    self.report_lists(mem::take(&mut plan.list_problems));
                }
                self.log_parent_problems(mem::take(&mut plan.parent_problems));
                self.progress = Progress::Ready(Box::new(plan), cause);
            }
            (Err(refusal), ChangeReason::Config(settings)) => {
                self.reloaded(Err(refusal), settings.answer);
                // Targets that were to move with it have not.
                self.due.share = self.fleet.part.is_some();
            }
            (Err(refusal), ChangeReason::Share) => {
                tracing::error!("cannot take over targets of another monitor: {refusal:#}");
            }
            (Err(refusal), ChangeReason::Names | ChangeReason::Sources) => {
                tracing::warn!("cannot adopt services: {refusal:#}");
                self.adoption.stop();
            }
        }
    }

    /// Tells which lists have targets that are not probed. The log says it once.
    fn report_lists(&mut self, problems: ListProblems) {
        let said: BTreeSet<String> = problems.values().cloned().collect();
        for problem in said.difference(&self.list_problems) {
            tracing::error!("{problem}");
        }
        if said.is_empty() && !self.list_problems.is_empty() {
            tracing::info!("targets of files are up to date again");
        }
        self.list_problems = said;
        self.monitor.metrics.files.set_problems(problems);
    }

    /// Reports the lists that the current fleet lacks, and logs what has changed since the `old` one.
    pub(super) fn report_unread(&self, old: &Fleet) {
        let unread = &self.fleet.unread;
        for list in unread.iter() {
            let is_same =
                |old: &UnreadList| (&old.group, &old.source) == (&list.group, &list.source);
            if !old.unread.iter().any(is_same) {
                tracing::warn!(
                    "{list}: its targets are not probed until then, and keep their verdicts and actions"
                );
            }
        }
        if unread.is_empty() && !old.unread.is_empty() {
            tracing::info!(
                "all lists of targets are read: {} targets",
                self.fleet.len()
            );
        }
        self.monitor.metrics.files.set_unread(unread.clone());
    }

    /// Logs once what is wrong with parents. Files may list them later, so that refuses no fleet.
    pub(super) fn log_parent_problems(&mut self, problems: BTreeMap<TargetId, String>) {
        for (parent, problem) in &problems {
            if !self.parent_problems.contains_key(parent) {
                tracing::warn!("{problem}");
            }
        }
        self.parent_problems = problems;
    }

    /// Continues after the probers and the readers have taken over the current fleet.
    pub(super) fn settled(&mut self) {
        match mem::take(&mut self.progress) {
            Progress::Ready(plan, cause) => self.route(plan, cause),
            Progress::Settling(answer) => self.reloaded(Ok(()), answer),
            progress => self.progress = progress,
        }
    }

    /// Starts to find the next hops of the next stage.
    fn route(&mut self, plan: Box<Plan>, cause: ChangeReason) {
        if let ChangeReason::Config(new) = &cause {
            self.traffic_class = new.traffic_class;
        }
        self.find_hops(plan.stages[0].fleet.clone());
        self.progress = Progress::Routing(plan, cause);
    }

    /// Uses the next hops that were found: those of the next stage, which is applied with them, or others of the current fleet.
    pub(super) async fn use_routes(&mut self, routes: FleetRoutes) -> anyhow::Result<()> {
        match mem::take(&mut self.progress) {
            Progress::Routing(plan, cause) => self.advance(*plan, cause, routes).await,
            progress => {
                self.progress = progress;
                self.set_routes(routes).await;
                Ok(())
            }
        }
    }

    /// Applies the next stage.
    async fn advance(
        &mut self,
        mut plan: Plan,
        cause: ChangeReason,
        routes: FleetRoutes,
    ) -> anyhow::Result<()> {
        let stage = plan.stages.remove(0);
        if !plan.stages.is_empty() {
            self.progress = Progress::Ready(Box::new(plan), cause);
            return self.apply_stage(stage, routes).await;
        }
        if let Some(listed) = plan.listed {
            self.listed = listed;
        }
        match cause {
            ChangeReason::Config(settings) => self.apply(*settings, stage, routes).await,
            ChangeReason::Names => self.apply_stage(stage, routes).await,
            ChangeReason::Sources | ChangeReason::Share => {
                self.apply_stage(stage, routes).await?;
                self.names.follow(self.fleet.whole().host_names());
                Ok(())
            }
        }
    }
}
