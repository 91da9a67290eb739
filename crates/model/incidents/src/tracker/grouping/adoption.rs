//! Finds the hosts of the incidents that other monitors offer. By rule 4, the scope and the time of
//! a headline imply its members.
//!
//! A cluster exchanges headlines, and each monitor assigns the members from the common verdicts.

use std::collections::BTreeSet;

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use super::{latecomers, machines, scopes};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Rule,
    tracker::{
        due::{elastic, facts::Facts},
        thresholds::{CATCH_UP, MAX_SKEW},
        values::{Clock, Decision, OpenIncident, Past, Topic, group_of, has, sort},
    },
};

#[derive(Debug, Default)]
pub struct Offers {
    /// When this monitor first heard of each.
    heard: HashMap<String, Clock>,
}

impl Offers {
    /// Notes the offered incidents of hosts, and returns them by scope.
    pub fn hear(&mut self, offers: &[Headline], clock: Clock) -> Vec<Vec<Headline>> {
        let before = std::mem::take(&mut self.heard);
        let mut offers = offers.to_vec();
        offers.retain(|offer| offer.is_of_hosts() && offer.pattern != Pattern::Restarts);
        let heard = |offer: &Headline| before.get(&offer.id).copied().unwrap_or(clock);
        self.heard = offers.iter().map(|offer| (offer.id.clone(), heard(offer))).collect();
        // A monitor that was away cannot tell the incidents of one scope apart. Each then gets all
        // hosts, and so none ends early.
        let scopes = offers.chunk_by(|one, other| {
            one.scope == other.scope || one.scope.is_unbounded() && other.scope.is_unbounded()
        });
        scopes.map(<[_]>::to_vec).collect()
    }

    /// Returns the offers that this monitor can confirm, each with its hosts and the time of its
    /// page.
    pub fn confirm<'a>(
        &self,
        facts: &Facts<'_>,
        offers: &'a [Headline],
    ) -> Vec<(&'a Headline, Decision, Clock)> {
        let has_verdict = |&host: &TargetIndex| facts.clocks.symptom(host).is_some();
        let confirm = |offer: &'a Headline| {
            let (decision, opened) = reconstruct(facts, offer, *self.heard.get(&offer.id)?);
            (decision.hosts.iter().any(has_verdict) || !decision.removed.is_empty())
                .then_some((offer, decision, opened))
        };
        offers.iter().filter_map(confirm).collect()
    }
}

/// Returns whether a host has the symptom of another monitor's incident. That monitor may know of
/// more pages for the host's services than this one, or of fewer.
pub fn fits(facts: &Facts<'_>, topic: &Topic, host: TargetIndex) -> bool {
    let clocks = facts.clocks;
    let is_owed = |name| clocks.owes(host, name);
    [clocks.topic(host), Topic::of_condition(clocks.condition(host))]
        .iter()
        .flatten()
        .any(|found| found == topic)
        || topic.kind == IncidentKind::Service && topic.service.as_deref().is_some_and(is_owed)
}

