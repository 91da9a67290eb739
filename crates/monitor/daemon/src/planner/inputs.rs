//! Computes the stages that lead to the next fleet, from the configuration, the discovery sources and the adopted services.
//!
//! Each target has an `Origin`, so the targets of the configuration are taken from the current
//! fleet, and no second copy of them is kept.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use anyhow::Context as _;
use heartprobe_config::{Config, Listing, TargetSource, add_listed, patch_listed};
use heartprobe_fleet::{
    Adopted, Capacity, ChangeCounts, Detail, Fleet, NameHolders, Stage, UnreadList, plan,
};
use heartprobe_kernel::Pages;
use heartprobe_metrics::{ListId, ListProblems};
use heartprobe_net::resolve::Addresses;
use heartprobe_pipeline::OwnShare;

use crate::sources::Listed;

/// The inputs of a plan.
pub struct PlanInputs {
    /// The current fleet.
    pub current: Arc<Fleet>,
    /// The current targets of the discovery sources.
    pub listed: Arc<Listed>,
    /// The targets of the discovery sources when the current fleet was planned.
    pub listed_before: Arc<Listed>,
    /// See [`NameHolders::saved`].
    pub saved_holders: Arc<[u64]>,
    /// Which targets are to have series of their own; `None`: as suits their number.
    pub detail: Option<Detail>,
    /// The addresses of names, as far as they are known.
    pub names: Arc<Addresses>,
    /// How large the fleet can be.
    pub capacity: Capacity,
    /// The kernel's maps that grow with the fleet, if eBPF is used.
    pub pages: Option<Arc<Pages>>,
    /// Which targets this monitor is to observe; `None`: all.
    pub share: OwnShare,
}

/// What is to be probed.
pub enum DesiredFleet {
    /// The same targets, at the addresses that their names have now.
    Moved,
    /// Another shard of this same fleet, with these adopted services.
    PartOf(Arc<Fleet>, Vec<Adopted>),
    /// What is configured now, what files list, and these services.
    Current(Vec<Adopted>),
    /// Like [`Self::Current`], if no service is adopted and only lists have changed.
    Relisted {
        /// Whether names have other addresses too.
        has_moved: bool,
    },
    /// Like [`Self::Current`], but from a new configuration.
    Configured(Box<Config>, Vec<Adopted>),
}

/// A plan, or the reason why it was refused.
pub type PlanResult = anyhow::Result<Plan>;

/// The stages that lead to the next fleet.
pub struct Plan {
    /// The stages, in the order in which they are applied.
    pub stages: Vec<Stage>,
    /// The lists whose targets are in it; `None`: the same as before.
    pub listed: Option<Arc<Listed>>,
    /// Why some lists have targets that are not in it; `None`: as before.
    pub list_problems: Option<ListProblems>,
    /// Whether the newest lists were refused, and the earlier ones stay.
    pub has_refused_lists: bool,
    /// How the whole fleet changes.
    pub counts: ChangeCounts,
}

impl Plan {
    /// Returns a plan with the same lists as before.
    fn new(stages: Vec<Stage>) -> Self {
        Self {
            stages,
            listed: None,
            list_problems: None,
            has_refused_lists: false,
            counts: ChangeCounts::default(),
        }
    }
}

impl PlanInputs {
    /// Plans the way to the desired fleet.
    ///
    /// # Errors
    /// If it exceeds a limit.
    pub fn plan(&self, desired: DesiredFleet) -> PlanResult {
        let keeps_targets = matches!(desired, DesiredFleet::Moved | DesiredFleet::PartOf(..));
        let mut plan = self.plan_stages(desired)?;
        if !keeps_targets && let Some(last) = plan.stages.last() {
            plan.counts = ChangeCounts::between(self.current.whole(), last.fleet.whole());
        }
        Ok(plan)
    }

    fn plan_stages(&self, desired: DesiredFleet) -> PlanResult {
        let resolve = |name: &str| self.names.both(name);
        match desired {
            DesiredFleet::Moved => {
                let fleet = (*self.current).clone().at_addresses(resolve);
                let mut fleet = fleet.with_address_sets(self.names.all());
                fleet.part = fleet.part.map(|part| part.at_addresses(resolve));
                Ok(Plan::new(vec![Stage::new(&self.current, fleet)]))
            }
            DesiredFleet::PartOf(whole, adopted) => Ok(Plan::new(self.take_part(whole, adopted)?)),
            DesiredFleet::Relisted { has_moved } => match self.patch(has_moved) {
                Some(plan) => Ok(plan),
                None => self.plan_stages(DesiredFleet::Current(Vec::new())),
            },
            DesiredFleet::Current(adopted) => {
                let fleet = self.current.whole().configured().at_addresses(resolve);
                self.plan_with_lists(fleet, &self.listed_before, &adopted)
            }
            DesiredFleet::Configured(mut config, adopted) => {
                let fleet = config.take_fleet(|_| None).at_addresses(resolve);
                let before = still_configured(&config, &self.listed_before);
                self.plan_with_lists(fleet, &Arc::new(before), &adopted)
            }
        }
    }

