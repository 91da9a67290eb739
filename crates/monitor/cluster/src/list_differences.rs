//! Finds the groups that monitors list differently. With shards, a host would go unwatched if its
//! observers lacked it, so the monitors that agree on a group divide it among themselves. Pure.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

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

/// The differences over time, by group and monitor.
#[derive(Debug, Default)]
pub struct ListDifferences {
    since: BTreeMap<(Arc<str>, usize), Moment>,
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
        let (before, heard) = (
            std::mem::take(&mut self.since),
            members.iter().filter(|member| member.is_heard()).count(),
        );
        let fleet = members[own].fleet.clone().unwrap_or_default();
        let size = |group: &str| fleet.targets(group);
        let mut groups: Vec<_> = by_group(members, own)
            .into_iter()
            .filter(|(group, _)| size(group) > 0)
            .collect();
        groups.sort_by_key(|(group, _)| size(group));
        let mut total = 0;
        for (group, peers) in groups {
            total += size(&group);
            // Only a majority is known to have the capacity for more.
            let is_majority = heard - peers.len() > members.len() / 2;
            let delay = if total <= SMALL_GROUPS {
                Some(SMALL_DELAY)
            } else {
                is_majority.then_some(LARGE_DELAY)
            };
            for key in peers.into_iter().map(|peer| (group.clone(), peer)) {
                let since = before.get(&key).copied().unwrap_or(now);
                if delay.is_some_and(|delay| now >= since + delay) {
                    self.covered_until.insert(key.clone(), now + OVERLAP);
                }
                self.since.insert(key, since);
            }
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
    use heartprobe_fleet::GroupDigest;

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
        groups
            .into_values()
            .flat_map(MemberSet::iter)
            .collect::<Vec<_>>()
    };
    assert_eq!(covered(100, 0, 3), [2]);
    assert_eq!(covered(100, 2, 3), [0, 1]);
    assert_eq!(covered(50_000, 0, 120), [2]);
    assert!(covered(50_000, 0, 119).is_empty() && covered(50_000, 2, 120).is_empty());
}

#[test]
fn groups_that_do_not_fit_into_the_digest_move_together() {
    use heartprobe_fleet::{
        GroupDigest,
        shares::{Assignment, TargetShare},
    };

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
        let (observers, members) = (1, [0].into());
        (share.by_group).insert(group.0, Assignment { observers, members });
    }
    let moves = ["rack-0000", "rack-3999"].map(|group| share.of_group(group).is_some());
    assert_eq!(moves, [false, true]);
}
