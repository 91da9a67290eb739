//! Groups that are due, and have no failed host to page for. Their pages have groups as members.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
};

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use super::{Placement, limit};
use crate::{
    Headline, IncidentFacts, IncidentKind, IncidentScope, Rule,
    tracker::{
        due::{
            facts::Facts,
            groups::{self, Shortage},
            shortages,
        },
        thresholds::NONE_UP,
        values::{
            Clock, Decision, Downtime, OpenIncident, Recipient, SEVERAL_GROUPS, ShortGroup, Topic,
        },
    },
};

/// Up to this many groups of one owner page separately, so that routes by `group` get their pages.
const MAX_SEPARATE: usize = 3;

/// Many groups share a page if they lack hosts in the same way. By rule 4, the due groups take
/// the others along, unless those would notify somebody else too early.
pub fn decide(facts: &Facts<'_>, short: &[&Shortage]) -> Vec<Decision> {
    let mut listed: HashMap<_, _> =
        short.iter().map(|shortage| (Some(shortage.domain), Vec::new())).collect();
    for (host, _) in facts.fleet.iter().take_while(|_| !short.is_empty()) {
        listed.entry(facts.census.group_of(host)).and_modify(|hosts| hosts.push(host));
    }
    let failures = LazyCell::new(|| facts.inventory.records.last_failures(facts.now));
    let mut pages = BTreeMap::<_, Vec<_>>::new();
    let mut notified = BTreeSet::new();
    for shortage in short {
        let hosts = &listed[&Some(shortage.domain)];
        let has_left_healthy = has_left_healthy(facts, shortage, hosts, &failures);
        let lack = shortages::lack(&[shortage], has_left_healthy);
        let recipients = recipients(facts, shortage, hosts);
        let audience = |to: &Recipient| (lack, to.severity, to.owner.clone());
        if shortage.is_due(facts.now)
            || recipients.iter().all(|to| notified.contains(&audience(to)))
        {
            for recipient in recipients {
                notified.insert(audience(&recipient));
                pages.entry((lack, recipient.severity)).or_default().push(ShortGroup {
                    key: shortage.key,
                    name: shortage.group.name.clone(),
                    recipient,
                    has_left_healthy,
                });
            }
        }
    }
    let scope = IncidentScope::label("group", SEVERAL_GROUPS);
    let decide = |groups| Decision {
        groups,
        ..Decision::new(Rule::MinUp, &Topic::DOWN, scope.clone(), Vec::new())
    };
    let pages = pages.into_values().flat_map(|groups| divide(facts, groups));
    pages.map(decide).collect()
}

/// Takes the groups of each owner who has only a few out of a shared page. Each of these pages
/// alone, once it is due.
fn divide(facts: &Facts<'_>, groups: Vec<ShortGroup>) -> Vec<Vec<ShortGroup>> {
    if !limit::has_room(facts.step, facts.open, facts.clock, false) {
        return vec![groups];
    }
    let mut by_owner = BTreeMap::<_, BTreeSet<_>>::new();
    for group in &groups {
        by_owner.entry(group.recipient.owner.clone()).or_default().insert(group.key);
    }
    let (shared, mut separate): (Vec<_>, Vec<_>) =
        groups.into_iter().partition(|group| by_owner[&group.recipient.owner].len() > MAX_SEPARATE);
    separate.retain(|group| facts.groups.short[&group.key].is_due(facts.now));
    let pages = separate.chunk_by(|one, other| one.key == other.key).map(<[_]>::to_vec);
    pages.chain((!shared.is_empty()).then_some(shared)).collect()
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
    listed.iter().all(|&host| facts.known.history(host).is_new())
        && !shortages::should_have_hosts_up(facts, shortage)
        && failures.get(&shortage.key).is_none_or(|&left| Some(left + NONE_UP) < began)
}

fn recipients(facts: &Facts<'_>, shortage: &Shortage, listed: &[TargetIndex]) -> Vec<Recipient> {
    let group = &shortage.group;
    let settings = facts.step.settings;
    let memory = facts.groups.memories.get(&*group.name);
    let mut all = memory.map_or_default(|memory| memory.recipients.clone());
    for &host in listed {
        groups::add_recipient(facts.known, &mut all, host);
    }
    if all.is_empty() {
        all.push(Recipient {
            owner: None,
            severity: settings.severity_of_group(group),
            labels: BTreeMap::new(),
        });
    }
    for recipient in &mut all {
        recipient.labels.extend(shortage.labels.clone());
        recipient.owner =
            settings.owner_label.as_ref().and_then(|name| recipient.labels.get(name).cloned());
    }
    all
}

/// Returns the incident for the groups of one owner. Beyond `max_open`, it takes over from the
/// previous page for several groups, which bounds their number.
pub fn place(facts: &Facts<'_>, mut decision: Decision, has_room: bool) -> (Placement, Decision) {
    let first = headline(facts, &decision.groups, has_room);
    let audience = facts.known.audience_of(&first);
    let earlier = facts.open.iter().filter(|open| {
        open.has_several_groups()
            && !open.incident.is_muted()
            && facts.known.audience_of(open.headline()).owner == audience.owner
    });
    let previous = earlier.clone().rfind(|open| {
        !has_room
            && open.headline().severity == first.severity
            && open.headline().facts.lack == first.facts.lack
    });
    if let Some(previous) = previous {
        for short in facts.groups.failing_in(previous) {
            let mut labels = previous.headline().labels.clone();
            labels.extend(short.labels.clone());
            decision.groups.push(ShortGroup {
                key: short.key,
                name: short.group.name.clone(),
                recipient: Recipient {
                    owner: audience.owner.clone(),
                    severity: first.severity,
                    labels,
                },
                has_left_healthy: first.is_scaled_to_zero(),
            });
        }
    }
    let has_any =
        |open: &&OpenIncident| decision.groups.iter().any(|group| open.row(group.key).is_some());
    let mut draft = headline(facts, &decision.groups, has_room);
    draft.absorbs = earlier.filter(has_any).map(|open| open.headline().id.clone()).collect();
    (Placement::Open(draft.into()), decision)
}

fn headline(facts: &Facts<'_>, groups: &[ShortGroup], has_room: bool) -> Headline {
    let first = &groups[0];
    let time = facts.step.time;
    let mut short: Vec<_> = groups.iter().map(|group| &facts.groups.short[&group.key]).collect();
    short.sort_by_key(|shortage| shortage.domain);
    short.dedup_by_key(|shortage| shortage.domain);
    let is_lone = has_room && short.len() == 1;
    let scope = IncidentScope::label("group", if is_lone { &first.name } else { SEVERAL_GROUPS });
    let mut labels = first.recipient.labels.clone();
    let severity = first.recipient.severity;
    for ShortGroup { recipient, .. } in groups {
        labels.retain(|name, value| recipient.labels.get(name) == Some(value));
    }
    let since =
        groups.iter().map(|group| facts.groups.since(&group.name)).filter(|&since| since > 0);
    let is_elastic = short.iter().all(|shortage| shortage.group.min_up.is_some());
    Headline {
        cause: shortages::describe(facts.census, &short, is_lone, first.has_left_healthy),
        facts: IncidentFacts {
            lack: Some(shortages::lack(&short, first.has_left_healthy)),
            only_services: shortages::lacks_only_services(&short),
            ..IncidentFacts::default()
        },
        labels,
        rule: if is_elastic { Rule::MinUp } else { Rule::NoneUp },
        ..Headline::draft(IncidentKind::Down, scope, severity, since.fold(time, u64::min), time)
    }
}
