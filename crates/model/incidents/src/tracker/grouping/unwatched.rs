//! Incidents of hosts that are unreachable or unresolved. The usual rules say when such hosts are
//! due. Only the scope and the text differ, because the fault is on the way to them.

use heartprobe_incident_types::explanation;
use probe_common::index::TargetIndex;

use super::{Placement, draft, scopes};
use crate::{
    Headline, IncidentScope, Pattern, Rule, text,
    tracker::{
        due::{facts::Facts, standing::Standing, waiting::Need},
        values::{Decision, OpenIncident, sort},
    },
};

/// Returns the incident for one owner's part of a `whole` decision. `max_open` does not apply,
/// because it takes all of that owner's waiting hosts along.
pub fn place(facts: &Facts<'_>, mut part: Decision, whole: &Decision) -> (Placement, Decision) {
    part.scope = IncidentScope::Fleet;
    if part.rule != Rule::NeverAnswered {
        let mut others = facts
            .waiting
            .select(&part.topic, |other| matches!(other.need, Need::Failure | Need::Orphan));
        others.retain(|&host| facts.known.history(host).boot <= facts.now);
        part.hosts.extend(scopes::within(facts, &draft::headline(facts, &part), &others));
        sort(&mut part.hosts);
    }
    let mut draft = draft::headline(facts, &part);
    let cause = draft.service.take().unwrap_or_default();
    // Peers call these hosts unannounced until they have a ticket, which prevents an earlier
    // adoption.
    let is_same_ticket = |offer: &Headline| {
        let is_covered = |&host: &TargetIndex| {
            facts.known.reaches(offer, host) && facts.known.has_labels(offer, host)
        };
        draft.pattern == Pattern::NeverAnswered
            && offer.severity == draft.severity
            && offer.rule == Rule::NeverAnswered
            && part.hosts.iter().all(is_covered)
            && offer.scope.unwatched_cause() == Some(&cause)
    };
    if let Some(offer) = facts.offers.iter().position(is_same_ticket) {
        return (Placement::Adopt(offer, Pattern::NeverAnswered), part);
    }
    let known = facts.open.iter().map(OpenIncident::headline).chain(facts.offers);
    let ids = std::iter::once(cause.clone())
        .chain((2..u32::MAX).map(|number| format!("{cause}/{number}")));
    draft.scope = ids
        .map(IncidentScope::Unwatched)
        .find(|scope| known.clone().all(|headline| headline.scope != *scope))
        .unwrap_or_default();
    draft.labels = facts.domains().labels_of(&part.hosts);
    draft.total = draft.count;
    let obstacle = facts.step.view.obstacle(part.hosts[0]);
    let location = location(facts, &part.hosts, &whole.hosts);
    (draft.cause, draft.facts) = explanation::unwatched(&location, &cause, obstacle.as_ref());
    draft.add_tally(text::hosts(draft.count));
    (Placement::Open(draft.into()), part)
}

/// Names the scope that is cut off as a whole, or else the first of one owner's hosts.
fn location(facts: &Facts<'_>, part: &[TargetIndex], whole: &[TargetIndex]) -> String {
    let fleet = facts.fleet;
    let domains = facts.domains();
    let mut all = [part, whole].concat();
    sort(&mut all);
    let scope = domains.narrowest(&all, &facts.step.settings.topology);
    let extent = domains.extent(&scope);
    let unwell = facts.clocks.iter().filter(|&(host, _)| {
        let entry = facts.census.entry(host);
        entry.standing != Standing::Up && !entry.is_by_service && domains.contains(&extent, host)
    });
    match fleet.target(part[0]).map(|target| fleet.id_of(target)) {
        Some(id) if all.len() == 1 => format!("{}/{}", id.group, id.target),
        Some(id) if 10 * (unwell.count() as u32) < 9 * domains.size(&extent) => {
            format!("{}/{} and others", id.group, id.target)
        }
        _ => scope.to_string(),
    }
}
