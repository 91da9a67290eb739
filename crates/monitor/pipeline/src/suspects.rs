//! Detects mass failures in the verdicts, and publishes and logs them.

use std::{collections::HashMap, sync::Arc, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_live::{
    maintenance::TargetsInMaintenance,
    mass_failures::{FailureScope, MassFailure, PathBoard},
    snapshot::Live,
};
use heartprobe_net::network::Network;
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    mass_failure::{Location, MassFailures, Reach, SharedPart, Suspect},
    verdict::State,
};
use probe_common::index::{InterfaceIndex, TargetIndex};

/// Suspects that span more groups than this, silent or not, are published only once in
/// [`PUBLISH_INTERVAL`]. Listing them after each batch of verdicts would delay the next batch.
const MANY_GROUPS: usize = 100;
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks what silent hosts have in common. Hosts are counted lazily, when the first one falls silent, because most changes of
/// the fleet or the network happen while all are up.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
#[derive(Debug, Default)]
pub(super) struct Suspects {
    surroundings: Surroundings,
    failures: MassFailures,
    /// The descriptions that were needed since the last search, by the index of the suspect.
    sentences: HashMap<usize, Arc<str>>,
    is_unpublished: bool,
    next_publication: Moment,
    is_counted: bool,
    /// Whether maintenance was checked since the last [`Self::update`].
    is_current: bool,
    has_died: bool,
    /// Whether new suspects were searched for since the last [`Self::update`].
    is_searched: bool,
    /// Whether the failures of the last run are shown as they were, because hosts have not been judged again yet.
    is_restored: bool,
    /// By index, the hosts that the last run did not take for dead, until their next verdict.
    was_alive: Vec<bool>,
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
    pub(super) fn set_network(&mut self, live: &Live, network: Arc<Network>) {
        live.extensions.board::<PathBoard>().network.store(network.clone());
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
    pub(super) fn restore(&mut self, live: &Live, fleet: &Fleet) {
        self.is_restored = !live.published.mass_failures.load().is_empty();
        let Some(new) = live.last_run.new_targets.get() else {
            return;
        };
        self.was_alive = vec![false; fleet.targets.len()];
        for (index, _) in fleet.iter() {
            let state = live.published.verdicts.get(index).state();
            self.was_alive[index.get()] = matches!(state, State::Pending | State::Critical);
        }
        for index in new.iter().filter_map(|id| fleet.find(id)) {
            self.was_alive[index.get()] = false;
        }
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
        let before = by_name(&before);
        self.failures.resume(|part| {
            let (scope, name) = name(part, &self.surroundings.network, fleet);
            before.get(&(scope.name(), &*name)).copied()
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
        let was_alive = self.was_alive.get_mut(target.get()).is_some_and(std::mem::take);
        if self.is_counted
            && let Some(location) = self.surroundings.locate(fleet, target)
        {
            let mut from = reach(live, target);
            // It has fallen silent around the restart, which must not hide a mass failure.
            if was_alive {
                self.failures.change(target, location, [from, Reach::Answers], now);
                from = Reach::Answers;
            }
            self.failures.change(target, location, [from, to], now);
            self.has_died |= state == State::Dead;
        }
        self.now = now;
    }

    /// Returns whether a mass failure covers a target.
    pub(super) fn covers(&self, fleet: &Fleet, target: TargetIndex) -> bool {
        let location = self.surroundings.locate(fleet, target);
        location.is_some_and(|location| self.failures.suspect_at(&location).is_some())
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
        let index = self.failures.suspect_at(&location).filter(|_| is_part)?;
        let sentence = self.sentences.entry(index).or_insert_with(|| {
            let suspect = &self.failures.suspects()[index];
            // The sentence names no groups.
            let silent = vec![(String::new(), suspect.silent.values().sum())];
            describe(suspect, silent, &self.surroundings.network, fleet).to_string().into()
        });
        Some(sentence.clone())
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
        self.sentences.clear();
        self.is_unpublished = true;
        self.publish(live, fleet, clock::monotonic());
    }

    /// Publishes at once, so that the last save has the failures of all held verdicts.
    pub(super) fn flush(&mut self, live: &Live, fleet: &Fleet) {
        self.publish(live, fleet, self.next_publication);
    }

    /// Shows and logs the result of the last search, if that is due at `now`.
    pub(super) fn publish(&mut self, live: &Live, fleet: &Fleet, now: Moment) {
        if !self.is_unpublished || now < self.next_publication {
            return;
        }
        self.is_unpublished = false;
        let suspects = self.failures.suspects();
        if suspects.iter().map(|one| one.silent.len()).sum::<usize>() > MANY_GROUPS {
            self.next_publication = now + PUBLISH_INTERVAL;
        }
        let failures = suspects.iter().map(|suspect| {
            let silent = suspect.silent.iter().filter(|(_, count)| **count > 0);
            let silent = silent.map(|(&number, &count)| (group(number, fleet), count));
            describe(suspect, silent.collect(), &self.surroundings.network, fleet)
        });
        let failures = Arc::new(failures.collect::<Vec<_>>());
        let before = live.published.mass_failures.swap(failures.clone());
        for failure in only_in(&failures, &before) {
            tracing::warn!(scope = failure.scope.name(), name = failure.name, "{failure}");
        }
        for ended in only_in(&before, &failures) {
            let scope = ended.scope.name();
            let name = &ended.name;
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
        let path = target.address.and_then(|at| self.network.main_path(at.ip(), &class.egress));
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
        SharedPart::Gateway(index, at) => {
            (FailureScope::Gateway, format!("{at} ({})", interface(index)))
        }
        SharedPart::Group(number) => (FailureScope::Group, group(number, fleet)),
    }
}

fn describe(
    suspect: &Suspect,
    silent: Vec<(String, u32)>,
    network: &Network,
    fleet: &Fleet,
) -> MassFailure {
    let (scope, name) = name(suspect.part, network, fleet);
    MassFailure { scope, name, hosts: suspect.hosts, silent, since: suspect.since }
}

/// Returns when each failure was noticed, by its scope and name.
fn by_name(failures: &[MassFailure]) -> HashMap<(&str, &str), Moment> {
    failures.iter().map(|one| ((one.scope.name(), &*one.name), one.since)).collect()
}

/// Returns the failures that are among `these` and not among `others`.
fn only_in<'a>(
    these: &'a [MassFailure],
    others: &'a [MassFailure],
) -> impl Iterator<Item = &'a MassFailure> {
    let others = by_name(others);
    these.iter().filter(move |one| !others.contains_key(&(one.scope.name(), &*one.name)))
}

fn group(number: u32, fleet: &Fleet) -> String {
    fleet.groups[number as usize].name.to_string()
}

fn reach(live: &Live, target: TargetIndex) -> Reach {
    let verdict = live.published.verdicts.get(target);
    Reach::of(verdict.state(), &verdict.bare_cause())
}
