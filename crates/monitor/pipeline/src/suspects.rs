//! Detects mass failures in the verdicts, and publishes and logs them.

use std::sync::Arc;

use heartprobe_fleet::Fleet;
use heartprobe_live::{
    maintenance::TargetsInMaintenance,
    mass_failures::{FailureScope, MassFailure},
    snapshot::Live,
};
use heartprobe_net::network::Network;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    mass_failure::{Location, MassFailures, Reach, SharedPart, Suspect},
    verdict::State,
};
use probe_common::index::{InterfaceIndex, TargetIndex};

/// Tracks what silent hosts have in common. Hosts are counted lazily, when the first one falls silent, because most changes of
/// the fleet or the network happen while all are up.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
#[derive(Debug, Default)]
pub(super) struct Suspects {
    surroundings: Surroundings,
    failures: MassFailures,
    /// Each failure in a sentence.
    sentences: Vec<Arc<str>>,
    is_counted: bool,
    /// Whether maintenance was checked since the last [`Self::update`].
    is_current: bool,
    has_died: bool,
    /// Whether new suspects were searched for since the last [`Self::update`].
    is_searched: bool,
    /// Whether the failures of the last run are shown as they were, because hosts have not been judged again yet.
    is_restored: bool,
    /// When the last verdict was made.
    now: Moment,
}

/// The routes and the maintenance that decide where a host is counted.
#[derive(Debug, Default)]
struct Surroundings {
    network: Arc<Network>,
    /// These hosts do not count.
    maintenance: Arc<TargetsInMaintenance>,
}

impl Suspects {
    /// Sets how hosts are reached from now on.
    pub(super) fn set_network(&mut self, network: Arc<Network>) {
        self.is_counted &= Arc::ptr_eq(&network, &self.surroundings.network);
        self.surroundings.network = network;
    }

    /// Follows a change of the fleet, before the verdicts of removed targets are reset.
    pub(super) fn follow_fleet(&mut self, live: &Live, [old, new]: [&Fleet; 2]) {
        // A target that joins a shard, is renamed or is restored gets a verdict without a note.
        let keeps_verdict = |&host: &TargetIndex| {
            let both = old.target(host).zip(new.target(host));
            new.part.is_none()
                && both.is_none_or(|(old, new)| old.label() == new.label())
                && (old.target(host).is_some() || reach(live, host) == Reach::New)
        };
        let changed = new
            .changes_since(old)
            .filter(|changed| self.is_counted && changed.iter().all(keeps_verdict));
        self.is_counted = changed.is_some();
        for host in changed.into_iter().flatten() {
            let locations = [old, new].map(|fleet| self.surroundings.locate(fleet, host));
            self.failures.relocate(host, locations, reach(live, host));
        }
    }

    /// Goes on showing the failures of the last run, if there are any, until [`Self::end_restored`].
    pub(super) fn restore(&mut self, live: &Live) {
        self.is_restored = !live.published.mass_failures.load().is_empty();
    }

    /// Looks for these failures in the verdicts, now that there was time to find the addresses of hosts and to judge them.
    pub(super) fn end_restored(&mut self, live: &Live, fleet: &Arc<Fleet>) {
        if !std::mem::take(&mut self.is_restored) {
            return;
        }
        let silent = fleet.iter().map(|(index, _)| index);
        let silent = silent.filter(|&index| reach(live, index) == Reach::Silent);
        let since = silent.map(|index| (index, live.published.verdicts.get(index).since()));
        self.failures.remember(since);
        self.is_counted = false;
        self.count(live, fleet);
        let before = live.published.mass_failures.load();
        self.failures.resume(|part| {
            let (scope, name) = name(part, &self.surroundings.network, fleet);
            let mut before = before.iter();
            let same = before.find(|known| known.scope == scope && known.name == name);
            same.map(|known| known.since)
        });
        self.conclude(live, fleet);
    }

    /// Notes a verdict that is made at `now`, before it is stored.
    pub(super) fn note(
        &mut self,
        (live, fleet): (&Live, &Arc<Fleet>),
        target: TargetIndex,
        (state, cause): (State, &Cause),
        now: Moment,
    ) {
        let to = Reach::of(state, cause);
        if to == Reach::Silent {
            self.count(live, fleet);
        }
        if self.is_counted
            && let Some(location) = self.surroundings.locate(fleet, target)
        {
            self.failures
                .change(target, location, [reach(live, target), to], now);
            self.has_died |= state == State::Dead;
        }
        self.now = now;
    }

    /// Returns the mass failure that a target is silent with, in a sentence.
    pub(super) fn explain(&self, fleet: &Fleet, target: TargetIndex) -> Option<Arc<str>> {
        let location = self.surroundings.locate(fleet, target)?;
        let suspect = self.failures.suspect_at(&location)?;
        self.sentences.get(suspect).cloned()
    }

