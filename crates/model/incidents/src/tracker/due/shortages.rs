//! Rule 5: groups in which too few hosts work.

use std::{cell::LazyCell, collections::BTreeMap, time::Duration};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::Group;

use super::{
    census::{Census, tally::HostTally},
    emergencies::{self, DueDomain},
    facts::Facts,
    groups::Shortage,
    headcount,
    standing::Standing,
    waiting::Need,
};
use crate::{
    Lack, Rule, text,
    tracker::{
        thresholds::{GROUP_GATHER, MAX_NAMES, MAX_SKEW, MAX_VERDICT_WAIT, NONE_UP},
        values::{Clock, Debt, OpenIncident, Row, State, Subject, group_of},
    },
};

/// Ends the cause of a group whose hosts were all healthy when they were removed.
const SCALED_TO_ZERO: &str = " (all left healthy; set min_up: 0 if that is normal)";

/// Returns what a page about these groups says.
pub fn lack(short: &[&Shortage], has_left_healthy: bool) -> Lack {
    if has_left_healthy {
        Lack::ScaledToZero
    } else if short.iter().all(|shortage| shortage.working == 0) {
        Lack::NoneWorking
    } else {
        Lack::TooFew
    }
}

/// Returns whether these groups have hosts that answer, but have lost the last one with a service.
pub fn lacks_only_services(short: &[&Shortage]) -> bool {
    short.iter().all(|shortage| !shortage.lost_services.is_empty())
}

/// Says what some groups lack. The scope names a group that `is_lone`.
pub fn describe(
    census: &Census,
    short: &[&Shortage],
    is_lone: bool,
    has_left_healthy: bool,
) -> String {
    let first = short[0];
    let listed = short.iter().map(|shortage| census[shortage.domain].listed()).sum();
    let state = match lack(short, false) {
        _ if listed == 0 => "no host is listed",
        _ if is_lone && lacks_only_services(short) => {
            let services = text::names(first.lost_services.iter().cloned(), MAX_NAMES);
            &format!("{services} down on all remaining hosts")
        }
        _ if lacks_only_services(short) => "a service works on no host",
        _ if is_lone => {
            &format!("{} of {} working", text::number(first.working), text::hosts(listed))
        }
        Lack::TooFew => "fewer hosts than min_up work",
        _ => "no host works",
    };
    let names = short.iter().map(|shortage| shortage.group.name.to_string());
    let advice = if has_left_healthy { SCALED_TO_ZERO } else { "" };
    match first.group.min_up {
        _ if !is_lone => format!("{state} in {}{advice}", text::names(names, MAX_NAMES)),
        Some(min) => format!("{state}, but min_up is {}", text::number(min.hosts)),
        None => format!("{state}{advice}"),
    }
}

/// A group that has had no working host for five minutes pages for those that it lists.
pub fn none_up(facts: &Facts<'_>) -> Vec<DueDomain> {
    use Standing::{Gathering, Pending, Stale, Unannounced, Unanswered};
    let groups = unreported(facts, facts.now, |shortage| {
        let since = facts.groups.elastic.none_up_since(&shortage.group.name);
        shortage.group.min_up.is_none() || since.is_some_and(|since| since + NONE_UP <= facts.now)
    });
    with_hosts(facts, Rule::NoneUp, &groups, &[Gathering, Unannounced, Unanswered, Stale, Pending])
}

/// The last living host of several pages at once, and so does the last one with a service.
pub fn last_hosts(facts: &Facts<'_>) -> Vec<DueDomain> {
    let with_removed = LazyCell::new(|| removed_after_page(facts));
    let had_several = |tally: &HostTally, group, service: Option<&str>| {
        tally.listed() > 1
            || with_removed.contains(&(group, None))
            || with_removed.contains(&(group, service.map(str::to_owned)))
    };
    let is_last = |shortage: &&Shortage| {
        let tally = &facts.census[shortage.domain].tally;
        !shortage.hosts.is_unsure
            && tally.with_dead_services() + tally.count(&[Standing::Gathering]) == 0
            && tally.count(&[Standing::Unannounced]) == 1
            && had_several(tally, shortage.key, None)
    };
    let mut groups: Vec<_> = facts.groups.unannounced().filter(is_last).collect();
    groups.sort_by_key(|shortage| &shortage.group.name);
    let mut due = with_hosts(facts, Rule::LastHost, &groups, &[Standing::Unannounced]);
    due.extend(last_with_service(facts, had_several));
    due
}

