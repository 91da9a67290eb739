//! Tickets for hosts that have never answered, and for hosts that came back unannounced.

use heartprobe_fleet::Origin;
use probe_common::index::TargetIndex;

use super::{Placement, draft, machines, scopes};
use crate::{
    Headline, IncidentScope, Pattern, Rule,
    tracker::{
        due::{census::tally::is_emergency, facts::Facts},
        thresholds::{MAX_TYPOS, MIN_SHARED_HOSTS},
        values::{Decision, Topic, group_of, has},
    },
};

/// Rule 3, for the scopes that the search finds among hosts that have never answered.
pub fn unanswered_scopes(facts: &Facts<'_>, hosts: &[TargetIndex]) -> Vec<Decision> {
    if hosts.len() < MIN_SHARED_HOSTS as usize {
        return Vec::new();
    }
    let findings = scopes::find(facts, &Topic::DOWN, hosts).0.into_iter();
    let findings =
        findings.filter(|finding| is_emergency(finding.hosts.len() as u32, finding.size));
    findings.map(|finding| Decision::of(Rule::HalfUnanswered, &Topic::DOWN, finding)).collect()
}

/// A few new hosts in the configuration file alert by name, and all others share a ticket.
pub fn never_answered(facts: &Facts<'_>, mut stale: Vec<TargetIndex>) -> Vec<Decision> {
    if stale.is_empty() {
        return Vec::new();
    }
    let mut written = stale.clone();
    written.retain(|&host| {
        facts.fleet.target(host).is_some_and(|target| target.origin == Origin::Configured)
    });
    let decide = |scope, hosts| Decision::new(Rule::NeverAnswered, &Topic::DOWN, scope, hosts);
    let mut typos = machines::split(facts.fleet, &Topic::DOWN, &written);
    if typos.len() > MAX_TYPOS {
        typos.clear();
    } else {
        stale.retain(|&host| !has(&written, host));
    }
    let typos = typos.into_iter().map(|hosts| decide(machines::scope(facts.fleet, &hosts), hosts));
    typos.chain([decide(IncidentScope::Fleet, stale)]).collect()
}

/// Returns the ticket for hosts of one group and owner that came back. It holds no host back.
pub fn of_restarts(facts: &Facts<'_>, hosts: &[TargetIndex]) -> Option<Placement> {
    let scope = IncidentScope::label("group", group_of(facts.fleet, hosts[0]));
    let fits = |headline: &Headline| {
        (headline.pattern, &headline.scope) == (Pattern::Restarts, &scope)
            && facts.known.reaches(headline, hosts[0])
    };
    if let Some(at) = facts.open.iter().rposition(|open| open.can_grow() && fits(open.headline())) {
        return Some(Placement::Join(at));
    }
    if let Some(offer) = facts.offers.iter().position(fits) {
        return Some(Placement::Adopt(offer, Pattern::Restarts));
    }
    let decision = Decision::new(Rule::Restarts, &Topic::DOWN, scope, hosts.to_vec());
    (hosts.len() >= MIN_SHARED_HOSTS as usize)
        .then(|| Placement::Open(draft::headline(facts, &decision).into()))
}