    /// Plans for the changed entries of the lists alone; `None` if the fleet must be rebuilt.
    fn patch(&self, has_moved: bool) -> Option<Plan> {
        let lists = [&*self.listed_before.lists, &self.listed.lists];
        let whole = self.current.whole();
        let share = self.share.as_deref();
        let resolve = |name: &str| self.names.both(name);
        let mut fleet = patch_listed(whole, lists, self.detail, share, resolve)?;
        if has_moved {
            fleet = fleet.at_addresses(resolve);
        }
        fleet = fleet.with_address_sets(self.names.all());
        // The patch has placed the services by the earlier addresses.
        let may_be_outdated = has_moved || !whole.shared_names().depend_on_dns();
        if may_be_outdated && fleet.shared_names().depend_on_dns() {
            return None;
        }
        fleet.unread = self.listed.unread.clone();
        let stages = if share.is_some() {
            self.take_part(Arc::new(fleet), Vec::new()).ok()?
        } else {
            self.capacity.check(&fleet).ok()?;
            vec![Stage::new(&self.current, fleet)]
        };
        Some(Plan { listed: Some(self.listed.clone()), ..Plan::new(stages) })
    }

    /// Plans for what is configured and adopted, with what files list now. Lists that have become too large are no reason to refuse
    /// the rest: then all lists stay as they were `before`.
    fn plan_with_lists(
        &self,
        configured: Fleet,
        before: &Arc<Listed>,
        adopted: &[Adopted],
    ) -> PlanResult {
        let is_same = listings(&self.listed).eq(listings(before));
        let again = (!is_same).then(|| configured.clone());
        match (self.add(configured, &self.listed, adopted), again) {
            (Err(refusal), Some(configured)) => {
                let mut plan = self.add(configured, before, adopted)?;
                let refused = refused(&refusal, &self.listed, before);
                plan.list_problems.get_or_insert_default().extend(refused);
                plan.has_refused_lists = true;
                Ok(plan)
            }
            (planned, _) => planned,
        }
    }

    /// Plans for what is configured, listed and adopted.
    fn add(&self, mut fleet: Fleet, listed: &Arc<Listed>, adopted: &[Adopted]) -> PlanResult {
        let share = self.share.as_deref();
        fleet = fleet.with_address_sets(self.names.all());
        fleet.unread = listed.unread.clone();
        let holders = NameHolders { saved: &self.saved_holders, fleet: Some(self.current.whole()) };
        let problems =
            add_listed(&mut fleet, &listed.lists, self.detail, share, holders, |name| {
                self.names.both(name)
            })?;
        let stages = if self.share.is_some() {
            let whole = fleet.succeed(self.current.whole(), adopted);
            self.take_part(Arc::new(whole), adopted.to_vec())?
        } else {
            plan(&self.current, fleet, adopted, self.capacity)?
        };
        let problems = problems.into_iter();
        Ok(Plan {
            listed: Some(listed.clone()),
            list_problems: Some(
                problems.map(|(list, what)| (id(&listed.lists[list]), what)).collect(),
            ),
            ..Plan::new(stages)
        })
    }

    /// Plans for this monitor's part of a whole fleet.
    fn take_part(
        &self,
        whole: Arc<Fleet>,
        mut adopted: Vec<Adopted>,
    ) -> anyhow::Result<Vec<Stage>> {
        let share = self.share.clone().context("no monitors share the fleet")?;
        let fleet = whole.take_part(share, &mut adopted).with_address_sets(self.names.all());
        Ok(plan(&self.current, fleet, &adopted, self.capacity)?)
    }
}

fn listings(listed: &Listed) -> impl Iterator<Item = &Arc<Listing>> {
    listed.lists.iter().map(|(_, listing)| listing)
}

/// Returns `refusal` as the problem of each list in `new` that differs from the lists that are `used` instead.
fn refused(refusal: &anyhow::Error, new: &Listed, used: &Listed) -> ListProblems {
    let what = format!("targets of files stay as they were: {refusal:#}");
    let used: BTreeSet<_> = listings(used).map(Arc::as_ptr).collect();
    let is_used = |listing| used.contains(&Arc::as_ptr(listing));
    let refused = new.lists.iter().filter(|(_, listing)| !is_used(listing));
    refused.map(|list| (id(list), what.clone())).collect()
}

fn id((source, listing): &(Arc<TargetSource>, Arc<Listing>)) -> ListId {
    (source.group().into(), listing.file.clone())
}

/// Returns the lists whose sources are still in `config`.
fn still_configured(config: &Config, listed: &Listed) -> Listed {
    let sources = config.sources.iter().rev();
    let sources: BTreeMap<_, _> = sources.map(|source| (source.id(), source)).collect();
    let find = |(source, listing): &(Arc<TargetSource>, Arc<Listing>)| {
        let source = *sources.get(&source.id())?;
        Some((source.clone(), listing.clone()))
    };
    let groups: BTreeSet<_> = config.sources.iter().map(|source| source.group()).collect();
    let is_configured = |list: &&UnreadList| groups.contains(&*list.group);
    Listed {
        lists: listed.lists.iter().filter_map(find).collect(),
        unread: listed.unread.iter().filter(is_configured).cloned().collect(),
    }
}