/// Returns the groups from which announced hosts were removed, with each service for which they
/// had paged, or with `None` if they were down as a whole.
fn removed_after_page(facts: &Facts<'_>) -> HashSet<(u64, Option<String>)> {
    let mut found = HashSet::default();
    for record in facts.inventory.records.0.values().filter(|record| record.is_announced) {
        if record.services.are_only_fault(&record.history) {
            let dead = record.services.dead();
            found.extend(dead.map(|service| (record.group, Some(service.to_string()))));
        } else {
            found.insert((record.group, None));
        }
    }
    found
}

/// Returns by group the hosts whose failure has left a service without a working host.
fn last_with_service(
    facts: &Facts<'_>,
    had_several: impl Fn(&HostTally, u64, Option<&str>) -> bool,
) -> Vec<DueDomain> {
    let census = facts.census;
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    let Some(services) = census.services() else {
        return Vec::new();
    };
    for host in emergencies::failing(facts, &[Standing::Unannounced]) {
        let is_last = services.of_host(facts.fleet, host).any(|(entry, counted)| {
            entry.standing == Standing::Unannounced
                && counted.tally.count(&[Standing::Up, Standing::Gathering]) == 0
                && had_several(
                    &counted.tally,
                    Group::key(group_of(facts.fleet, host)),
                    Some(&counted.service),
                )
        });
        if let Some(group) = census.group_of(host).filter(|_| is_last) {
            groups.entry(group).or_default().push(host);
        }
    }
    let known = facts.known;
    let domains = groups.keys().copied();
    let others = headcount::take(known, census, facts.step, facts.clock, domains);
    groups.retain(|group, _| others.get(group).is_none_or(|hosts| !hosts.is_unsure));
    let due = |(domain, hosts)| DueDomain { rule: Rule::LastHost, domain, hosts };
    groups.into_iter().map(due).collect()
}

/// Returns the groups that are due without a host to page for, followed by those that soon are.
pub fn whole_groups<'a>(facts: &Facts<'a>) -> Vec<&'a Shortage> {
    let mut groups = unreported(facts, facts.now + MAX_SKEW, |shortage| {
        // An elastic group may only be restarting a host, and its page can start a failover.
        if shortage.group.min_up.is_some() && !shortage.is_due(facts.now + GROUP_GATHER) {
            return false;
        }
        // The hosts of a group that is not due yet may still come up, or page by themselves.
        (shortage.group.min_up.is_some() || !shortage.has_maintenance)
            && (shortage.is_due(facts.now) || !has_waiting_hosts(facts, shortage))
    });
    if !groups.iter().any(|shortage| shortage.is_due(facts.now)) {
        return Vec::new();
    }
    groups.sort_by_key(|shortage| (!shortage.is_due(facts.now), shortage.domain));
    groups
}

fn has_waiting_hosts(facts: &Facts<'_>, shortage: &Shortage) -> bool {
    use Standing::{Gathering, Pending, Unannounced};
    let counts = &facts.census[shortage.domain];
    shortage.working == 0 && counts.count(&[Pending]) + counts.removed > 0
        || counts.count(&[Gathering, Unannounced]) > 0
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
    let mut hosts: HashMap<_, _> =
        groups.iter().map(|shortage| (shortage.domain, Vec::new())).collect();
    for host in emergencies::failing(facts, standings) {
        if let Some(domain) = facts.census.group_of(host)
            && facts.waiting.get(host).is_none_or(|candidate| candidate.need != Need::Elastic)
        {
            hosts.entry(domain).and_modify(|of_group| of_group.push(host));
        }
    }
    let due = |shortage: &&Shortage| DueDomain {
        rule,
        domain: shortage.domain,
        hosts: hosts.remove(&shortage.domain).unwrap_or_default(),
    };
    groups.iter().map(due).collect()
}