/// Returns the decision behind another monitor's incident, and its time on this one's clock.
fn reconstruct(facts: &Facts<'_>, offer: &Headline, heard: Clock) -> (Decision, Clock) {
    let topic = Topic::of(offer);
    let clocks = facts.clocks;
    let clock = facts.clock;
    let by_wall_clock = clock.saturating_sub(facts.step.age_of(offer.opened));
    let is_news = heard > facts.watching + CATCH_UP && heard <= by_wall_clock + MAX_SKEW;
    let opened = if is_news { heard } else { by_wall_clock };
    let is_excused = |host| {
        let groups = &facts.groups.elastic;
        let group = group_of(facts.fleet, host);
        if !topic.kind.is_outage() {
            return facts.known.is_elastic(host) && !elastic::heeds(facts.fleet, host, topic.kind);
        }
        // A monitor that was away cannot tell which hosts of a group failed last.
        groups.excuses(facts.known, host)
            && (is_news
                || offer.pattern != Pattern::Outage
                || groups.none_up_since(group).is_none())
    };
    let is_member = |&host: &TargetIndex| {
        let history = clocks.history(host);
        let is_in_time = latecomers::failed_with(facts, offer, opened, host)
            || !is_news && latecomers::is_undated(facts, host);
        let has_booted = history.boot <= clock + CATCH_UP;
        fits(facts, &topic, host)
            && facts.known.reaches(offer, host)
            && !is_excused(host)
            && match offer.rule {
                _ if offer.pattern == Pattern::NeverAnswered => {
                    has_booted
                        && history.past != Past::Answered
                        && !facts.step.view.is_unannounced_elsewhere(host)
                }
                _ if offer.is_single() => true,
                Rule::NoneUp | Rule::HalfUnanswered | Rule::Unknown if !is_news => is_in_time,
                Rule::NoneUp => true,
                Rule::HalfUnanswered | Rule::StillDown | Rule::Unknown => is_in_time && has_booted,
                _ => is_in_time && has_booted && history.past != Past::NeverAnswered,
            }
    };
    let mut hosts = Vec::new();
    if let IncidentScope::Target(id) = &offer.scope {
        hosts.extend(facts.fleet.find(id).filter(is_member));
        let machine = hosts.first().map(|&host| machines::key(facts.fleet, &topic, host));
        let twins =
            machine.filter(|_| offer.count > 1).map(|_| facts.waiting.select(&topic, |_| true));
        let twins = twins.into_iter().flatten();
        hosts.extend(
            twins
                .filter(|&twin| Some(machines::key(facts.fleet, &topic, twin)) == machine)
                .filter(is_member),
        );
    } else {
        let waiting = facts.waiting.iter().filter(|&(host, candidate)| {
            candidate.topic == topic || topic.kind.is_of_services() && fits(facts, &topic, host)
        });
        let mut candidates: Vec<_> = waiting.map(|(host, _)| host).collect();
        // The hosts may be in another incident here. This one must still reach the leader's
        // actions, and survive a failover.
        let is_overdue = (heard + CATCH_UP..heard + MAX_SKEW).contains(&clock)
            && offer.pattern == Pattern::Outage;
        let counts_stale = matches!(offer.rule, Rule::NoneUp | Rule::HalfUnanswered);
        if is_overdue || counts_stale {
            let all = clocks.hosts().into_iter();
            candidates.extend(all.filter(|&host| {
                if clocks.has_never_answered(host) { counts_stale } else { is_overdue }
            }));
        }
        candidates.retain(is_member);
        sort(&mut candidates);
        hosts = scopes::within(facts, offer, &candidates);
        hosts.retain(|&host| facts.known.has_labels(offer, host));
        let shared = facts.step.view.members_elsewhere(&offer.id);
        if offer.pattern == Pattern::Outage && shared.iter().all(|theirs| theirs.is_truncated) {
            let mut all = [causes_of(facts, &hosts, &candidates), hosts.clone()].concat();
            sort(&mut all);
            if !scopes::is_misnamed(facts, &offer.scope, &all) {
                hosts = all;
            }
        }
    }
    if !offer.absorbs.is_empty() {
        let absorbed = facts.open.iter();
        let absorbed = absorbed.filter(|open| offer.absorbs.contains(&open.headline().id));
        hosts.extend(absorbed.flat_map(OpenIncident::affected));
    }
    sort(&mut hosts);
    let mut decision = Decision::new(offer.rule, &topic, offer.scope.clone(), hosts);
    if is_news && clock < heard + MAX_SKEW && offer.rule.counts_removed() {
        let notified = facts.known.audience_of(offer);
        decision.removed = scopes::removed_in(facts, &offer.scope);
        decision.removed.retain(|(_, host)| {
            host.audience.owner == notified.owner && host.audience.severity <= notified.severity
        });
    }
    (decision, opened)
}

/// Returns the `candidates` that the search adds to a scope: its parents, and their other hosts.
fn causes_of(
    facts: &Facts<'_>,
    hosts: &[TargetIndex],
    candidates: &[TargetIndex],
) -> Vec<TargetIndex> {
    let domains = facts.domains();
    let mut parents: BTreeSet<_> = hosts.iter().flat_map(|&host| domains.ancestors(host)).collect();
    parents.retain(|&parent| has(candidates, parent) && domains.serves_mostly(parent, hosts.len()));
    let is_related = |&host: &TargetIndex| {
        domains.ancestors(host).chain([host]).any(|ancestor| parents.contains(&ancestor))
    };
    candidates.iter().copied().filter(is_related).collect()
}
