//! When unreachable and unresolved hosts are due if they have never answered.

use std::time::Duration;

use heartprobe_fleet::Origin;
use heartprobe_verdicts::availability::BOOT_TIME;
use probe_common::index::TargetIndex;

use super::{emergencies::NEVER_ANSWERED, facts::Facts, rules, standing::Standing};
use crate::{
    IncidentKind, IncidentScope, Rule, Symptom,
    tracker::values::{Clock, Decision, OpenIncident, Past, Topic, sort},
};

fn topics() -> [Topic; 2] {
    [Symptom::UNREACHABLE, Symptom::UNRESOLVED]
        .map(|cause| Topic { kind: IncidentKind::Unwatched, service: Some(cause.into()) })
}

/// Unwatched hosts that have never answered get a ticket.
pub fn tickets(facts: &Facts<'_>) -> Vec<Decision> {
    let ticket = |topic| {
        let hosts = rules::unanswered(facts, &topic);
        Decision::new(Rule::NeverAnswered, &topic, IncidentScope::Fleet, hosts)
    };
    topics().map(ticket).into()
}

/// Rule 3 applies to such hosts when they have had five minutes to answer, so that a lost disk
/// cannot turn a lost site into a ticket. Also returns when the next of them has had that time.
pub fn emergencies(facts: &Facts<'_>) -> (Vec<Decision>, Option<Clock>) {
    let census = facts.census;
    let clocks = facts.clocks;
    let due = |&host: &TargetIndex| {
        let state = clocks.get(host)?;
        let origin = facts.fleet.target(host)?.origin;
        let had_no_time = origin == Origin::Configured || state.history.past == Past::Unknown;
        let boot = state.history.boot + Duration::from_millis(BOOT_TIME) * u32::from(had_no_time);
        Some(state.excused_until().max(boot))
    };
    let mut decisions = tickets(facts);
    let mut timers = Vec::new();
    for Decision { rule, topic, hosts, .. } in &mut decisions {
        let is_new = hosts.iter().filter_map(due).any(|due| due <= facts.now);
        let tickets = facts.open.iter().filter(|open| topic.matches(open.headline()));
        hosts.extend(
            tickets
                .flat_map(OpenIncident::affected)
                .filter(|&host| census.standing(host) == Standing::Stale),
        );
        timers.extend(hosts.iter().filter_map(due).filter(|&due| due > facts.now).min());
        let is_due = is_new
            || hosts.iter().filter_map(due).any(|due| facts.last_run < due && due <= facts.now);
        hosts.retain(|&host| {
            is_due
                && census
                    .domains_of(host)
                    .iter()
                    .any(|&domain| census[domain].is_emergency_with(NEVER_ANSWERED))
        });
        sort(hosts);
        *rule = Rule::HalfUnanswered;
    }
    (decisions, timers.into_iter().min())
}
