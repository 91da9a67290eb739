//! Turns a decision into one incident for each owner, within `max_open`.
//!
//! Further hosts get a new incident, and the earlier one stays open: a pager notifies only of a new
//! alert, and ending the old one would resolve it while its hosts are down. Hosts beyond the limit
//! get the scope `other`. Only that incident hands its hosts to a successor, to bound the series.

use std::collections::BTreeMap;

use probe_common::index::TargetIndex;

use super::{Placement, by_site, draft, limit, machines, scopes, total, unwatched, whole_groups};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Rule,
    tracker::{
        due::{deadlines, facts::Facts, rules, standing::Standing},
        values::{Decision, OpenIncident, Topic, sort},
    },
};

/// Brings the hosts of a decision up to date. Also returns whether `max_open` leaves room for it.
pub fn admit(facts: &Facts<'_>, mut decision: Decision) -> (Decision, bool) {
    // An earlier decision may have taken some hosts along.
    decision.hosts.retain(|&host| {
        facts.waiting.get(host).is_some() || facts.census.standing(host) == Standing::Stale
    });
    let has_room = limit::has_room(facts.step, facts.open, facts.clock, decision.is_single());
    // One overflow must take all such hosts, or each further domain would page.
    if decision.rule.counts_removed() && decision.topic.kind != IncidentKind::Unwatched {
        let scope = if has_room { &decision.scope } else { &IncidentScope::Other };
        decision.removed = scopes::removed_in(facts, scope);
        if !has_room && decision.rule == Rule::HalfUnanswered && decision.topic == Topic::DOWN {
            decision.hosts.extend(rules::unanswered(facts, &Topic::DOWN));
            sort(&mut decision.hosts);
        }
    }
    (decision, has_room)
}

/// Returns each owner's part of a decision.
pub fn by_owner(facts: &Facts<'_>, decision: &Decision) -> Vec<Decision> {
    let mut by_owner: BTreeMap<_, (Vec<_>, Vec<_>, Vec<_>)> = BTreeMap::new();
    for &host in &decision.hosts {
        let owner = facts.known.audience(host).owner;
        by_owner.entry(owner).or_default().0.push(host);
    }
    for host in &decision.removed {
        let owner = host.1.audience.owner.clone();
        by_owner.entry(owner).or_default().1.push(host.clone());
    }
    for group in &decision.groups {
        let owner = group.recipient.owner.clone();
        by_owner.entry(owner).or_default().2.push(group.clone());
    }
    let part = |(hosts, removed, groups)| Decision {
        removed,
        groups,
        elsewhere: decision.elsewhere,
        cutoff: decision.cutoff,
        ..Decision::new(decision.rule, &decision.topic, decision.scope.clone(), hosts)
    };
    by_owner.into_values().map(part).collect()
}