/// Returns the `wanted` groups that are due `by` then, and have no page for their shortage.
fn unreported<'a>(
    facts: &Facts<'a>,
    by: Clock,
    wanted: impl Fn(&Shortage) -> bool,
) -> Vec<&'a Shortage> {
    let due = facts.groups.unannounced().filter(|shortage| shortage.is_due(by) && wanted(shortage));
    let mut due: BTreeMap<_, _> = due.map(|shortage| (shortage.key, shortage)).collect();
    for open in facts.open.iter().filter(|open| open.headline().short_group().is_some()) {
        // As with hosts, those that stay short after most have recovered get a page of their own.
        let left = open.rows.len();
        if open.has_several_groups()
            && 2 * left < open.incident.peak as usize
            && open.count() as usize == left
        {
            continue;
        }
        let lack = open.headline().facts.lack.unwrap_or(Lack::TooFew);
        let still_holds = |shortage: &&Shortage| match lack {
            // The group may have regained a few hosts since, and lost them again.
            Lack::NoneWorking => age_of_later_loss(facts, shortage).is_none_or(|age| {
                facts.step.age_of(open.headline().opened) <= age + facts.step.settings.resolve_after
            }),
            Lack::TooFew => {
                shortage.working > 0
                    || shortage.hosts.maintained > 0
                    || has_waiting_hosts(facts, shortage)
            }
            Lack::ScaledToZero => !should_have_hosts_up(facts, shortage),
        };
        for row in open.rows.values().filter(|row| !row.state.is_released() && !row.state.is_owed())
        {
            if due.get(&row.key).is_some_and(still_holds) {
                due.remove(&row.key);
            }
        }
    }
    let mut due: BTreeMap<_, _> =
        due.into_values().map(|shortage| (&*shortage.group.name, shortage)).collect();
    for open in facts.open.iter().filter(|open| !open.has_lost_its_silence()) {
        if !due.is_empty() && open.headline().is_outage_of_hosts() {
            let groups = &open.incident.groups;
            let named: Vec<_> = if groups.len() < due.len() {
                groups.iter().filter_map(|name| due.get(&**name).copied()).collect()
            } else {
                due.values()
                    .copied()
                    .filter(|shortage| groups.contains(&*shortage.group.name))
                    .collect()
            };
            for shortage in reported_by(facts, open, named) {
                due.remove(&*shortage.group.name);
            }
        }
    }
    due.into_values().collect()
}

/// Returns how long ago an elastic group lost its last host, if it was already short by then. A
/// monitor that was away finds both at once, and cannot tell when they happened.
fn age_of_later_loss(facts: &Facts<'_>, shortage: &Shortage) -> Option<Duration> {
    let groups = facts.groups;
    let name = &shortage.group.name;
    let age = facts.clock.saturating_sub(groups.elastic.none_up_since(name)?);
    (age + MAX_VERDICT_WAIT < facts.step.age_of(groups.since(name))).then_some(age)
}

/// Returns those of the `named` groups whose last hosts a page counts. The census cannot tell
/// that once hosts have been removed.
fn reported_by<'a>(
    facts: &Facts<'_>,
    open: &OpenIncident,
    mut named: Vec<&'a Shortage>,
) -> Vec<&'a Shortage> {
    // An alert from the time before the last host went down does not report this.
    let grown = Duration::from_millis(open.incident.last_growth()) + MAX_VERDICT_WAIT;
    let is_growing = LazyCell::new(|| open.count() > open.incident.affected);
    named.retain(|shortage| {
        let emptied = age_of_later_loss(facts, shortage)
            .map(|age| Duration::from_millis(facts.step.time).saturating_sub(age));
        let short = Duration::from_millis(facts.groups.since(&shortage.group.name));
        shortage.hosts.reaches_all_owners()
            && (open.headline().rule == Rule::NoneUp && emptied.is_none()
                || grown >= short.max(emptied.unwrap_or_default())
                || *is_growing)
    });
    let mut unseen: HashMap<_, _> =
        named.iter().map(|&shortage| (shortage.domain, shortage)).collect();
    let is_lasting = |row: &Row| row.state == State::Owed(Debt::LastingRelapse);
    let affected = open.rows.iter().filter(|(_, row)| row.is_affected() && !is_lasting(row));
    let groups = affected.filter_map(|(id, _)| match id.subject {
        Subject::Host(host) => facts.census.group_of(host),
        Subject::Key(key) => {
            let group = facts.inventory.records.0.get(&key)?.group;
            Some(facts.groups.short.get(&group)?.domain)
        }
    });
    groups.filter_map(|group| unseen.remove(&group)).take(named.len()).collect()
}

/// Returns whether a group has `min_up`, or lists a failed host that is no longer booting.
pub fn should_have_hosts_up(facts: &Facts<'_>, shortage: &Shortage) -> bool {
    use Standing::{Announced, Stale, Unannounced, Unanswered};
    let counts = &facts.census[shortage.domain];
    shortage.group.min_up.is_some()
        || counts.count(&[Unannounced, Unanswered, Stale, Announced]) > 0
}
