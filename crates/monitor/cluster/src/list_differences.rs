//! Finds the groups that monitors list differently. With shards, a host would go unwatched if its
//! observers lacked it, so the monitors that agree on a group divide it among themselves. Pure.
//!
//! They do so after 3 s. If the differing groups have more than 10,000 hosts in all, these monitors
//! wait for two minutes, and must be a majority.
//!
//! Such a large group may change so often that no two monitors ever have the same list. A monitor
//! then counts as stale when its list has stood still through two minutes of changes. The other
//! monitors take over its hosts, provided that they are a majority.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::GroupDigest;
use heartprobe_time::Moment;

use super::members::{MemberSet, MemberStatus};

/// Groups with this many hosts in all are cheap to probe twice.
const SMALL_GROUPS: u32 = 10_000;

/// How long a difference must last. A large group must not move whenever the monitors refresh
/// their lists at different times.
const SMALL_DELAY: Duration = Duration::from_secs(3);
const LARGE_DELAY: Duration = Duration::from_mins(2);

/// How long a monitor that has caught up may take to judge its new targets.
const OVERLAP: Duration = Duration::from_secs(30);

/// Returns the numbers of the heard monitors that list each group differently from `own`.
pub fn by_group(members: &[MemberStatus], own: usize) -> BTreeMap<Arc<str>, Vec<usize>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (peer, member) in members.iter().enumerate() {
        if let (Some(here), Some(there)) = (&members[own].fleet, &member.fleet)
            && member.is_heard()
            && here != there
        {
            for group in here.differing(there) {
                groups.entry(group.clone()).or_default().push(peer);
            }
        }
    }
    groups
}

/// The history of one peer's difference in one group.
#[derive(Clone, Copy, Debug)]
struct Difference {
    since: Moment,
    ours: Option<GroupDigest>,
    theirs: Option<GroupDigest>,
    /// The first and the last change of this monitor's list since the peer's list has changed.
    missed: Option<(Moment, Moment)>,
}

impl Difference {
    const fn new([ours, theirs]: [Option<GroupDigest>; 2], now: Moment) -> Self {
        Self { since: now, ours, theirs, missed: None }
    }

    fn observe(&mut self, [ours, theirs]: [Option<GroupDigest>; 2], now: Moment) {
        if theirs != self.theirs {
            self.missed = None;
        } else if ours != self.ours {
            self.missed.get_or_insert((now, now)).1 = now;
        }
        self.ours = ours;
        self.theirs = theirs;
    }

    /// A peer that merely refreshes at other times misses only one refresh.
    fn is_stale(&self) -> bool {
        self.missed.is_some_and(|(first, last)| last >= first + LARGE_DELAY)
    }
}

/// The differences over time, by group and monitor.
#[derive(Debug, Default)]
pub struct ListDifferences {
    current: BTreeMap<(Arc<str>, usize), Difference>,
    covered_until: BTreeMap<(Arc<str>, usize), Moment>,
}

impl ListDifferences {
    /// Returns for each group the monitors that cannot be relied on to observe it at `now`.
    pub fn update(
        &mut self,
        members: &[MemberStatus],
        own: usize,
        now: Moment,
    ) -> BTreeMap<Arc<str>, MemberSet> {
        let before = std::mem::take(&mut self.current);
        let heard = members.iter().filter(|member| member.is_heard()).count();
        let fleet = members[own].fleet.clone().unwrap_or_default();
        let size = |group: &str| fleet.targets(group);
        let mut groups: Vec<_> =
            by_group(members, own).into_iter().filter(|(group, _)| size(group) > 0).collect();
        groups.sort_by_key(|(group, _)| size(group));
        let mut total = 0;
        for (group, peers) in groups {
            total += size(&group);
            let observe = |peer: usize| {
                let key = (group.clone(), peer);
                let lists = [own, peer].map(|member| members[member].fleet.as_ref()?.group(&group));
                let known = before.get(&key).copied();
                let mut difference = known.unwrap_or(Difference::new(lists, now));
                difference.observe(lists, now);
                (key, difference)
            };
            let peers: Vec<_> = peers.into_iter().map(observe).collect();
            // Only a majority is known to have the capacity for more.
            let leaves_majority = |excluded: usize| heard - excluded > members.len() / 2;
            let stale = peers.iter().filter(|peer| peer.1.is_stale()).count();
            for (key, difference) in &peers {
                let is_due = if total <= SMALL_GROUPS {
                    now >= difference.since + SMALL_DELAY
                } else if leaves_majority(peers.len()) {
                    now >= difference.since + LARGE_DELAY
                } else {
                    // In a group that changes constantly, even sound monitors never agree.
                    difference.is_stale() && leaves_majority(stale)
                };
                if is_due {
                    self.covered_until.insert(key.clone(), now + OVERLAP);
                }
            }
            self.current.extend(peers);
        }
        self.covered_until.retain(|_, until| now < *until);
        let mut groups: BTreeMap<_, MemberSet> = BTreeMap::new();
        for (group, peer) in self.covered_until.keys() {
            let peers = groups.entry(fleet.shard_key(group.clone())).or_default();
            *peers = peers.iter().chain([*peer]).collect();
        }
        groups
    }
}

