//! Headlines that count the hosts which a group lacks, instead of naming failed ones.

use std::{cell::LazyCell, collections::BTreeMap};

use foldhash::HashMap;
use heartprobe_fleet::Group;
use probe_common::index::TargetIndex;

use crate::{
    Headline, IncidentKind, IncidentScope, Rule,
    tracker::{
        due::{
            facts::Facts,
            groups::{self, Recipient, Shortage},
            shortages,
        },
        thresholds::NONE_UP,
        values::{Clock, Downtime, group_of},
    },
};

/// Returns a headline for each owner of each group.
pub fn headlines(facts: &Facts<'_>, due: &[&Shortage]) -> Vec<Headline> {
    let mut listed: HashMap<_, _> = due
        .iter()
        .map(|own| (&*own.group.name, Vec::new()))
        .collect();
    for (host, _) in facts.fleet.iter().take_while(|_| !due.is_empty()) {
        listed
            .entry(group_of(facts.fleet, host))
            .and_modify(|hosts| hosts.push(host));
    }

    let failures = LazyCell::new(|| facts.inventory.records.last_failures(facts.now));
    due.iter()
        .flat_map(|own| drafts_of(facts, own, &listed[&*own.group.name], &failures))
        .collect()
}

/// Returns whether the hosts of a group all left healthy. Discovery may drop the hosts of one
/// outage in steps, so the `failures` of the minutes before the shortage count too.
fn has_left_healthy(
    facts: &Facts<'_>,
    shortage: &Shortage,
    listed: &[TargetIndex],
    failures: &HashMap<u64, Clock>,
) -> bool {
    let name = &*shortage.group.name;
    let began = facts.groups.times.get(name).and_then(Downtime::since);
    // New hosts may have been listed just before the page.
    listed
        .iter()
        .all(|&host| facts.known.history(host).is_new())
        && !shortages::should_have_hosts_up(facts, shortage)
        && failures
            .get(&Group::key(name))
            .is_none_or(|&left| Some(left + NONE_UP) < began)
}

fn drafts_of(
    facts: &Facts<'_>,
    shortage: &Shortage,
    listed: &[TargetIndex],
    failures: &HashMap<u64, Clock>,
) -> Vec<Headline> {
    let (group, time) = (&shortage.group, facts.step.time);
    let memory = facts
        .groups
        .memories
        .get(&*group.name)
        .cloned()
        .unwrap_or_default();
    let mut recipients = memory.recipients;
    for &host in listed {
        groups::add_recipient(facts.known, &mut recipients, host);
    }
    if recipients.is_empty() {
        let severity = facts.step.settings.severity_of_group(group);
        recipients.push(Recipient {
            owner: None,
            severity,
            labels: BTreeMap::new(),
        });
    }
    let since = if memory.since == 0 {
        time
    } else {
        memory.since.min(time)
    };
    let has_left_healthy = has_left_healthy(facts, shortage, listed, failures);
    let draft = |own: Recipient| Headline {
        cause: shortage.describe(facts.census, has_left_healthy),
        labels: own
            .labels
            .into_iter()
            .chain(groups::labels_of(group))
            .collect(),
        rule: group.min_up.map_or(Rule::NoneUp, |_| Rule::MinUp),
        ..Headline::draft(
            IncidentKind::Down,
            IncidentScope::label("group", &group.name),
            own.severity,
            since,
            time,
        )
    };
    recipients.into_iter().map(draft).collect()
}
