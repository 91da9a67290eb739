//! Ends the maintenance of each known dead host when that host is up.

use std::{
    collections::{HashMap, HashSet},
    io,
    sync::{Arc, mpsc},
    time::Duration,
};

use heartprobe_feature::worker::Worker;
use heartprobe_fleet::Fleet;
use heartprobe_live::{
    maintenance::{MaintenanceWindow, TargetsInMaintenance},
    overview::Overview,
    snapshot::Live,
};
use heartprobe_os::{clock, supervisor, threads};
use heartprobe_time::Moment;

/// How often the hosts are checked.
const INTERVAL: Duration = Duration::from_secs(1);

/// Added to the detection time, for the monitors of a cluster to agree on a death.
const SLACK: Duration = Duration::from_secs(5);

/// Starts the thread that checks the hosts.
pub fn start(live: Arc<Live>) -> io::Result<Worker> {
    Worker::start("known-dead", Duration::MAX, move |stopped| {
        threads::lower_priority();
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
    /// The name and the window of each removed host, by its key. In another group the host has
    /// another key, and its old one would hide an outage after it moves back.
    removed: HashMap<u64, (String, Arc<MaintenanceWindow>)>,
    /// What the last check saw.
    last: (Arc<Fleet>, Arc<TargetsInMaintenance>),
}

impl KnownDead {
    /// Takes the hosts that are up at `now` off their lists.
    fn release(&mut self, live: &Live, now: Moment) {
        let windows = live.maintenance.current();
        let ids = windows.iter().filter(|window| window.is_until_up());
        let ids = ids.map(|window| {
            (
                window.id.clone(),
                *self.seen.get(&window.id).unwrap_or(&now),
            )
        });
        self.seen = ids.collect();
        if self.seen.is_empty() {
            *self = Self::default();
            return;
        }
        let overview = live.overview();
        let fleet = &overview.fleet;
        let moved = self.take_moved_and_up(&overview);
        let mut up = HashMap::<&str, HashSet<u64>>::new();
        for (key, window) in &moved {
            up.entry(window).or_default().insert(*key);
        }
        for (index, window) in overview.known_dead() {
            let Some(target) = fleet.target(index).filter(|_| overview.is_wholly_up(index)) else {
                continue;
            };
            // A verdict that is older than the window may only lag behind that of the monitor that added the window.
            let class = fleet.class_of(target);
            let lag = class.time_to_miss(class.policy.dead_after.max(2)) + SLACK;
            let has_waited = |&seen: &Moment| u128::from(now.since(seen)) >= lag.as_nanos();
            if overview.time(overview.verdict(index).since()) > window.since
                || self.seen.get(&window.id).is_some_and(has_waited)
            {
                let keys = up.entry(&window.id).or_default();
                keys.insert(fleet.key_of(target));
            }
        }
        if !up.is_empty() {
            live.maintenance.release(&up);
            let hosts: usize = up.values().map(HashSet::len).sum();
            tracing::info!(hosts, "known dead hosts are up, and leave maintenance");
            // So that the publisher does not have to search for the remaining hosts.
            live.maintenance.targets(fleet);
        }
    }

    /// Returns the key and the window of each host that has left its group, and is up in another.
    fn take_moved_and_up(&mut self, overview: &Overview<'_>) -> Vec<(u64, String)> {
        let fleet = &overview.fleet;
        let present = (fleet.clone(), overview.maintenance.clone());
        let (old, maintenance) = std::mem::replace(&mut self.last, present);
        if !Arc::ptr_eq(&old, fleet) {
            let is_removed = |key, window: &MaintenanceWindow| {
                self.seen.contains_key(&window.id) && fleet.find_key(key).is_none()
            };
            self.removed
                .retain(|&key, (_, window)| is_removed(key, window));
            for (&host, window) in maintenance.iter() {
                if let Some(target) = old.target(host)
                    && let key = old.key_of(target)
                    && is_removed(key, window)
                {
                    self.removed
                        .insert(key, (target.label().to_string(), window.clone()));
                }
            }
        }
        // Another probe of the same host may have been up all along.
        let moved = self.removed.extract_if(|_, (name, window)| {
            fleet.named(name).into_iter().any(|host| {
                overview.is_wholly_up(host)
                    && overview.time(overview.verdict(host).since()) > window.since
            })
        });
        moved
            .map(|(key, (_, window))| (key, window.id.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use heartprobe_live::{maintenance::HostList, testing::sample, verdicts::Verdict};
    use heartprobe_verdicts::{cause::Cause, verdict::State};
    use probe_common::index::{ServiceIndex, TargetIndex};

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Returns a monitor in which all four hosts of the sample are known dead since ten seconds, and the present time.
    fn all_known_dead() -> (Arc<Live>, Moment) {
        let live = sample().live;
        let fleet = live.whole_fleet();
        let list = HostList {
            hosts: "all".into(),
            keys: fleet.iter().map(|(_, host)| fleet.key_of(host)).collect(),
            until_up: true,
        };
        let since = SystemTime::now() - Duration::from_secs(10);
        assert!(
            live.maintenance
                .add_all(list.into_windows("a", "", since, None))
        );
        (live, clock::monotonic())
    }

    fn listed(live: &Live) -> Vec<u32> {
        let mut hosts: Vec<_> = live
            .overview()
            .known_dead()
            .map(|(host, _)| host.0)
            .collect();
        hosts.sort_unstable();
        hosts
    }

    #[test]
    fn each_host_leaves_for_good_when_it_and_its_services_are_up() {
        let ((live, now), mut known_dead) = (all_known_dead(), KnownDead::default());
        let mut after = |host, state| {
            let verdict = Verdict::new(state, &Cause::Answers, now);
            live.published.verdicts.set(TargetIndex(host), verdict);
            known_dead.release(&live, now);
            listed(&live)
        };
        for state in [
            State::Pending,
            State::Unknown,
            State::Critical,
            State::Zombie,
        ] {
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
    fn host_that_recovers_in_another_group_leaves_its_list() {
        let ((live, now), mut known_dead) = (all_known_dead(), KnownDead::default());
        known_dead.release(&live, now);
        let fleet = live.whole_fleet();
        let mut moved = (*fleet).clone();
        for group in &mut moved.groups {
            group.name = format!("repair-{}", group.name).into();
        }
        live.fleet.store(moved.into());
        let up = Verdict::new(State::Up, &Cause::Answers, now);
        live.published.verdicts.set(TargetIndex(3), up);
        known_dead.release(&live, now);
        live.fleet.store(fleet);
        assert_eq!(listed(&live), [0, 1, 4]);
    }

    #[test]
    fn verdict_from_before_the_window_counts_after_the_detection_time() {
        let ((live, now), mut known_dead) = (all_known_dead(), KnownDead::default());
        for (seconds, expected) in [(0, &[0, 1, 3, 4][..]), (16, &[0, 1, 3, 4]), (21, &[3, 4])] {
            known_dead.release(&live, now + seconds * SECOND);
            assert_eq!(listed(&live), expected, "after {seconds} s");
        }
    }
}
