//! Counters by group: changes of state, and missed pings.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use arc_swap::ArcSwap;
use heartprobe_fleet::Group;
use heartprobe_verdicts::verdict::State;
use serde::{Deserialize, Serialize};

/// The counters of all groups.
#[derive(Debug, Default)]
pub struct CountersByGroup(ArcSwap<Vec<GroupCounters>>);

/// The counters of one group.
#[derive(Clone, Debug)]
pub struct GroupCounters {
    /// The value of the `group` label.
    pub name: Arc<str>,
    /// Whether a reload removed the group, so that it is hidden.
    pub gone: bool,
    counts: Arc<GroupCounts>,
}

#[derive(Debug, Default)]
struct GroupCounts {
    states: [AtomicU64; State::ALL.len()],
    missed: AtomicU64,
}

/// What is counted of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupTotals {
    /// How often targets changed to each state: `[state as usize]`.
    pub changes: [u64; State::ALL.len()],
    /// Pings missed by targets that were not dead.
    pub missed: u64,
}

impl CountersByGroup {
    /// Continues the counts of an earlier run, by the names of groups. To be called before there are any groups.
    pub fn set_totals(&self, totals: impl Iterator<Item = (Arc<str>, GroupTotals)>) {
        let groups = totals.map(|(name, totals)| GroupCounters {
            name,
            gone: true,
            counts: Arc::new(GroupCounts {
                states: totals.changes.map(AtomicU64::new),
                missed: AtomicU64::new(totals.missed),
            }),
        });
        self.0.store(Arc::new(groups.collect()));
    }

    /// Sets the groups, by their numbers. Groups that stay keep their counts.
    pub fn set_groups(&self, groups: &[Group]) {
        let old = self.0.load();
        let kept: HashMap<&str, _> = old.iter().map(|g| (&*g.name, &g.counts)).collect();
        let new = groups.iter().map(|group| GroupCounters {
            name: group.name.clone(),
            gone: group.gone,
            counts: kept.get(&*group.name).map_or_else(Arc::default, |&counts| counts.clone()),
        });
        self.0.store(Arc::new(new.collect()));
    }

    /// Counts a target of a group that changed to `state`.
    pub fn count(&self, group: u32, state: State) {
        if let Some(group) = self.0.load().get(group as usize) {
            group.counts.states[state as usize].fetch_add(1, Relaxed);
        }
    }

    /// Counts a missed ping of a group.
    pub fn count_missed(&self, group: u32) {
        if let Some(group) = self.0.load().get(group as usize) {
            group.counts.missed.fetch_add(1, Relaxed);
        }
    }

    /// Returns the groups with their counts.
    pub fn groups(&self) -> Arc<Vec<GroupCounters>> {
        self.0.load_full()
    }
}

impl GroupCounters {
    /// Returns all that is counted.
    pub fn totals(&self) -> GroupTotals {
        GroupTotals { changes: State::ALL.map(|state| self.count(state)), missed: self.missed() }
    }

    /// Returns how often targets changed to `state`.
    pub fn count(&self, state: State) -> u64 {
        self.counts.states[state as usize].load(Relaxed)
    }

    /// Returns how many pings were missed by targets that were not dead.
    pub fn missed(&self) -> u64 {
        self.counts.missed.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(counters: &CountersByGroup) -> Vec<(String, u64)> {
        let groups = counters.groups();
        groups.iter().map(|group| (group.name.to_string(), group.count(State::Dead))).collect()
    }

    #[test]
    fn reload_keeps_the_counters_of_remaining_groups() {
        let counters = CountersByGroup::default();
        counters.set_groups(&[Group::named("web"), Group::named("db")]);
        counters.count(0, State::Dead);
        counters.count(1, State::Dead);
        counters.count(1, State::Dead);
        counters.count(1, State::Up);
        counters.count_missed(1);
        counters.set_groups(&[Group::named("db"), Group::named("mail")]);
        assert_eq!(counters.groups()[0].missed(), 1);
        counters.count(0, State::Dead);
        assert_eq!(counts(&counters), [("db".into(), 3), ("mail".into(), 0)]);
    }

    #[test]
    fn groups_continue_the_counts_of_an_earlier_run() {
        let before = CountersByGroup::default();
        before.set_groups(&[Group::named("web"), Group::named("db")]);
        before.count(1, State::Dead);
        before.count_missed(1);
        let totals = before.groups()[1].totals();
        let after = CountersByGroup::default();
        after.set_totals([("db".into(), totals), ("mail".into(), totals)].into_iter());
        after.set_groups(&[Group::named("db"), Group::named("web")]);
        after.count(0, State::Dead);
        assert_eq!(counts(&after), [("db".into(), 2), ("web".into(), 0)]);
        assert_eq!(after.groups()[0].missed(), 1);
    }

    #[test]
    fn unknown_group_is_not_counted() {
        let counters = CountersByGroup::default();
        counters.count(7, State::Up);
        assert!(counters.groups().is_empty());
    }
}
