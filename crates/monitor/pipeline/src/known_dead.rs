//! Ends the maintenance of each known dead host when that host is up.
//!
//! A host that was silent also leaves when it has answered for `resolve_after`, because a service
//! that does not start is a new fault.
//!
//! A known dead host stays marked when it is removed from the inventory, in case it returns.
//!
//! The mark does not apply in another group. If the host comes up there, the mark is cleared,
//! unless the monitor has restarted since the move.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, HashMap, HashSet},
    io,
    sync::{Arc, mpsc},
    time::Duration,
};

use heartprobe_feature::worker::Worker;
use heartprobe_fleet::Group;
use heartprobe_live::{maintenance::MaintenanceWindow, overview::Overview, snapshot::Live};
use heartprobe_os::{clock, supervisor, threads};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

/// How often the hosts are checked.
const INTERVAL: Duration = Duration::from_secs(1);

/// Added to the detection time, for the monitors of a cluster to agree on a death.
const SLACK: Duration = Duration::from_secs(5);

/// Starts the thread that checks the hosts.
pub fn start(live: Arc<Live>) -> io::Result<Worker> {
    Worker::start("known-dead", Duration::MAX, move |stopped| {
        threads::yield_to_probers();
        let mut known_dead = KnownDead::default();
        while supervisor::receive(&stopped, INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
            known_dead.release(&live, clock::monotonic());
        }
    })
}

#[derive(Default)]
struct KnownDead {
    /// When this monitor first saw each window, by its id.
    seen: HashMap<String, Moment>,
    /// Since when the hosts that were silent have answered, by their keys.
    answering: HashMap<u64, Moment>,
}

impl KnownDead {
    /// Takes the hosts that are up at `now` off their lists.
    fn release(&mut self, live: &Live, now: Moment) {
        let windows = live.maintenance.current();
        let ids = windows.iter().filter(|window| window.is_until_up());
        let ids = ids.map(|window| (window.id.clone(), *self.seen.get(&window.id).unwrap_or(&now)));
        self.seen = ids.collect();
        let answered_before = std::mem::take(&mut self.answering);
        if self.seen.is_empty() {
            return live.maintenance.set_worsened(Vec::new());
        }
        let overview = live.overview();
        let fleet = &overview.fleet;
        let paging = live.incidents.paging.load();
        let resolve_after = live.incidents.settings.load().resolve_after;
        let groups = LazyCell::new(|| working_groups(&overview));
        let mut up = HashMap::<&str, HashSet<u64>>::new();
        let mut parked = BTreeMap::<_, Vec<_>>::new();
        for window in windows.iter().filter(|window| window.is_until_up()) {
            let were_silent = window.list.as_ref().is_some_and(|list| list.were_silent);
            for &key in window.list.iter().flat_map(|list| &list.keys) {
                let mut is_back = false;
                if were_silent
                    && fleet.find_written_key(key).is_some_and(|host| overview.answers(host))
                {
                    let since = answered_before.get(&key).copied().unwrap_or(now);
                    self.answering.insert(key, since);
                    is_back = now >= since + resolve_after;
                }
                // The old key of a host that has moved would hide an outage after it moves back.
                let host =
                    fleet.find_written_key(key).or_else(|| fleet.find_key(paging.moved_to(key)?));
                if host.map_or_else(
                    || groups.contains(&key),
                    |host| self.may_leave(&overview, host, window, is_back, now),
                ) {
                    up.entry(&window.id).or_default().insert(key);
                } else if let Some((host, service)) = host.zip(window.service()) {
                    parked.entry((key, host)).or_default().push(service);
                }
            }
        }
        parked.retain(|&(_, host), services| has_worsened(&overview, host, services));
        live.maintenance.set_worsened(parked.into_keys().map(|(key, _)| key).collect());
        if !up.is_empty() {
            live.maintenance.release(&up);
            let hosts: usize = up.values().map(HashSet::len).sum();
            tracing::info!(hosts, "known dead hosts are up, and leave maintenance");
            // So that the publisher does not have to search for the remaining hosts.
            live.maintenance.targets(fleet);
        }
    }

    /// Returns whether all that a window excuses on a host is up, or the host `is_back`.
    fn may_leave(
        &self,
        overview: &Overview<'_>,
        host: TargetIndex,
        window: &MaintenanceWindow,
        is_back: bool,
        now: Moment,
    ) -> bool {
        let fleet = &overview.fleet;
        let (is_up, verdict) = match fleet
            .services_of(host)
            .find(|(_, service)| Some(&*service.name) == window.service())
        {
            Some((service, _)) => {
                let verdict = overview.service_verdict(service);
                (verdict.state().is_up(), verdict)
            }
            None => (is_back || overview.is_wholly_up(host), overview.verdict(host)),
        };
        if !is_up {
            return false;
        }
        let Some(class) = fleet.target(host).map(|target| fleet.class_of(target)) else {
            return false;
        };
        // A verdict from before the window may only lag behind that of the monitor that added it.
        let lag = class.time_to_miss(class.policy.dead_after.max(2)) + SLACK;
        overview.time(verdict.since()) > window.since
            || self.seen.get(&window.id).is_some_and(|&seen| now >= seen + lag)
    }
}

