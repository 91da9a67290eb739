//! Collects changes, has them planned, and applies the plan when the probers have completed the fleet before and the next hops
//! are found.
//!
//! A rebuild of a million targets takes seconds. The loop continues meanwhile, and other changes
//! wait for the next plan.

use std::mem;

use heartprobe_config::Config;
use heartprobe_live::fleet_changes::FleetChanges;
use heartprobe_web::{ReloadReport, ReloadRequest};

use super::{
    Daemon,
    hop_finder::FleetRoutes,
    planner::{DesiredFleet, Plan, PlanInputs, PlanResult},
    reload::NewSettings,
};

/// The next changes to plan. They wait here while a plan is made.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "any of them can be due together")]
pub(super) struct Due {
    /// Names have other addresses.
    pub(super) names: bool,
    /// Discovered lists have changed.
    pub(super) lists: bool,
    /// The fleet must be rebuilt from all sources, as when services were adopted.
    pub(super) sources: bool,
    /// This monitor's shard has changed.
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
    /// The probers are switching to the fleet of a new configuration. The reload is answered afterwards, so that the next scrape
    /// shows it.
    Settling(Option<ReloadRequest>, ReloadReport),
}

impl Progress {
    /// Returns whether a reload has not been answered yet.
    pub(super) fn is_reload(&self) -> bool {
        match self {
            Self::Idle => false,
            Self::Planning(cause) | Self::Ready(_, cause) | Self::Routing(_, cause) => {
                matches!(cause, ChangeReason::Config(_))
            }
            Self::Settling(..) => true,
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
        let mut due = mem::take(&mut self.due);
        let names = self.names.addresses();
        let shared = self.fleet.shared_names();
        due.sources |= due.names && shared.have_moved(|name| names.both(name), &names.all());
        let mut detail = self.detail;
        let mut listed = self.discovery.listed.clone();
        let (cause, desired) = if let Some((config, answer)) = due.config {
            let adopted = self.adoption.after(config.beats, &self.fleet, &self.monitor.live);
            let settings = NewSettings::of(&config, adopted.clone(), answer);
            detail = config.detail;
            listed = self.discovery.newest(&self.fleet, Some(&config.sources));
            (ChangeReason::Config(Box::new(settings)), DesiredFleet::Configured(config, adopted))
        } else if let Some(part) = &self.fleet.part
            && due.share
            && !due.sources
            && !due.lists
            && !due.names
        {
            let adopted = self.adoption.services().to_vec();
            let desired = DesiredFleet::PartOf(part.whole.clone(), adopted);
            (ChangeReason::Share, desired)
        } else if due.lists && !due.sources && !due.share && self.can_patch() {
            listed = self.discovery.newest(&self.fleet, None);
            (ChangeReason::Sources, DesiredFleet::Relisted { has_moved: due.names })
        } else if due.sources || due.lists || due.share {
            listed = self.discovery.newest(&self.fleet, None);
            (
                if due.share { ChangeReason::Share } else { ChangeReason::Sources },
                DesiredFleet::Current(self.adoption.services().to_vec()),
            )
        } else if due.names {
            (ChangeReason::Names, DesiredFleet::Moved)
        } else {
            return;
        };
        self.progress = Progress::Planning(cause);
        let inputs = PlanInputs {
            current: self.fleet.clone(),
            listed,
            listed_before: self.discovery.listed.clone(),
            saved_holders: self.discovery.holders.earlier.clone(),
            detail,
            names,
            capacity: self.capacity,
            pages: self.pages.clone(),
            share: self.share.borrow().clone(),
        };
        self.planner.begin(inputs, desired);
    }

    /// Only a rebuild finds the hosts of adopted services, and ends the report of refused lists.
    fn can_patch(&self) -> bool {
        self.adoption.services().is_empty() && !self.discovery.has_refused_lists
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
                if let Some(problems) = plan.list_problems.take() {
                    self.discovery.report_lists(problems);
                    self.discovery.has_refused_lists = plan.has_refused_lists;
                }
                self.progress = Progress::Ready(Box::new(plan), cause);
            }
            (Err(refusal), ChangeReason::Config(settings)) => {
                self.reloaded(Err(refusal), settings.answer);
                // The other changes of this plan are still due.
                self.due.sources = true;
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

    /// Continues after the probers and the readers have taken over the current fleet.
    pub(super) fn settled(&mut self) {
        match mem::take(&mut self.progress) {
            Progress::Ready(plan, cause) => self.route(plan, cause),
            Progress::Settling(answer, report) => self.reloaded(Ok(report), answer),
            progress => self.progress = progress,
        }
    }

    /// Starts to find the next hops of the next stage.
    fn route(&mut self, plan: Box<Plan>, cause: ChangeReason) {
        if let ChangeReason::Config(new) = &cause {
            self.router.traffic_class = new.traffic_class;
        }
        self.router.find_hops(&self.monitor, plan.stages[0].fleet.clone());
        self.progress = Progress::Routing(plan, cause);
    }

    /// Uses the next hops that were found: those of the next stage, which is applied with them, or others of the current fleet.
    pub(super) async fn use_routes(&mut self, routes: FleetRoutes) -> anyhow::Result<()> {
        match mem::take(&mut self.progress) {
            Progress::Routing(plan, cause) => self.advance(*plan, cause, routes).await,
            progress => {
                self.progress = progress;
                self.router.set_routes(&mut self.monitor, &self.fleet, routes).await;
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
            self.discovery.listed = listed;
        }
        // Changes are added before the fleet is handed over, because that wakes the publisher.
        let changes = self.monitor.live.extensions.board::<FleetChanges>();
        match cause {
            ChangeReason::Config(mut settings) => {
                changes.add_reload(plan.counts);
                let answer = settings.answer.take();
                let has_sources = !settings.sources.is_empty();
                let warnings = self.apply(*settings, stage, routes).await?;
                let report = ReloadReport { counts: plan.counts, warnings, has_sources };
                self.progress = Progress::Settling(answer, report);
                Ok(())
            }
            ChangeReason::Names => {
                self.apply_stage(stage, routes).await?;
                self.warnings.update(&self.fleet);
                Ok(())
            }
            ChangeReason::Sources | ChangeReason::Share => {
                changes.add_discovered(plan.counts);
                self.apply_stage(stage, routes).await?;
                self.names.follow(self.fleet.whole().host_names());
                self.warnings.update(&self.fleet);
                Ok(())
            }
        }
    }
}
