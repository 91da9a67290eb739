//! Rule 5: groups in which too few hosts work.

use std::{cell::LazyCell, collections::BTreeMap, time::Duration};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::Group;

use super::{
    emergencies::{self, DueDomain},
    facts::Facts,
    groups::Shortage,
    standing::Standing,
};
use crate::{
    Pattern, Rule,
    tracker::{
        thresholds::MAX_VERDICT_WAIT,
        values::{OpenIncident, Subject, group_of},
    },
};

/// A group that has had no working host for five minutes pages for those that it lists.
pub fn none_up(facts: &Facts<'_>) -> Vec<DueDomain> {
    use Standing::{Gathering, Pending, Stale, Unannounced, Unanswered};
    let fixed = unreported(facts, |own| own.group.min_up.is_none());
    with_hosts(
        facts,
        Rule::NoneUp,
        &fixed,
        &[Gathering, Unannounced, Unanswered, Stale, Pending],
    )
}

/// The last working host of several pages at once.
pub fn last_hosts(facts: &Facts<'_>) -> Vec<DueDomain> {
    let with_removed = LazyCell::new(|| {
        let announced = facts
            .inventory
            .records
            .0
            .values()
            .filter(|own| own.is_announced);
        announced.map(|own| own.group).collect::<HashSet<_>>()
    });
    let is_last = |own: &&Shortage| {
        let counts = &facts.census[own.domain];
        !own.is_unsure
            && counts.count(&[Standing::Gathering]) == 0
            && counts.count(&[Standing::Unannounced]) == 1
            && (counts.listed() > 1 || with_removed.contains(&Group::key(&own.group.name)))
    };
    let groups: Vec<_> = facts.groups.short.values().filter(is_last).collect();
    with_hosts(facts, Rule::LastHost, &groups, &[Standing::Unannounced])
}

/// Returns the elastic groups that are due, and the others that have no host to page for.
pub fn whole_groups<'a>(facts: &Facts<'a>) -> Vec<&'a Shortage> {
    unreported(facts, |own| {
        own.group.min_up.is_some() || !own.has_maintenance
    })
}

/// Gives each group its failing hosts that have one of these standings.
fn with_hosts(
    facts: &Facts<'_>,
    rule: Rule,
    groups: &[&Shortage],
    standings: &[Standing],
) -> Vec<DueDomain> {
    if groups.is_empty() {
        return Vec::new();
    }
    let mut hosts: HashMap<_, _> = groups.iter().map(|own| (own.domain, Vec::new())).collect();
    for host in emergencies::failing(facts, standings) {
        for &domain in facts.census.domains_of(host) {
            hosts.entry(domain).and_modify(|own| own.push(host));
        }
    }
    let due = |own: &&Shortage| DueDomain {
        rule,
        domain: own.domain,
        hosts: hosts.remove(&own.domain).unwrap_or_default(),
    };
    groups.iter().map(due).collect()
}

/// Returns the `wanted` groups that are due, and have no page that reports their shortage.
fn unreported<'a>(facts: &Facts<'a>, wanted: impl Fn(&Shortage) -> bool) -> Vec<&'a Shortage> {
    let due = facts
        .groups
        .short
        .values()
        .filter(|own| wanted(own) && own.due.is_some_and(|due| due <= facts.now));
    let mut due: BTreeMap<_, _> = due.map(|own| (&*own.group.name, own)).collect();
    for open in facts.open {
        let headline = open.headline();
        if !due.is_empty() && headline.kind.is_outage() && headline.pattern == Pattern::Outage {
            let named = open
                .incident
                .groups
                .iter()
                .filter_map(|name| due.get(&**name).copied());
            for group in reported_by(facts, open, named) {
                due.remove(group);
            }
        }
    }
    due.into_values().collect()
}

/// Returns the groups whose shortage a page reports, among those that it has `named`.
fn reported_by<'a>(
    facts: &Facts<'_>,
    open: &OpenIncident,
    named: impl Iterator<Item = &'a Shortage>,
) -> Vec<&'a str> {
    let headline = open.headline();
    // That page starts no command, so it must not stand in for one that does.
    let named =
        named.filter(|own| !headline.is_scaled_to_zero() || !should_have_hosts_up(facts, own));
    let named = named.map(|own| &*own.group.name);
    if headline.short_group().is_some() {
        return named.collect();
    }
    // An alert from the time before the last host went down does not report this.
    let grown = Duration::from_millis(open.incident.last_growth()) + MAX_VERDICT_WAIT;
    let is_growing = LazyCell::new(|| open.count() > open.incident.affected);
    let is_recent = |group: &&str| {
        headline.rule == Rule::NoneUp
            || grown >= Duration::from_millis(facts.groups.since(group))
            || *is_growing
    };
    let mut unseen: HashSet<_> = named.filter(is_recent).collect();
    let by_key: HashMap<_, _> = unseen
        .iter()
        .map(|&name| (Group::key(name), name))
        .collect();
    let affected = open.members.iter().filter(|(_, member)| member.is_affected);
    let groups = affected.filter_map(|(subject, _)| match subject {
        Subject::Host(host) => Some(group_of(facts.fleet, *host)),
        Subject::Key(key) => by_key
            .get(&facts.inventory.records.0.get(key)?.group)
            .copied(),
    });
    groups
        .filter_map(|group| unseen.take(group))
        .take(by_key.len())
        .collect()
}

/// Returns whether a group has `min_up`, or lists a failed host that is no longer booting.
pub fn should_have_hosts_up(facts: &Facts<'_>, shortage: &Shortage) -> bool {
    use Standing::{Announced, Stale, Unannounced, Unanswered};
    let counts = &facts.census[shortage.domain];
    shortage.group.min_up.is_some()
        || counts.count(&[Unannounced, Unanswered, Stale, Announced]) > 0
}
