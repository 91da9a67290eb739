//! When a parent had cut off its hosts, for reports and replays. This approximates
//! [`heartprobe_live::parent_windows`]. The history records no parents, so today's apply.

use std::{collections::HashMap, ops::Range};

use heartprobe_fleet::Fleet;
use heartprobe_live::parent_windows::GRACE;
use heartprobe_time::time_set::TimeSet;
use probe_common::index::TargetIndex;

use crate::{cohorts::SpanIndex, names::TargetNumbers};

/// Returns for each dead parent in `of_causes` when one of its windows covered its hosts.
/// `past_of` returns when a host was added, and when it was down.
pub(crate) fn planned<'a>(
    names: impl Iterator<Item = Option<&'a str>> + Clone,
    numbers: &TargetNumbers,
    spans: &SpanIndex,
    now: u64,
    past_of: impl Fn(TargetIndex) -> (u64, TimeSet),
) -> Vec<TimeSet> {
    let mut cuts: HashMap<_, _> = names.clone().map(|name| (name, Vec::new())).collect();
    let parents = numbers.known().filter(|&(name, number)| {
        cuts.contains_key(&Some(name)) && spans.maintenance(number).next().is_some()
    });
    let parents: Vec<_> = parents.map(|(name, number)| (name, TargetIndex(number))).collect();
    let behind = hosts_behind(numbers.fleet(), parents.iter().map(|&(_, parent)| parent));
    for (name, parent) in parents {
        let hosts: Vec<_> = behind[&parent].iter().map(|&host| past_of(host)).collect();
        for window in spans.maintenance(parent.0) {
            let listed = hosts.iter().filter(|(since, _)| *since <= window.start);
            let outages = listed.map(|(_, outages)| outages);
            let covered = mostly_down(outages, window.start..window.end.min(now));
            cuts.entry(Some(name)).or_default().extend(covered);
        }
    }
    names.map(|name| cuts[&name].iter().cloned().collect()).collect()
}

/// Returns for each of these parents the hosts whose only path leads through it. One of a
/// redundant pair may have none, and then gets the hosts that it shares.
pub fn hosts_behind(
    fleet: &Fleet,
    parents: impl Iterator<Item = TargetIndex>,
) -> HashMap<TargetIndex, Vec<TargetIndex>> {
    let mut behind: HashMap<_, _> = parents.map(|parent| (parent, Vec::new())).collect();
    if behind.is_empty() {
        return behind;
    }
    let mut shared = behind.clone();
    for (host, mut target) in fleet.iter().filter(|&(host, _)| fleet.judges(host)) {
        while let &[Some(parent)] = fleet.parents(target.class)
            && let Some(above) = fleet.target(parent)
        {
            behind.entry(parent).and_modify(|hosts| hosts.push(host));
            target = above;
        }
        for &parent in fleet.parents(target.class).iter().flatten() {
            shared.entry(parent).and_modify(|hosts| hosts.push(host));
        }
    }
    shared.retain(|parent, _| behind[parent].is_empty());
    behind.extend(shared);
    behind
}

/// Returns the parts of `time` in which most hosts had an outage, with a minute on both sides for
/// the first and the last verdicts. Without hosts, that is all of `time`. Times are in ms.
pub fn mostly_down<'a>(
    outages: impl Iterator<Item = &'a TimeSet>,
    time: Range<u64>,
) -> Vec<Range<u64>> {
    let mut hosts = 0;
    let mut changes = Vec::new();
    let margin = GRACE.as_millis() as u64;
    // A host that was down long before, and stayed so, says nothing about its parent.
    let all_along = time.start.saturating_sub(margin)..time.end;
    for of_host in outages.filter(|of_host| of_host.gaps_within(all_along.clone()).next().is_some())
    {
        hosts += 1;
        let in_period = of_host.within(time.clone());
        changes.extend(in_period.flat_map(|outage| [(outage.start, 1), (outage.end, -1)]));
    }
    if hosts == 0 {
        return vec![time];
    }
    changes.sort_unstable();
    let mut down = 0;
    let periods = changes.windows(2).filter_map(|pair| {
        down += pair[0].1;
        (2 * down > hosts)
            .then(|| pair[0].0.saturating_sub(margin)..pair[1].0.saturating_add(margin))
    });
    periods.collect::<TimeSet>().within(time).collect()
}