/// Returns the incident for one owner's part of a `whole` decision, and that part with the hosts
/// that it takes along.
pub fn place(
    facts: &Facts<'_>,
    mut part: Decision,
    whole: &Decision,
    has_room: bool,
) -> (Placement, Decision) {
    if part.topic.kind == IncidentKind::Unwatched {
        return unwatched::place(facts, part, whole);
    }
    if !part.groups.is_empty() {
        return whole_groups::place(facts, part, has_room);
    }
    if has_only_zombies(facts, &part) {
        part.topic = Topic::ZOMBIE;
    }
    // The owner of a dead parent may have no host in the scope behind it.
    if part.hosts.len() < whole.hosts.len()
        && part.removed.is_empty()
        && !part.is_single()
        && scopes::within(facts, &draft::headline(facts, &part), &part.hosts).is_empty()
    {
        part.scope = scopes::of_all(facts, &part.topic, &part.hosts);
    }
    if part.is_single() {
        part.scope = machines::scope(facts.fleet, &part.hosts);
    }
    let mut draft = draft::headline(facts, &part);
    if !has_room && draft.pattern == Pattern::Outage && standing_incident(facts, &draft).is_none() {
        part.scope = IncidentScope::Other;
        draft = draft::headline(facts, &part);
    }
    if let Some(at) = standing_incident(facts, &draft)
        && !(has_room && by_site::has_new_site(facts, &facts.open[at], &part.hosts))
    {
        return (Placement::Join(at), part);
    }
    if part.topic.kind.is_outage() && draft.pattern == Pattern::Outage {
        if !part.is_single() {
            part.hosts.extend(scopes::within(facts, &draft, &waiting_with(facts, &part)));
            // Each overflow takes over the previous one, which bounds their number.
            let previous = same_scope(facts, &draft, |earlier| {
                earlier.scope == IncidentScope::Other && earlier.severity == draft.severity
            });
            let previous = previous.map(|at| &facts.open[at]);
            part.hosts.extend(previous.into_iter().flat_map(OpenIncident::affected));
            sort(&mut part.hosts);
            draft = draft::headline(facts, &part);
            draft.absorbs.extend(previous.map(|open| open.headline().id.clone()));
        }
        total::add(facts, &mut draft, &part, whole);
    }
    (Placement::Open(draft.into()), part)
}

/// Rule 4: returns the hosts that a decision takes along if they are in its scope.
fn waiting_with(facts: &Facts<'_>, decision: &Decision) -> Vec<TargetIndex> {
    let mut hosts = facts.waiting.select_with_zombies(facts.clocks, &decision.topic, |other| {
        other.since.is_some() && other.is_unannounced(facts.clock)
    });
    hosts.retain(|&host| deadlines::failed_by(facts.known, host, decision.cutoff, facts.clock));
    hosts
}

/// Returns whether the page for a service would have no host that lacks only this service.
fn has_only_zombies(facts: &Facts<'_>, decision: &Decision) -> bool {
    let is_zombie = |&host: &TargetIndex| facts.clocks.topic(host) == Some(Topic::ZOMBIE);
    if decision.topic.kind != IncidentKind::Service || !decision.hosts.iter().all(is_zombie) {
        return false;
    }
    let domains = facts.domains();
    let is_in_scope = domains.scope_filter(&decision.scope);
    waiting_with(facts, decision).iter().all(|host| is_zombie(host) || !is_in_scope(*host))
}

/// Returns the incident that succeeds one that has grown.
pub fn successor(facts: &Facts<'_>, open: &OpenIncident, rule: Rule) -> (Placement, Decision) {
    let earlier = open.headline();
    let scope = earlier.scope.clone();
    let hosts = open.affected().collect();
    let decision = Decision::new(rule, &Topic::of(earlier), scope, hosts);
    let mut draft = draft::headline(facts, &decision);
    draft.severity = draft.severity.max(earlier.severity);
    draft.absorbs = vec![earlier.id.clone()];
    (Placement::Open(draft.into()), decision)
}

/// Returns the last open incident with the scope and the owner of a draft.
fn same_scope(
    facts: &Facts<'_>,
    draft: &Headline,
    fits: impl Fn(&Headline) -> bool,
) -> Option<usize> {
    let topic = Topic::of(draft);
    let owner = facts.known.audience_of(draft).owner;
    facts.open.iter().rposition(|open| {
        let headline = open.headline();
        (headline.pattern, &headline.scope) == (draft.pattern, &draft.scope)
            && topic.matches(headline)
            && open.can_grow()
            && facts.known.audience_of(headline).owner == owner
            && fits(headline)
    })
}

/// Returns the open incident that stands for a draft. An outage has none: it must page.
fn standing_incident(facts: &Facts<'_>, draft: &Headline) -> Option<usize> {
    if draft.kind.is_outage() && draft.pattern == Pattern::Outage {
        return None;
    }
    same_scope(facts, draft, |headline| {
        headline.severity >= draft.severity
            && headline.labels.iter().all(|(name, value)| draft.labels.get(name) == Some(value))
    })
}