/// Returns whether more has failed on a host than these services.
fn has_worsened(overview: &Overview<'_>, host: TargetIndex, known_dead: &[&str]) -> bool {
    let mut others = overview
        .fleet
        .services_of(host)
        .filter(|(_, service)| !known_dead.contains(&&*service.name));
    matches!(overview.verdict(host).state(), State::Dead | State::Unknown)
        || overview
            .reading(host)
            .is_some_and(|reading| reading.missed() >= reading.class.policy.dead_after)
        || others.any(|(service, _)| overview.service_verdict(service).state() == State::Dead)
}

/// Returns the keys of the groups in which enough hosts are up.
fn working_groups(overview: &Overview<'_>) -> HashSet<u64> {
    let groups = overview.fleet.groups.iter().zip(overview.targets_by_state());
    let working = groups.filter(|(group, counts)| {
        counts[State::Up as usize] + counts[State::Overloaded as usize]
            >= group.min_up.map_or(1, |min| min.hosts.into())
    });
    working.map(|(group, _)| Group::key(&group.name)).collect()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use heartprobe_live::{maintenance::HostList, testing::sample, verdicts::Verdict};
    use heartprobe_verdicts::cause::Cause;
    use probe_common::index::ServiceIndex;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Returns a monitor in which all four hosts of the sample are known dead since ten seconds, and the present time.
    fn all_known_dead() -> (Arc<Live>, Moment) {
        let live = sample().live;
        let fleet = live.whole_fleet();
        let list = HostList {
            were_silent: false,
            service: None,
            hosts: "all".into(),
            keys: fleet.iter().map(|(_, host)| fleet.key_of(host)).collect(),
            until_up: true,
        };
        let since = SystemTime::now() - Duration::from_secs(10);
        assert!(live.maintenance.add_all(list.into_windows("a", "", since, None)));
        (live, clock::monotonic())
    }

    fn listed(live: &Live) -> Vec<u32> {
        let mut hosts: Vec<_> = live.overview().known_dead().map(|(host, _)| host.0).collect();
        hosts.sort_unstable();
        hosts
    }

    #[test]
    fn each_host_leaves_for_good_when_it_and_its_services_are_up() {
        let (live, now) = all_known_dead();
        let mut known_dead = KnownDead::default();
        let mut after = |host, state| {
            let verdict = Verdict::new(state, &Cause::Answers, now);
            live.published.verdicts.set(TargetIndex(host), verdict);
            known_dead.release(&live, now);
            listed(&live)
        };
        for state in [State::Pending, State::Unknown, State::Critical, State::Zombie] {
            assert_eq!(after(3, state), [0, 1, 3, 4], "{state:?}");
        }
        assert_eq!(after(3, State::Up), [0, 1, 4]);
        assert_eq!(after(3, State::Dead), [0, 1, 4]);
        assert_eq!(after(4, State::Up), [0, 1, 4], "its service is dead");
        let beats = Verdict::new(State::Up, &Cause::Beats, now);
        live.published.service_verdicts.set(ServiceIndex(2), beats);
        assert_eq!(after(4, State::Up), [0, 1]);
    }

    #[test]
    fn host_that_was_silent_leaves_when_it_has_answered_for_resolve_after() {
        for (were_silent, at_last) in [(true, false), (false, true)] {
            let (live, now) = all_known_dead();
            let mut window = (*live.maintenance.current()[0]).clone();
            window.author = Some("ann".to_owned());
            window.list.as_mut().unwrap().were_silent = were_silent;
            live.maintenance.add(window);
            let mut known_dead = KnownDead::default();
            let is_listed = |(seconds, state)| {
                let verdict = Verdict::new(state, &Cause::PortClosed, now);
                live.published.verdicts.set(TargetIndex(4), verdict);
                known_dead.release(&live, now + seconds * SECOND);
                listed(&live).contains(&4)
            };
            let [zombie, dead] = [State::Zombie, State::Dead];
            let steps = [(0, zombie), (200, dead), (400, zombie), (699, zombie), (700, zombie)];
            assert_eq!(steps.map(is_listed), [true, true, true, true, at_last]);
        }
    }

    #[test]
    fn host_that_recovers_in_another_group_leaves_its_list() {
        let (live, now) = all_known_dead();
        let mut known_dead = KnownDead::default();
        known_dead.release(&live, now);
        let fleet = live.whole_fleet();
        let mut moved = (*fleet).clone();
        for group in &mut moved.groups {
            group.name = format!("repair-{}", group.name).into();
        }
        let keys = fleet.iter().map(|(_, target)| (fleet.key_of(target), moved.key_of(target)));
        live.incidents
            .paging
            .store(heartprobe_incidents::PagingIndex::of_moves(keys.collect()).into());
        live.fleet.store(moved.into());
        let up = Verdict::new(State::Up, &Cause::Answers, now);
        live.published.verdicts.set(TargetIndex(3), up);
        known_dead.release(&live, now);
        live.fleet.store(fleet);
        assert_eq!(listed(&live), [0, 1, 4]);
    }

    #[test]
    fn verdict_from_before_the_window_counts_after_the_detection_time() {
        let (live, now) = all_known_dead();
        let mut known_dead = KnownDead::default();
        for (seconds, expected) in [(0, &[0, 1, 3, 4][..]), (16, &[0, 1, 3, 4]), (21, &[3, 4])] {
            known_dead.release(&live, now + seconds * SECOND);
            assert_eq!(listed(&live), expected, "after {seconds} s");
        }
    }
}