    /// Returns the description of the mass failure that explains a target's death. The first death in a batch of verdicts
    /// triggers a search for new failures.
    pub(super) fn explain_death(
        &mut self,
        live: &Live,
        fleet: &Arc<Fleet>,
        target: TargetIndex,
    ) -> Option<Arc<str>> {
        if !std::mem::replace(&mut self.is_searched, true) {
            self.has_died = true;
            self.search(live, fleet);
        }
        let location = self.surroundings.locate(fleet, target)?;
        let is_part = self.failures.explain_death(&location, self.now);
        self.explain(fleet, target).filter(|_| is_part)
    }

    /// Looks for mass failures after some verdicts or another change, and shows and logs them.
    pub(super) fn update(&mut self, live: &Live, fleet: &Arc<Fleet>) {
        self.is_searched = false;
        self.search(live, fleet);
        self.is_current = false;
    }

    fn search(&mut self, live: &Live, fleet: &Arc<Fleet>) {
        if self.is_restored || !self.has_died && self.failures.suspects().is_empty() {
            return;
        }
        self.count(live, fleet);
        self.conclude(live, fleet);
    }

    /// Finds the suspects among the hosts that are counted.
    fn conclude(&mut self, live: &Live, fleet: &Arc<Fleet>) {
        let has_died = std::mem::take(&mut self.has_died);
        self.failures.update(has_died, self.now);
        let suspects = self.failures.suspects().iter();
        let failures: Vec<_> = suspects
            .map(|suspect| describe(suspect, &self.surroundings.network, fleet))
            .collect();
        let sentences = failures.iter().map(|failure| failure.to_string().into());
        self.sentences = sentences.collect();
        let before = live
            .published
            .mass_failures
            .swap(Arc::new(failures.clone()));
        let is_in = |list: &[MassFailure], failure: &MassFailure| {
            let same =
                |known: &MassFailure| (known.scope, &known.name) == (failure.scope, &failure.name);
            list.iter().any(same)
        };
        for failure in failures.iter().filter(|new| !is_in(&before, new)) {
            tracing::warn!(
                scope = failure.scope.name(),
                name = failure.name,
                "{failure}"
            );
        }
        for ended in before.iter().filter(|old| !is_in(&failures, old)) {
            let (scope, name) = (ended.scope.name(), &ended.name);
            tracing::info!(scope, name, "{scope} {name}: the mass failure is over");
        }
    }

    /// Counts all hosts, unless that has been done and they are where they were.
    fn count(&mut self, live: &Live, fleet: &Arc<Fleet>) {
        if std::mem::replace(&mut self.is_current, true) && self.is_counted {
            return;
        }
        let new = live.last_maintenance.load_full();
        let old = std::mem::replace(&mut self.surroundings.maintenance, new);
        let new = &self.surroundings.maintenance;
        let is_same = Arc::ptr_eq(&old, new)
            || old.len() == new.len() && new.keys().all(|target| old.contains_key(target));
        if self.is_counted && is_same {
            return;
        }
        let hosts = fleet.iter().filter_map(|(index, _)| {
            let location = self.surroundings.locate(fleet, index)?;
            Some((index, location, reach(live, index)))
        });
        self.failures.recount(hosts);
        self.is_counted = true;
    }
}

impl Surroundings {
    /// Returns where a target is; `None` if it does not count.
    fn locate(&self, fleet: &Fleet, index: TargetIndex) -> Option<Location> {
        let target = fleet.target(index)?;
        let class = fleet.class_of(target);
        let policy = class.mass_failure_policy()?;
        if self.maintenance.contains_key(&index) {
            return None;
        }
        let routes = &self.network.routes;
        let path = target.address.and_then(|at| routes.path_to(at.ip()));
        let path = path.map(|path| routes.path(path));
        let path = path.filter(|path| path.interface != InterfaceIndex::default());
        Some(Location {
            interface: path.map(|path| path.interface),
            gateway: path.and_then(|path| path.gateway),
            group: class.group,
            policy,
        })
    }
}

fn name(part: SharedPart, network: &Network, fleet: &Fleet) -> (FailureScope, String) {
    let interface = |index| network.link(index).map_or("", |link| &link.name);
    match part {
        SharedPart::Interface(index) => (FailureScope::Interface, interface(index).to_owned()),
        SharedPart::Gateway(index, at) => (
            FailureScope::Gateway,
            format!("{at} ({})", interface(index)),
        ),
        SharedPart::Group(number) => (FailureScope::Group, group(number, fleet)),
    }
}

fn describe(suspect: &Suspect, network: &Network, fleet: &Fleet) -> MassFailure {
    let (scope, name) = name(suspect.part, network, fleet);
    let silent = suspect.silent.iter().filter(|(_, count)| **count > 0);
    MassFailure {
        scope,
        name,
        hosts: suspect.hosts,
        silent: silent
            .map(|(&number, &count)| (group(number, fleet), count))
            .collect(),
        since: suspect.since,
    }
}

fn group(number: u32, fleet: &Fleet) -> String {
    fleet.groups[number as usize].name.to_string()
}

fn reach(live: &Live, target: TargetIndex) -> Reach {
    let verdict = live.published.verdicts.get(target);
    Reach::of(verdict.state(), &verdict.bare_cause())
}
