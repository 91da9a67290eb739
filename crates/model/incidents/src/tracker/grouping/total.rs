//! Rule 4: the total of a page.
//!
//! A page for deaths counts the hosts that are out as a whole. A page for services also counts the
//! hosts on which these services are dead, but no others. Both count hosts in maintenance too.

use probe_common::index::TargetIndex;

use crate::{
    Headline, HostCondition, IncidentScope, Owner,
    tracker::{
        due::{
            facts::Facts,
            standing::{CensusEntry, Standing},
        },
        values::{Decision, ServiceClock, group_of, has},
    },
};

/// Adds how many hosts of the scope are down in all. For one host that is its group.
pub fn add(facts: &Facts<'_>, draft: &mut Headline, part: &Decision, whole: &Decision) {
    let services = facts.failed_services(&part.topic, &part.hosts);
    if let IncidentScope::Target(id) = &part.scope {
        if let Some((down, total)) = of_group(facts, &id.group, &services) {
            draft.add_total(down, total);
        }
        return;
    }
    let census = facts.census;
    let domains = facts.domains();
    let is_in_scope = domains.scope_filter(&part.scope);
    let mut others = 0;
    let mut excused = 0;
    for (host, state) in facts.clocks.iter() {
        if !is_in_scope(host) || has(&part.hosts, host) {
            continue;
        }
        if state.is_out_for(&services)
            || census.entry(host) == CensusEntry::of_host(Standing::Announced)
            || has(&whole.hosts, host)
        {
            others += 1;
        } else if is_out_in_window(facts, host, &services) {
            excused += 1;
        }
    }
    let removed = (whole.removed.len() - part.removed.len()) as u32;
    draft.down = draft.count + removed + others;
    draft.total += removed * u32::from(part.scope != IncidentScope::Other);
    let total = Some(draft.total).filter(|&total| total > 0);
    draft.down = total.map_or(draft.down, |total| draft.down.min(total));
    // `down` decides whether the page covers later deaths, which planned work must not bring about.
    let down = (draft.down + excused).min(total.unwrap_or(u32::MAX));
    if down > draft.count || total.is_none() {
        let total = total.unwrap_or(domains.hosts).max(down);
        if let Some(label) = &facts.step.settings.owner_label
            && draft.total > 0
            && (removed > 0 || whole.hosts.iter().any(|&host| !has(&part.hosts, host)))
        {
            draft.facts.owner =
                Some(Owner { label: label.clone(), value: draft.labels.get(label).cloned() });
        }
        draft.add_total(down, total);
    }
}

/// Returns how many hosts of a group are down, and of how many; `None` if it has only one. Of
/// several `services`, the one that is down on most hosts counts.
fn of_group(facts: &Facts<'_>, name: &str, services: &[&str]) -> Option<(u32, u32)> {
    use Standing::{Announced, Elastic, Pending, Stale, Unannounced, Unanswered};
    let census = facts.census;
    let group = census.find(&IncidentScope::label("group", name))?;
    let count = |service: Option<&str>| {
        let tally = census.tally(group, service);
        let down = tally.count(&[Unannounced, Unanswered, Announced, Stale, Elastic]);
        let excused = match tally.count(&[Standing::Maintenance]) {
            0 => 0,
            _ => out_in_window(facts, name, service.as_slice()),
        };
        (down + excused, tally.listed())
    };
    let worst = services.iter().map(|&service| count(Some(service))).max();
    let (down, total) = worst.unwrap_or_else(|| count(None));
    let clocks = facts.clocks.iter();
    let clocks = clocks.take_while(|_| census[group].count(&[Pending]) > 0);
    let booting = clocks.filter(|&(host, state)| {
        census.standing(host) == Pending
            && state.is_out_for(services)
            && state.history.is_new()
            && group_of(facts.fleet, host) == name
    });
    (total > 1).then(|| ((down.max(1) + booting.count() as u32).min(total), total))
}

/// Returns how many hosts of a group do not serve, but are excused by maintenance.
fn out_in_window(facts: &Facts<'_>, group: &str, services: &[&str]) -> u32 {
    let hosts = facts.clocks.iter().filter(|&(host, _)| {
        is_out_in_window(facts, host, services) && group_of(facts.fleet, host) == group
    });
    hosts.count() as u32
}

fn is_out_in_window(facts: &Facts<'_>, host: TargetIndex, services: &[&str]) -> bool {
    facts.clocks.get(host).is_some_and(|state| match state.condition {
        HostCondition::Maintenance => facts.step.view.is_out_in_window(host, services),
        _ => services
            .iter()
            .any(|name| state.services.get(name).is_some_and(ServiceClock::is_known_dead)),
    })
}