#[test]
fn large_group_moves_late_and_only_to_a_majority() {
    let covered = |targets, own, seconds| {
        let members = [1, 1, 2].map(|sum| MemberStatus {
            stream: super::members::VoteStream::Heard,
            fleet: Some(
                super::fleet_digest::FleetDigest::new([("web", GroupDigest { targets, sum })])
                    .into(),
            ),
            ..MemberStatus::default()
        });
        let mut differences = ListDifferences::default();
        assert!(differences.update(&members, own, Moment(0)).is_empty());
        let groups = differences.update(&members, own, Moment(0) + Duration::from_secs(seconds));
        groups.into_values().flat_map(MemberSet::iter).collect::<Vec<_>>()
    };
    assert_eq!(covered(100, 0, 3), [2]);
    assert_eq!(covered(100, 2, 3), [0, 1]);
    assert_eq!(covered(50_000, 0, 120), [2]);
    assert!(covered(50_000, 0, 119).is_empty() && covered(50_000, 2, 120).is_empty());
}

#[test]
fn groups_that_do_not_fit_into_the_digest_move_together() {
    use heartprobe_fleet::shares::{Assignment, TargetShare};

    let names: Vec<_> = (0..4_000).map(|group| format!("rack-{group:04}")).collect();
    let members = |names: &[String]| {
        [1, 2].map(|last_sum| {
            let groups = names.iter().map(|name| {
                let sum = if name == "rack-3999" { last_sum } else { 0 };
                (&**name, GroupDigest { targets: 1, sum })
            });
            MemberStatus {
                stream: super::members::VoteStream::Heard,
                fleet: Some(super::fleet_digest::FleetDigest::new(groups).into()),
                ..MemberStatus::default()
            }
        })
    };
    let mut differences = ListDifferences::default();
    // A new group changes which ones fit, and must not restart the delay.
    differences.update(&members(&names[1..]), 0, Moment(0));
    let mut share = TargetShare::new(0, Vec::new());
    for group in differences.update(&members(&names), 0, Moment(0) + SMALL_DELAY) {
        let observers = 1;
        let members = [0].into();
        share.by_group.insert(group.0, Assignment { observers, members });
    }
    let moves = ["rack-0000", "rack-3999"].map(|group| share.of_group(group).is_some());
    assert_eq!(moves, [false, true]);
}

#[test]
fn large_group_that_changes_constantly_leaves_only_a_stale_monitor() {
    // Each monitor gets another list at each refresh. Returns when which peers are first covered.
    let takeover = |own, refresh_intervals: [u64; 3]| {
        let mut differences = ListDifferences::default();
        (0..1_200).find_map(|second| {
            let members = [0, 1, 2].map(|member: usize| {
                // Two sources answer a few seconds apart.
                let time = second + 100 * member as u64;
                let refreshes = [time, time + 3].map(|time| time / refresh_intervals[member]);
                let targets = 50_000;
                let sum = 3 * (refreshes[0] + refreshes[1]) + member as u64;
                let fleet = [("web", GroupDigest { targets, sum })];
                MemberStatus {
                    stream: super::members::VoteStream::Heard,
                    fleet: Some(super::fleet_digest::FleetDigest::new(fleet).into()),
                    ..MemberStatus::default()
                }
            });
            let now = Moment(0) + Duration::from_secs(second);
            let peers = differences.update(&members, own, now).remove("web")?;
            Some((second, peers.iter().collect::<Vec<_>>()))
        })
    };
    let never = u64::MAX;
    assert_eq!(takeover(0, [30, 30, never]), Some((147, vec![2])));
    assert_eq!(takeover(1, [30, 30, never]), Some((137, vec![2])));
    assert_eq!(takeover(2, [30, 30, never]), None);
    assert_eq!(takeover(0, [300, 300, never]), Some((597, vec![2])));
    assert_eq!(takeover(0, [300; 3]), None);
    assert_eq!(takeover(0, [30, never, never]), None);
}
