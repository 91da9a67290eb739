//! Writes the headline of a new incident of hosts.

use std::{
    cell::Cell,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use heartprobe_fleet::TargetId;
use heartprobe_incident_types::explanation::{Explanation, Opening};
use heartprobe_verdicts::cause::{Cause, CauseKind};
use probe_common::index::TargetIndex;

use super::{heartbeats, parents};
use crate::{
    Headline, IncidentFacts, IncidentKind, IncidentScope, Measurement, Pattern, Rule, ServiceFault,
    Severity, text,
    tracker::{
        due::{facts::Facts, standing::Standing},
        thresholds::MAX_NAMES,
        values::Decision,
    },
};

/// Returns the headline for the hosts of one owner, without an id.
pub fn headline(facts: &Facts<'_>, decision: &Decision) -> Headline {
    let Decision { rule, topic, scope, hosts, .. } = decision;
    let kind = topic.kind;
    let step = facts.step;
    let domains = facts.domains();
    let removed = || decision.removed.iter().map(|(_, host)| host);
    let measured = step.view.measure(kind, hosts).filter(|_| *scope != IncidentScope::Other);
    let usual = measured.and_then(|measured| measured.severity(scope));
    let usual = usual.unwrap_or(kind.default_severity());
    let severities = hosts.iter().map(|&host| {
        step.settings.severity(facts.fleet, host, facts.known.kind_in(kind, host), usual)
    });
    let severities = severities.chain(removed().map(|host| host.audience.severity));
    let severity = severities.max().unwrap_or(Severity::Info);
    let (pattern, severity) = match (rule, scope) {
        (Rule::Restarts, _) => (Pattern::Restarts, severity.min(Severity::Warning)),
        (Rule::NeverAnswered, IncidentScope::Fleet) => {
            (Pattern::NeverAnswered, severity.min(Severity::Warning))
        }
        _ => (Pattern::Outage, severity),
    };

    let extent = domains.extent(scope);
    let mut inside = hosts.clone();
    let is_in_scope = domains.scope_filter(scope);
    inside.retain(|&host| is_in_scope(host));
    let count = (hosts.len() + removed().len()) as u32;
    let total = match scope {
        IncidentScope::Target(_) => 1,
        IncidentScope::Other => 0,
        _ if heartbeats::are_missing(facts, topic, hosts) => {
            heartbeats::agents_in(facts, scope) + count - inside.len() as u32
        }
        _ => domains.size(&extent) + count - inside.len() as u32 - replaced(facts, decision),
    };
    let count = if total > 1 { count.min(total) } else { count };
    // A dead parent outside the scope would take the scope's own labels away.
    let mut labels =
        shared_labels(facts, if inside.is_empty() { hosts } else { &inside }, decision);
    if pattern != Pattern::Outage || !kind.is_outage() {
        // Any host of the scope may join later.
        let shared = domains.shared_labels(&extent);
        labels.retain(|name, _| {
            shared.contains_key(name) || step.settings.owner_label.as_ref() == Some(name)
        });
    }
    if let IncidentScope::Target(id) = scope {
        labels.insert("target".to_owned(), id.target.to_string());
    }
    let service = topic.service.as_deref().map(str::to_owned);
    labels.extend(service.clone().map(|service| ("service".to_owned(), service)));
    let further = further_services(facts, decision);
    let (cause, mut stated) = match (pattern.ticket(), measured) {
        (Some(ticket), _) => (ticket.to_owned(), IncidentFacts::default()),
        (None, Some(measured)) => {
            let stated = IncidentFacts {
                slower_than_usual: matches!(measured, Measurement::Slow { .. }),
                ..IncidentFacts::default()
            };
            (measured.to_string(), stated)
        }
        (None, None) => full_cause(facts, decision, total, &further),
    };
    stated.ambiguous = matches!(scope, IncidentScope::Target(id) if facts.fleet.is_ambiguous(&id.group, &id.target));
    let symptoms = hosts.iter().filter_map(|&host| facts.clocks.symptom(host));
    let times = symptoms.map(|symptom| symptom.since).chain(removed().map(|host| host.since));
    Headline {
        service,
        further_services: further.into_iter().map(|(name, _)| name).collect(),
        total,
        count,
        cause,
        facts: stated,
        labels,
        pattern,
        rule: *rule,
        ..Headline::draft(kind, scope.clone(), severity, times.fold(step.time, u64::min), step.time)
    }
}

/// Returns the labels that these hosts and the removed ones of a decision share, with `group`.
fn shared_labels(
    facts: &Facts<'_>,
    hosts: &[TargetIndex],
    decision: &Decision,
) -> BTreeMap<String, String> {
    let mut removed = decision.removed.iter().map(|(_, host)| &host.labels);
    let mut shared = match hosts {
        [] => removed.next().cloned().unwrap_or_default(),
        _ => facts.domains().labels_of(hosts),
    };
    for labels in removed {
        shared.retain(|name, value| labels.get(name) == Some(value));
    }
    shared
}

/// Returns how many removed hosts of a decision already have a replacement in its scope.
fn replaced(facts: &Facts<'_>, decision: &Decision) -> u32 {
    let domains = facts.domains();
    let extent = domains.extent(&decision.scope);

    let unjudged =
        facts.inventory.unjudged.iter().filter(|listing| facts.clocks.get(listing.0).is_none());
    let new = facts.clocks.listings().chain(unjudged.copied()).filter(|&(host, _, boot)| {
        !boot.is_zero()
            && facts.census.standing(host) != Standing::Stale
            && domains.contains(&extent, host)
    });
    new.take(decision.removed.len()).count() as u32
}

/// Returns how a host is named in a cause.
type Naming<'a> = &'a dyn Fn(TargetId) -> String;

fn full_cause(
    facts: &Facts<'_>,
    decision: &Decision,
    total: u32,
    further: &[(String, u32)],
) -> (String, IncidentFacts) {
    let wrong_key = most_have(facts, &decision.hosts, Cause::has_wrong_key);
    // The verdict on the only service of one host already says what is missing.
    let has_verdict = decision.is_single() && decision.topic.service.is_some();
    let no_heartbeats = !wrong_key
        && !has_verdict
        && heartbeats::are_missing(facts, &decision.topic, &decision.hosts);
    let write = |naming: Naming<'_>| {
        let (opening, dead_services) = cause_with_services(facts, decision, total, naming);
        let further_services = further.to_vec();
        let explanation =
            Explanation { opening, dead_services, further_services, wrong_key, no_heartbeats };
        explanation.write(MAX_NAMES)
    };
    let has_groups = Cell::new(false);
    let (mut label, mut stated) = write(&|id| {
        let shown = facts.fleet.shown(id);
        has_groups.set(has_groups.get() || shown.ambiguous);
        shown.to_string()
    });
    // Only people get the groups, because silences match the label.
    if has_groups.get() {
        let explanation = stated.explanation;
        (label, stated) = write(&|id| id.target.to_string());
        stated.explanation = explanation;
    }
    if stated.kind.is_none() && decision.topic.kind.is_outage() {
        stated.kind = most_common_kind(facts, &decision.hosts);
    }
    (label, stated)
}

