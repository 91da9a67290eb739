//! Hosts that are new to the fleet, until their first verdict. A host that has never answered does not count as an outage.

use std::{collections::HashSet, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, Origin};
use heartprobe_verdicts::availability::BOOT_TIME;
use probe_common::index::TargetIndex;

use super::{follow, troubles::Troubles};
use crate::{
    HostCondition,
    tracker::{Clock, Step},
};

#[derive(Debug)]
pub(super) struct Newcomers {
    /// In ascending order, each with the time until which it may be booting.
    unjudged: Vec<(TargetIndex, Clock)>,
    /// The keys of the hosts that never answered in the last run; `None`: no run has left its state.
    last_run: Option<HashSet<u64>>,
    /// The groups whose lists have been unread since the start; `None` before the first fleet.
    loading: Option<Vec<Arc<str>>>,
}

impl Newcomers {
    pub const fn new(last_run: Option<HashSet<u64>>) -> Self {
        Self {
            unjudged: Vec::new(),
            last_run,
            loading: None,
        }
    }

    /// Returns the keys from the last run that may belong to a list that has not been read yet.
    pub fn awaited(&self) -> impl Iterator<Item = u64> {
        self.last_run.iter().flatten().copied()
    }

    pub fn is_unjudged(&self, host: TargetIndex) -> bool {
        self.unjudged
            .binary_search_by_key(&host, |new| new.0)
            .is_ok()
    }

    /// Notes the hosts that the fleet of this step has and the `old` one lacked.
    pub fn follow(&mut self, step: &Step<'_>, old: &Fleet, clock: Clock) {
        let fleet = step.view.fleet();
        self.unjudged
            .retain_mut(|(host, _)| follow(old, fleet, *host).map(|next| *host = next).is_some());
        let is_first = self.loading.is_none();
        let mut added = is_first.then(|| step.view.new_hosts()).flatten();
        if let Some(added) = &mut added {
            added.sort_unstable();
            self.last_run.get_or_insert_default();
        }
        let unanswered = self.awaited().filter_map(|key| fleet.find_key(key));
        let unanswered: HashSet<_> = unanswered.collect();
        let loading = (self.loading)
            .get_or_insert_with(|| fleet.unread.iter().map(|list| list.group.clone()).collect());
        for (host, target) in fleet.iter() {
            if !is_first && follow(fleet, old, host).is_some() {
                continue;
            }
            let is_initial = is_first || loading.contains(&fleet.group_of(target).name);
            let may_boot = match &self.last_run {
                _ if !is_initial => true,
                None => false,
                Some(_) if unanswered.contains(&host) => true,
                Some(_)
                    if added
                        .as_ref()
                        .is_some_and(|added| added.binary_search(&host).is_ok()) =>
                {
                    true
                }
                Some(_) => continue,
            };
            let has_grace = may_boot && target.origin != Origin::Configured;
            let grace = Duration::from_millis(if has_grace { BOOT_TIME } else { 0 });
            self.unjudged.push((host, clock + grace));
        }
        self.unjudged.sort_unstable();
        loading.retain(|group| fleet.is_incomplete(group));
        if loading.is_empty() {
            self.last_run = None;
        }
    }

    /// Forgets the hosts that have their first verdict. Those that did not answer become troubles, and are returned.
    pub fn judge(&mut self, step: &Step<'_>, troubles: &mut Troubles) -> Vec<TargetIndex> {
        let mut judged = Vec::new();
        self.unjudged.retain(|&(host, grace)| {
            match step.view.condition(host) {
                HostCondition::Unknown => return true,
                HostCondition::Well if !step.view.has_answered(host) => return true,
                HostCondition::Well => {}
                _ => {
                    troubles.mark_unanswered(host, grace);
                    judged.push(host);
                }
            }
            false
        });
        if self.unjudged.is_empty() {
            self.unjudged = Vec::new();
        }
        judged
    }
}
