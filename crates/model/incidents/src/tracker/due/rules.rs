//! The rules by which single hosts are due, and incidents that have grown.

use std::collections::BTreeMap;

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

use super::{
    facts::Facts,
    waiting::{Candidate, Need, Phase},
};
use crate::{
    IncidentKind, IncidentScope, Pattern, Rule,
    tracker::{
        thresholds::{MEMORY, OUTAGE_INTERVALS},
        values::{Clock, OpenIncident, Past, Topic, interval_of},
    },
};

/// Returns the unannounced and silent hosts that have at least reached a phase.
pub fn unannounced(facts: &Facts<'_>, topic: &Topic, phase: Phase) -> Vec<TargetIndex> {
    facts.waiting.select_with_zombies(facts.clocks, topic, |candidate| {
        candidate.phase >= phase && candidate.is_unannounced(facts.now)
    })
}

/// Rules 1 and 2: returns the hosts that have reached their deadline.
pub fn overdue(facts: &Facts<'_>, topic: &Topic) -> BTreeMap<TargetIndex, Rule> {
    let rule = |&host| {
        let (due, rule) = facts.deadline(host)?;
        // The grouping decides whether the outage still spreads.
        let rule = if rule == Rule::Spreading { Rule::Deadline } else { rule };
        (due <= facts.now).then_some((host, rule))
    };
    unannounced(facts, topic, Phase::Searched).iter().filter_map(rule).collect()
}

/// A start without history pages once for all hosts that are down.
pub fn cold_start(facts: &Facts<'_>) -> Vec<TargetIndex> {
    let mut hosts = unannounced(facts, &Topic::DOWN, Phase::Gathering);
    hosts.retain(|&host| facts.clocks.history(host).past == Past::Unknown);
    once_gathered(facts, hosts)
}

/// Returns the hosts that stay down after most of their outage has recovered.
pub fn still_down(facts: &Facts<'_>, topic: &Topic) -> Vec<TargetIndex> {
    let is_left = |candidate: &Candidate| candidate.need == Need::StillDown;
    once_gathered(facts, facts.waiting.select_with_zombies(facts.clocks, topic, is_left))
}

/// Returns all the hosts as soon as the first has ended its gathering, and none before.
fn once_gathered(facts: &Facts<'_>, hosts: Vec<TargetIndex>) -> Vec<TargetIndex> {
    if hosts.iter().all(|&host| facts.waiting.is_at(host, Phase::Gathering)) {
        Vec::new()
    } else {
        hosts
    }
}

/// Returns the hosts that have never answered, and have had their time to boot.
pub fn unanswered(facts: &Facts<'_>, topic: &Topic) -> Vec<TargetIndex> {
    facts.waiting.select(topic, |candidate| {
        candidate.need == Need::NeverAnswered && candidate.phase > Phase::Gathering
    })
}

/// Hosts that are still in service have no deadline, and are due after their gathering.
pub fn degraded(facts: &Facts<'_>, topic: &Topic) -> Vec<TargetIndex> {
    facts.waiting.select(topic, |candidate| candidate.phase > Phase::Gathering)
}

/// Returns when a successor is due for an incident that has grown far beyond its first message, or
/// for stale inventory that has grown at all.
pub fn growth(fleet: &Fleet, open: &OpenIncident) -> Option<(Clock, Rule)> {
    let earlier = open.headline();
    let is_stale = (earlier.kind, earlier.pattern) == (IncidentKind::Down, Pattern::NeverAnswered);
    let has_grown = if is_stale {
        !open.is_new && (open.incident.has_grown() || open.count() > open.incident.affected)
    } else {
        !earlier.kind.is_outage()
            && !earlier.is_single()
            && earlier.scope != IncidentScope::Other
            && open.has_outgrown_its_page()
    };
    let host = has_grown.then(|| open.affected().next())??;
    let due = open.began + interval_of(fleet, host) * 2 * OUTAGE_INTERVALS;
    let (due, rule) =
        if is_stale { (open.opened + MEMORY, Rule::NeverAnswered) } else { (due, Rule::Immediate) };
    Some((due.max(open.wave.last_arrival.unwrap_or_default()), rule))
}