/// Returns the beginning of the cause, and the dead services that it does not name.
fn cause_with_services(
    facts: &Facts<'_>,
    decision: &Decision,
    total: u32,
    naming: Naming<'_>,
) -> (Opening, Vec<String>) {
    let cause = cause(facts, decision, total, naming).unwrap_or(Opening::None);
    let owed = decision.hosts.iter().flat_map(|&host| facts.clocks.owed_services(host));
    let mut owed: BTreeSet<_> = owed.map(|name| &**name).collect();
    let has_probe = owed.remove(ServiceFault::PROBE);
    // The verdict on a host may begin with a service that had its own page.
    let is_named_first = |name: &&str| matches!(&cause, Opening::Verdict(cause) if cause.dead_service() == Some(name));
    let is_telling =
        !decision.is_single() || has_probe || owed.len() == 1 && owed.iter().all(is_named_first);
    if owed.is_empty() || is_telling && decision.topic.service.is_some() {
        return (cause, Vec::new());
    }
    let dead = owed.into_iter().map(str::to_owned).collect();
    (if is_telling { cause } else { Opening::None }, dead)
}

/// Returns the other services that the page of a service takes along, with their numbers of hosts.
fn further_services(facts: &Facts<'_>, decision: &Decision) -> Vec<(String, u32)> {
    if decision.topic.kind != IncidentKind::Service {
        return Vec::new();
    }
    let mut counts = BTreeMap::new();
    for name in decision.hosts.iter().flat_map(|&host| facts.clocks.owed_services(host)) {
        if Some(name) != decision.topic.service.as_ref() {
            *counts.entry(name).or_default() += 1;
        }
    }
    counts.into_iter().map(|(name, hosts)| (name.to_string(), hosts)).collect()
}

/// Returns the cause of a host's verdict, without the services that have already paged.
fn new_cause(facts: &Facts<'_>, host: TargetIndex) -> Option<Cause> {
    let is_new = |name: &str| facts.clocks.owes(host, name);
    Some(facts.step.view.cause(host)?.with_only(&is_new))
}

/// Returns whether most of these hosts are down only because their replies are too slow.
fn reply_too_late(facts: &Facts<'_>, hosts: &[TargetIndex]) -> bool {
    most_have(facts, hosts, |cause| matches!(cause, Cause::RepliesOverdue(_)))
}

