//! Groups the due hosts that are out of service.

use std::collections::BTreeMap;

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use super::{machines, scopes};
use crate::{
    IncidentScope, Rule,
    tracker::{
        due::{deadlines, emergencies, facts::Facts, rules, waiting::Phase},
        values::{Audience, Clock, Decision, Topic, class_of, group_of, interval_of, sort},
    },
};

/// All hosts that are down at a start without history share a page.
pub fn at_start(facts: &Facts<'_>, hosts: Vec<TargetIndex>) -> Vec<Decision> {
    if hosts.is_empty() {
        return Vec::new();
    }
    let scope = scopes::of_all(facts, &Topic::DOWN, &hosts);
    vec![Decision::new(Rule::ColdStart, &Topic::DOWN, scope, hosts)]
}

/// Groups overdue hosts by a spreading outage, a shared scope, a backoff, or else their machine.
/// A host gets the first of the decisions that have it.
pub fn at_deadline(
    facts: &Facts<'_>,
    topic: &Topic,
    due: &BTreeMap<TargetIndex, Rule>,
) -> Vec<Decision> {
    if due.is_empty() {
        return Vec::new();
    }
    let fleet = facts.fleet;
    let cutoff_of = |hosts: &[TargetIndex]| {
        let due_hosts = hosts.iter().copied().filter(|host| due.contains_key(host));
        let has_backoff = due_hosts.clone().any(|host| due[&host] == Rule::Backoff);
        deadlines::cutoff(facts.known, due_hosts)
            .map(|end| if has_backoff { Clock::MAX } else { end })
    };
    let failed_by = |host, cutoff| deadlines::failed_by(facts.known, host, cutoff, facts.clock);
    let mut searched = rules::unannounced(facts, topic, Phase::Searched);
    let latest = cutoff_of(&searched).unwrap_or_default();
    searched.retain(|&host| failed_by(host, latest));
    let spreading = facts.spreading();
    let mut zones = BTreeMap::new();
    let mut groups = BTreeMap::new();
    for (&host, &rule) in due {
        if let Some(wider) = emergencies::wider_zone(facts, host, &spreading) {
            zones.entry(wider).or_insert_with(Vec::new).push(host);
        } else if rule == Rule::Backoff {
            groups.entry(group_of(fleet, host)).or_insert_with(Vec::new).push(host);
        }
    }
    let all = rules::unannounced(facts, topic, Phase::Gathering);
    // The rest of a zone may still be without a verdict when its first host is due.
    for (&zone, hosts) in &mut zones {
        hosts.extend(
            all.iter()
                .filter(|&&host| emergencies::wider_zone(facts, host, &spreading) == Some(zone)),
        );
    }
    let zones = zones.into_iter();
    let mut decisions: Vec<_> = zones
        .flat_map(|(zone, hosts)| scopes::by_symptom(facts, Rule::Spreading, zone, hosts))
        .collect();

    let mut by_group: HashMap<_, Vec<_>> = HashMap::default();
    for &host in &all {
        by_group.entry(group_of(fleet, host)).or_default().push(host);
    }
    let in_group = |group| by_group.get(group).map_or(&[][..], Vec::as_slice);
    for mut finding in scopes::find(facts, topic, &searched).0 {
        let group = group_of(fleet, finding.hosts[0]);
        let is_part_of_backoff = finding.hosts.len() < in_group(group).len()
            && groups.contains_key(group)
            && finding.hosts.iter().all(|&host| group_of(fleet, host) == group);
        if is_part_of_backoff {
            continue;
        }
        let Some(cutoff) = cutoff_of(&finding.hosts) else {
            continue;
        };
        // The others come along by rule 4, unless they would notify somebody else too early.
        let is_due = |host: &&TargetIndex| due.contains_key(host);
        let audience = |&host: &TargetIndex| recipient(facts, host);
        let mut audiences: Vec<_> = finding.hosts.iter().filter(is_due).map(audience).collect();
        audiences.dedup();
        let found = finding.hosts.len();
        finding.hosts.retain(|&host| failed_by(host, cutoff));
        if finding.hosts.len() < found && machines::is_one(fleet, topic, &finding.hosts) {
            continue;
        }
        finding.hosts.retain(|host| audiences.contains(&audience(host)));
        if let Some(host) = finding.hosts.iter().find(is_due) {
            decisions.push(Decision { cutoff, ..Decision::of(due[host], topic, finding) });
        }
    }
    for (group, mut hosts) in groups {
        let audience = facts.known.audience(hosts[0]);
        let (dead, silent): (Vec<_>, Vec<_>) = in_group(group)
            .iter()
            .copied()
            .filter(|&host| facts.known.audience(host) == audience)
            .partition(|&host| facts.waiting.waits_since(host).is_some());
        // More silent hosts than dead ones are the start of another outage.
        if dead.len() > 1 {
            hosts.extend(silent.iter().filter(|_| silent.len() < dead.len()));
            sort(&mut hosts);
            let scope = IncidentScope::label("group", group);
            decisions.push(Decision::new(Rule::Backoff, topic, scope, hosts));
        }
    }
    for hosts in machines::split(facts.fleet, topic, &all) {
        if let Some(&rule) = hosts.iter().find_map(|host| due.get(host)) {
            let group = group_of(fleet, hosts[0]);
            let scope = if rule == Rule::Deadline && shares_deadline(facts, &hosts, in_group(group))
            {
                IncidentScope::label("group", group)
            } else {
                machines::scope(facts.fleet, &hosts)
            };
            let cutoff = cutoff_of(&hosts).unwrap_or_default();
            decisions.push(Decision { cutoff, ..Decision::new(rule, topic, scope, hosts) });
        }
    }
    decisions
}

/// Returns who is notified of a host, whichever of its services have failed.
fn recipient(facts: &Facts<'_>, host: TargetIndex) -> Audience {
    Audience { service: None, ..facts.known.audience(host) }
}

/// Returns whether a lone host has waited together with others of its group, which would page
/// within seconds.
fn shares_deadline(facts: &Facts<'_>, machine: &[TargetIndex], group: &[TargetIndex]) -> bool {
    let fleet = facts.fleet;
    let host = machine[0];
    let soon = facts.now + 2 * interval_of(fleet, host);
    let is_alike = |&other: &TargetIndex| {
        other != host
            && facts.waiting.is_at(other, Phase::Searched)
            && recipient(facts, other) == recipient(facts, host)
            && facts.deadline(other).is_some_and(|(due, _)| due <= soon)
    };
    machine.len() == 1
        && class_of(fleet, host).is_some_and(|class| !class.incident_after.is_zero())
        && group.iter().any(is_alike)
}

/// Hosts that stay down after most of their outage has recovered get a narrower incident.
pub fn narrower(facts: &Facts<'_>, topic: &Topic, hosts: &[TargetIndex]) -> Vec<Decision> {
    if hosts.is_empty() {
        return Vec::new();
    }
    let (findings, lone) = scopes::find(facts, topic, hosts);
    let rest = Decision::new(Rule::StillDown, topic, scopes::of_all(facts, topic, &lone), lone);
    let findings = findings.into_iter();
    let findings = findings.map(|finding| Decision::of(Rule::StillDown, topic, finding));
    findings.chain([rest]).collect()
}
