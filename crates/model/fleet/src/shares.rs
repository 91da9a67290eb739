//! Which monitors of a cluster observe a target, by rendezvous hashing (Thaler and Ravishankar, 1998).
//!
//! Each monitor has a score for each target, and the monitors with the highest scores observe it. All monitors compute the same
//! scores, and when one joins or leaves, only its own shard moves. A monitor with weight n draws n scores, of which the highest
//! counts.

use std::{
    collections::BTreeMap,
    ops::Bound::{Included, Unbounded},
    sync::Arc,
};

use crate::mix;

/// How many bits of a member's number encode its weight.
const WEIGHT_BITS: u32 = 4;

/// The largest weight of a monitor.
pub const MOST_WEIGHT: u8 = 1 << WEIGHT_BITS;

/// Returns the number that stands for a monitor in an assignment. A monitor with weight 2 observes twice as many targets as one with
/// weight 1.
pub fn member(identity: u64, weight: u8) -> u64 {
    identity >> WEIGHT_BITS << WEIGHT_BITS | u64::from(weight - 1)
}

/// Monitors that share the targets of a fleet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Assignment {
    /// How many of them observe each target.
    pub observers: u8,
    /// The monitors, see [`member`].
    pub members: Arc<[u64]>,
}

impl Assignment {
    /// Returns the weights of the monitors.
    pub fn weights(&self) -> Vec<usize> {
        let members = self.members.iter();
        let weights = members.map(|member| 1 + (member % u64::from(MOST_WEIGHT)) as usize);
        weights.collect()
    }

    /// Returns whether a monitor observes the target with this key. The weight in `member` is ignored in favour of the assignment's.
    pub fn has(&self, member: u64, target: u64) -> bool {
        let is_own = |other: &&u64| (*other ^ member) >> WEIGHT_BITS == 0;
        let Some(&own) = self.members.iter().find(is_own) else {
            return false;
        };
        let own = score(own, target);
        let higher = self.members.iter().filter(|&&other| score(other, target) > own);
        higher.take(self.observers.into()).count() < self.observers.into()
    }
}

/// Returns the key in [`TargetShare::by_group`] that stands for all groups whose names sort after
/// this one.
pub fn groups_after(group: &str) -> Arc<str> {
    format!("{group}\0").into()
}

/// The targets that one monitor observes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetShare {
    /// The monitor, see [`member`].
    pub member: u64,
    /// The shard is the union of the monitor's targets under these assignments, the last of which is its own view. There are several
    /// while targets move, or while monitors disagree on the membership.
    pub by: Vec<Assignment>,
    /// For each group that some monitors list differently, a further assignment among the others.
    /// Peers do not know these. See also [`groups_after`].
    pub by_group: BTreeMap<Arc<str>, Assignment>,
}

impl TargetShare {
    /// Returns the shard of a monitor whose peers have the same lists.
    pub const fn new(member: u64, by: Vec<Assignment>) -> Self {
        Self { member, by, by_group: BTreeMap::new() }
    }

    /// Returns the further assignment of a group.
    pub fn of_group(&self, group: &str) -> Option<&Assignment> {
        let mut earlier = self.by_group.range::<str, _>((Unbounded, Included(group)));
        let (key, assignment) = earlier.next_back()?;
        (**key == *group || key.ends_with('\0')).then_some(assignment)
    }

    /// Returns whether the target with this key is in it.
    pub fn has(&self, target: u64) -> bool {
        let mut by = self.by.iter();
        by.any(|assignment| assignment.has(self.member, target))
    }
}

/// Returns a monitor's highest score for a target. Only the upper half of the target's key counts, which the keys of its services
/// share.
fn score(member: u64, target: u64) -> u64 {
    let more = member % u64::from(MOST_WEIGHT);
    let scores = (0..=more).map(|number| mix((member - more) ^ number << 32 ^ target >> 32));
    scores.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use probe_common::siphash::identity;
    use proptest::prelude::*;

    use super::*;

    fn assignment(observers: u8, members: &[usize]) -> Assignment {
        let members = members.iter().map(|&number| member(identity(&format!("mon-{number}")), 1));
        Assignment { observers, members: members.collect() }
    }

    fn targets(count: u32) -> impl Iterator<Item = u64> {
        (0..count).map(|target| identity(&format!("web\0host-{target}")))
    }

    #[test]
    fn shares_have_equal_size() {
        for (members, observers) in [(3, 1), (3, 2), (5, 3), (50, 3)] {
            let all: Vec<usize> = (0..members).collect();
            let assignment = assignment(observers, &all);
            let mut sizes = vec![0; members];
            for target in targets(100_000) {
                for (size, &member) in sizes.iter_mut().zip(&*assignment.members) {
                    *size += usize::from(assignment.has(member, target));
                }
            }
            let usual = 100_000 * usize::from(observers) / members;
            assert_eq!(sizes.iter().sum::<usize>(), 100_000 * usize::from(observers));
            for size in sizes {
                assert!(size.abs_diff(usual) < usual / 10, "{size} of {usual}");
            }
        }
    }

    #[test]
    fn larger_weight_gives_a_larger_share() {
        let weights = [1, 3, 4];
        let members = weights.map(|weight| member(identity(&format!("mon-{weight}")), weight));
        let by = Assignment { observers: 1, members: members.into() };
        for (&monitor, weight) in members.iter().zip(weights) {
            let share = targets(80_000).filter(|&target| by.has(monitor, target));
            let usual = 10_000 * usize::from(weight);
            assert!(share.count().abs_diff(usual) < 500, "{weight}");
        }
        // Others may still have another weight for it in their configuration.
        let target = targets(1).next().unwrap();
        let other = members.map(|monitor| member(monitor, 7));
        let observes = |members: [u64; 3]| members.map(|monitor| by.has(monitor, target));
        assert_eq!(observes(other), observes(members));
    }

    proptest! {
        #[test]
        fn only_the_share_of_a_lost_monitor_moves(target: u64, observers in 1..=3_u8, gone in 0..5_usize) {
            let all = assignment(observers, &[0, 1, 2, 3, 4]);
            let others: Vec<usize> = (0..5).filter(|&member| member != gone).collect();
            let left = assignment(observers, &others);
            let observes = |by: &Assignment, member| by.has(member, target);
            let new = left.members.iter().filter(|&&member| observes(&left, member) && !observes(&all, member));
            let kept = left.members.iter().all(|&member| observes(&left, member) || !observes(&all, member));
            prop_assert!(kept);
            prop_assert_eq!(new.count(), usize::from(observes(&all, all.members[gone])));
        }

        /// Each target has at least as many observers, whatever each of them knows of the others.
        #[test]
        fn targets_are_observed_while_views_differ(target: u64, views: [[bool; 5]; 5], observers in 1..=3_u8) {
            let names = assignment(observers, &[0, 1, 2, 3, 4]).members;
            let observing = views.iter().enumerate().filter(|&(monitor, view)| {
                let members: Vec<usize> = (0..5).filter(|&member| member == monitor || view[member]).collect();
                assignment(observers, &members).has(names[monitor], target)
            });
            prop_assert!(observing.count() >= observers.into());
        }
    }
}
