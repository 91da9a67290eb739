//! Finds the hosts that are part of a mass failure of a gateway or an interface. A group is a role
//! and no path, so one of its hosts may answer from the monitor's side of the fault.
//!
//! It reads the verdicts, and not the published mass failures. Those name only the likeliest cause,
//! leave out hosts that have never answered, and lag after a start.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_live::{maintenance::window_of_host, overview::Overview, parent_windows::GRACE};
use heartprobe_net::network::{LOOPBACK, Network};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    mass_failure::{MIN_HOSTS, MassFailurePolicy, Reach, SharedPart},
    verdict::State,
};
use probe_common::index::TargetIndex;

/// For how long a failure is remembered after its end. Its hosts get the whole of `for` to return.
const REMEMBERED: Duration = Duration::from_hours(24);

#[derive(Clone, Copy, Debug)]
pub struct PathFailure {
    part: SharedPart,
    /// The time of the death that has completed it.
    since: Moment,
    pub last_seen: Moment,
    pub is_over: bool,
}

impl PathFailure {
    /// Returns the earliest time of a verdict that it explains.
    pub fn began(self) -> Moment {
        self.since.saturating_sub(GRACE.as_nanos() as u64)
    }
}

#[derive(Clone, Copy, Debug)]
struct SilentHost {
    index: TargetIndex,
    since: Moment,
    is_dead: bool,
    in_window: bool,
    policy: MassFailurePolicy,
}

impl SilentHost {
    /// A host that dies later has its own cause: the others may be gone for good.
    fn is_part_of(self, failure: &PathFailure) -> bool {
        self.since <= failure.since + self.policy.window + GRACE
    }
}

/// How many hosts each path has.
#[derive(Debug)]
struct PathSizes {
    fleet: Arc<Fleet>,
    network: Arc<Network>,
    hosts: BTreeMap<SharedPart, usize>,
}

/// The recent failures and their hosts. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub struct FailedPaths {
    failures: Arc<[PathFailure]>,
    /// Each silent host with its position in `failures`, in ascending order.
    hosts: Arc<[(TargetIndex, usize)]>,
    /// They are counted only while several hosts are silent.
    sizes: Option<Arc<PathSizes>>,
}

impl FailedPaths {
    /// Reads the verdicts at `now`.
    pub fn follow(&mut self, overview: &Overview<'_>, network: &Arc<Network>, now: Moment) {
        let fleet = &overview.fleet;
        self.sizes
            .take_if(|old| !Arc::ptr_eq(&old.fleet, fleet) || !Arc::ptr_eq(&old.network, network));
        let silent = silent_hosts(overview, network);
        let mut failures = Vec::new();
        for (&part, hosts) in silent.iter().filter(|(_, hosts)| hosts.len() > 1) {
            let sizes = self.sizes.get_or_insert_with(|| PathSizes::of(fleet, network).into());
            let size = sizes.hosts.get(&part).copied().unwrap_or_default();
            let ongoing = self.failures.iter().find(|old| old.part == part && !old.is_over);
            if let Some(since) = failed_since(hosts, size, ongoing) {
                failures.push(PathFailure { part, since, last_seen: now, is_over: false });
            }
        }
        for old in self.failures.iter().filter(|old| now < old.last_seen + REMEMBERED) {
            if failures.iter().all(|failure| failure.part != old.part) {
                failures.push(PathFailure { is_over: true, ..*old });
            }
        }
        let mut hosts = Vec::new();
        for (position, failure) in failures.iter().enumerate() {
            let on_path = silent.get(&failure.part).into_iter().flatten();
            let members = on_path.filter(|host| host.is_part_of(failure));
            hosts.extend(members.map(|host| (host.index, position)));
        }
        hosts.sort_unstable();
        hosts.dedup_by_key(|entry| entry.0);
        self.failures = failures.into();
        self.hosts = hosts.into();
    }

    /// Returns the failure that a silent host is part of, or was.
    pub fn of(&self, host: TargetIndex) -> Option<PathFailure> {
        let position = self.hosts.binary_search_by_key(&host, |entry| entry.0).ok()?;
        Some(self.failures[self.hosts[position].1])
    }
}

impl PathSizes {
    fn of(fleet: &Arc<Fleet>, network: &Arc<Network>) -> Self {
        let mut hosts = BTreeMap::new();
        for part in fleet.iter().flat_map(|(_, host)| path_of(fleet, host, network)) {
            *hosts.entry(part).or_default() += 1;
        }
        Self { fleet: fleet.clone(), network: network.clone(), hosts }
    }
}

/// Returns the interface and the gateway by which a host is reached.
fn path_of(fleet: &Fleet, host: &Target, network: &Network) -> impl Iterator<Item = SharedPart> {
    let class = fleet.class_of(host);
    let address = class.mass_failure_policy().and(host.address);
    let path = address.and_then(|address| network.main_path(address.ip(), &class.egress));
    let path = path.filter(|path| path.interface.is_known() && path.interface != LOOPBACK);
    let gateway = path.and_then(|path| Some(SharedPart::Gateway(path.interface, path.gateway?)));
    gateway.into_iter().chain(path.map(|path| SharedPart::Interface(path.interface)))
}

/// Returns the silent hosts of each path, in the order of their verdicts.
fn silent_hosts(
    overview: &Overview<'_>,
    network: &Network,
) -> BTreeMap<SharedPart, Vec<SilentHost>> {
    let fleet = &overview.fleet;
    let mut silent = BTreeMap::<_, Vec<_>>::new();
    for index in overview.other_than_up() {
        let verdict = overview.verdict(index);
        if Reach::of(verdict.state(), &verdict.bare_cause()) == Reach::Silent
            && let Some(target) = fleet.target(index)
            && let Some(policy) = fleet.class_of(target).mass_failure_policy()
        {
            let host = SilentHost {
                index,
                since: verdict.since(),
                is_dead: verdict.state() == State::Dead,
                in_window: window_of_host(&overview.maintenance, index).is_some(),
                policy,
            };
            for part in path_of(fleet, target, network) {
                silent.entry(part).or_default().push(host);
            }
        }
    }
    for hosts in silent.values_mut() {
        hosts.sort_unstable_by_key(|host| host.since);
    }
    silent
}

/// Returns when most hosts of a path last fell silent together. Those that were silent before, or
/// are in a window, do not count. An `ongoing` failure lasts down to half the threshold.
fn failed_since(
    silent: &[SilentHost],
    size: usize,
    ongoing: Option<&PathFailure>,
) -> Option<Moment> {
    let counted: Vec<_> = silent.iter().filter(|host| !host.in_window).collect();
    let size = size.saturating_sub(silent.len() - counted.len());
    let have_failed = |last: usize, from: Moment, weight: usize| {
        let policy = counted[last].policy;
        let earlier = counted[..last].partition_point(|host| host.since + policy.window < from);
        let answered = size.saturating_sub(earlier);
        answered >= MIN_HOSTS as usize
            && 100 * weight * (last + 1 - earlier) >= usize::from(policy.threshold) * answered
    };
    let members = ongoing.map_or(0, |old| counted.partition_point(|host| host.is_part_of(old)));
    let mut later = (members..counted.len()).rev().filter(|&last| counted[last].is_dead);
    if let Some(last) = later.find(|&last| have_failed(last, counted[last].since, 1)) {
        return Some(counted[last].since);
    }
    let old = ongoing?;
    have_failed(members.checked_sub(1)?, old.since, 2).then_some(old.since)
}