/// Returns whether the causes of most of these hosts pass a test.
fn most_have(facts: &Facts<'_>, hosts: &[TargetIndex], test: fn(&Cause) -> bool) -> bool {
    let sample = sample(hosts);
    let causes = sample.clone().filter_map(|&host| new_cause(facts, host));
    2 * causes.filter(test).count() > sample.len()
}

fn most_common_kind(facts: &Facts<'_>, hosts: &[TargetIndex]) -> Option<CauseKind> {
    let causes = sample(hosts).filter_map(|&host| new_cause(facts, host));
    let kinds: Vec<_> = causes.map(|cause| cause.kind()).collect();
    let count = |kind: &CauseKind| kinds.iter().filter(|&other| other == kind).count();
    kinds.iter().copied().max_by_key(count)
}

/// Returns up to 100 of these hosts, evenly spread.
fn sample(hosts: &[TargetIndex]) -> impl ExactSizeIterator<Item = &TargetIndex> + Clone {
    hosts.iter().step_by(hosts.len() / 100 + 1)
}

fn cause(
    facts: &Facts<'_>,
    decision: &Decision,
    total: u32,
    naming: Naming<'_>,
) -> Option<Opening> {
    let Decision { topic, hosts, .. } = decision;
    let parent = parents::dead_parent(facts, topic, hosts).map(|(parent, _)| parent);
    let is_overdue = topic.kind == IncidentKind::Down
        && reply_too_late(facts, parent.as_ref().map_or(hosts, std::slice::from_ref));
    let parent = parent.and_then(|parent| Some(facts.fleet.id_of(facts.fleet.target(parent)?)));
    Some(match (&decision.scope, decision.rule, parent) {
        (IncidentScope::Other, ..) => Opening::Newest(names(facts, decision, naming)),
        (.., Some(parent)) if is_overdue => Opening::BehindOverdue(naming(parent)),
        (.., Some(parent)) => Opening::Behind(naming(parent)),
        (IncidentScope::Target(_), ..) if is_overdue => Opening::OneOverdue,
        (IncidentScope::Target(id), ..) => {
            // With the other kinds the verdict is `up`, and its cause says nothing.
            let is_telling = topic.kind.is_outage() || topic.kind == IncidentKind::Slow;
            let cause = new_cause(facts, facts.fleet.find(id)?);
            Opening::Verdict(cause.filter(|_| is_telling)?)
        }
        (_, Rule::NoneUp, _) => Opening::NoneUp,
        _ if !decision.removed.is_empty() => {
            Opening::RemovedNames(names(facts, decision, naming), decision.removed.len() as u32)
        }
        _ if topic.kind == IncidentKind::Down
            && !is_overdue
            && hosts.iter().all(|&host| facts.clocks.history(host).is_new()) =>
        {
            Opening::NeverAnswered(
                (hosts.len() <= MAX_NAMES).then(|| names(facts, decision, naming)),
            )
        }
        _ => {
            let count = hosts.len();
            let total = total as usize;
            let is_part = 2 * count < total || count <= MAX_NAMES && count < total;
            let names = (topic.kind.is_outage() && is_part).then(|| names(facts, decision, naming));
            match names {
                Some(names) if is_overdue => Opening::OverdueNames(names),
                None if is_overdue => Opening::AllOverdue,
                names => Opening::Names(names?),
            }
        }
    })
}

/// Names the hosts that are news, and among them first those whose wait ends first. With equal
/// settings, these have been down the longest.
fn names(facts: &Facts<'_>, decision: &Decision, naming: Naming<'_>) -> String {
    /// Hosts that fail together get their verdicts within this time, and stay in the listed order.
    const TOGETHER: Duration = Duration::from_secs(10);
    let fleet = facts.fleet;
    let mut targets: Vec<_> =
        decision.hosts.iter().filter_map(|&host| Some((host, fleet.target(host)?))).collect();
    let rank = |host, target| {
        let class = fleet.class_of(target);
        // The host that stayed down must not be lost among those that are rebooting.
        let wait = class.incident_after + class.incident_backoff;
        let end = facts.clocks.get(host).and_then(|state| state.clock().reaches(wait));
        let is_news = facts.waiting.get(host).is_some();
        // The clock of a host that is only silent is about to start.
        (Reverse(is_news), end.unwrap_or(facts.clock + wait))
    };
    let first = targets.iter().map(|&(host, target)| rank(host, target)).min();
    let (_, first_end) = first.unwrap_or_default();
    targets.sort_by_cached_key(|&(host, target)| {
        let (news, end) = rank(host, target);
        (news, end.saturating_sub(first_end).as_secs() / TOGETHER.as_secs())
    });
    let name = |at: usize| match targets.get(at) {
        Some((_, target)) => naming(fleet.id_of(target)),
        None => naming(decision.removed[at - targets.len()].1.id.clone()),
    };
    text::names((0..targets.len() + decision.removed.len()).map(name), MAX_NAMES)
}
