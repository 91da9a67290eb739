//! The downtime that the removal of dead hosts would hide.
//!
//! An autoscaler removes dead hosts all the time, so their removal normally ends their outage. That
//! does not hold while no host of their group is up.

use std::{collections::HashMap, ops::Range};

use heartprobe_live::snapshot::Snapshot;
use heartprobe_time::time_set::TimeSet;

use super::FleetHistory;

/// For how long a removed host stays down while its group is empty, ms.
pub(super) const LINGER: u64 = 30 * 60_000;

/// The events of one change of the fleet lie within this time, ms.
const SAME_CHANGE: u64 = 100;

/// The cause of such downtime. It is the first cause of every history.
pub(super) const CAUSE: &str = "removed while its whole group was down";

/// The removal of a host that was down or silent.
#[derive(Debug)]
pub(super) struct Departure {
    pub number: u32,
    /// When discovery added the host, if it still had time to boot; otherwise the same as `at`.
    pub since: u64,
    /// The time of its last verdict.
    pub changed: u64,
    pub at: u64,
}

/// The periods of all hosts of a group.
#[derive(Default)]
struct GroupPeriods {
    listed: Vec<Range<u64>>,
    up: Vec<Range<u64>>,
}

impl GroupPeriods {
    /// Returns the hidden downtime of the group's `departures`, which are in the order of time.
    fn downtime(self, departures: &[Departure]) -> impl Iterator<Item = (&Departure, Range<u64>)> {
        let joins: TimeSet = self.listed.iter().map(|time| time.start..time.start + 1).collect();
        let [listed, up] = [self.listed, self.up].map(TimeSet::from_iter);
        departures.iter().filter_map(move |departure| {
            let Departure { since, at, .. } = *departure;
            let none_up =
                |from: u64, to: u64| up.length_within(&(from.saturating_sub(SAME_CHANGE)..to)) == 0;
            let empty = listed.gaps_within(at..at + LINGER).next().filter(|empty| {
                let earlier = departures.partition_point(|other| other.at <= empty.start);
                let last = departures[..earlier].last().map_or(at, |last| last.at);
                // If the last hosts left healthy, the group was shut down on purpose.
                none_up(last, empty.start) && joins.length_within(&(at..empty.start)) == 0
            });
            let end = empty.map(|empty| empty.end).or_else(|| none_up(at, at).then_some(at))?;
            (since < end).then_some((departure, since..end))
        })
    }
}

impl FleetHistory {
    /// Returns from when on the roster is needed for a window that begins at `start`.
    pub(super) fn roster_since(&self, start: u64) -> u64 {
        let times = self.departures.values().flatten().map(|one| one.at);
        let recent = times.filter(|at| at + LINGER > start);
        recent.fold(start, |since, at| since.min(at.saturating_sub(SAME_CHANGE)))
    }

    /// Returns when removed hosts count as down, although they were booting or no longer listed.
    pub(super) fn hidden_downtime(&self, snapshot: &Snapshot<'_>) -> HashMap<u32, TimeSet> {
        let fleet = self.numbers.fleet();
        // A group that was deleted or renamed is not down.
        let mut groups: HashMap<_, _> = fleet
            .groups
            .iter()
            .filter(|group| !group.gone && self.departures.contains_key(&*group.name))
            .map(|group| (&*group.name, GroupPeriods::default()))
            .collect();
        if groups.is_empty() {
            return HashMap::new();
        }
        // A timeline counts `critical` as up unless a death follows.
        let mut departures: Vec<_> = self.departures.values().flatten().collect();
        departures.sort_unstable_by_key(|one| one.number);
        let silent = |number| {
            let rest = &departures[departures.partition_point(|one| one.number < number)..];
            rest.iter().take_while(move |one| one.number == number).map(|one| one.changed..one.at)
        };
        for (state, targets) in self.alike_targets(snapshot) {
            let mut not_up = None;
            for (time, labels) in self.spans.periods(targets[0], fleet, &self.members) {
                if let Some(group) = groups.get_mut(labels.group()) {
                    let not_up = not_up.get_or_insert_with(|| {
                        let known = self.timeline_of(targets[0], state).0.not_up();
                        let silent = silent(targets[0]);
                        known.within(0..u64::MAX).chain(silent).collect::<TimeSet>()
                    });
                    group.up.extend(not_up.gaps_within(time.clone()));
                    group.listed.push(time);
                }
            }
        }
        let mut hidden = HashMap::<_, Vec<_>>::new();
        for (name, group) in groups {
            for (&Departure { number, at, .. }, time) in group.downtime(&self.departures[name]) {
                let before = at.saturating_sub(SAME_CHANGE);
                hidden.entry(number).or_default().push((before, time));
            }
        }
        let unplanned = hidden.into_iter().filter_map(|(number, mut times)| {
            let maintenance: TimeSet = self.spans.maintenance(number).collect();
            times.retain(|&(before, _)| maintenance.length_within(&(before..before + 1)) == 0);
            (!times.is_empty()).then(|| (number, times.into_iter().map(|(_, time)| time).collect()))
        });
        unplanned.collect()
    }

    /// Returns until when a host counts whose listing ended at `end`.
    pub(super) fn counts_until(&self, number: u32, end: u64) -> u64 {
        let hidden = self.hidden.get(&number);
        let next = hidden.and_then(|hidden| hidden.within(end..u64::MAX).next());
        next.filter(|next| next.start == end).map_or(end, |next| next.end)
    }
}

#[cfg(test)]
mod tests;
