//! Searches the hosts that have just failed for a shared cause, which pages before their deadline.

use probe_common::index::TargetIndex;

use super::{machines, parents, scopes};
use crate::{
    IncidentKind, IncidentScope, Rule,
    search::FailedScope,
    tracker::{
        due::{census::tally::is_emergency, emergencies, facts::Facts, rules, waiting::Phase},
        thresholds::{
            MAX_VERDICT_WAIT, MIN_PARTIAL_SCOPES, MIN_SHARED_HOSTS, MIN_SIMULTANEOUS,
            OUTAGE_INTERVALS,
        },
        values::{Decision, Topic, class_of, has, interval_of, recent, sort},
    },
};

/// An outage with a shared cause waits only for `shared_incident_after`, and half of its scope does
/// not wait for a backoff. Also returns the hosts whose search is over.
pub fn shared(facts: &Facts<'_>, topic: &Topic) -> (Vec<Decision>, Vec<TargetIndex>) {
    let all = rules::unannounced(facts, topic, Phase::Gathering);
    let mut new = all.clone();
    new.retain(|&host| facts.waiting.is_at(host, Phase::Gathered));
    if new.is_empty() {
        return Default::default();
    }
    let spreading = facts.spreading();
    let is_eager =
        |&host: &TargetIndex| !facts.deadlines.is_in_backoff(facts.known, host, facts.now);
    let is_recent = |host: &&TargetIndex| {
        let window = interval_of(facts.fleet, **host) * OUTAGE_INTERVALS;
        facts.waiting.waits_since(**host).is_none_or(|since| facts.now <= since + window)
    };
    let rule = |finding: &FailedScope| {
        let hosts = &finding.hosts;
        let shared = MIN_SHARED_HOSTS as usize;
        let mut causes = hosts.clone();
        causes.retain(|&host| {
            has(&new, host) && emergencies::wider_zone(facts, host, &spreading).is_none()
        });
        let is_domain = hosts.len() >= shared && !is_group_in_fine_zone(facts, &finding.scope);
        if is_domain && is_emergency(hosts.len() as u32, finding.size) {
            return (!causes.is_empty()).then_some(Rule::Half);
        }
        let is_shared = hosts.iter().filter(is_recent).count() >= shared.min(hosts.len());
        (is_shared && causes.iter().any(is_eager)).then_some(Rule::SharedCause)
    };
    let (mut findings, mut lone) = scopes::find(facts, topic, &all);
    findings.retain(|finding| rule(finding).is_some());
    lone.retain(is_eager);

    // A silent host may only have lost two pings, and services give no warning. Within an
    // interval the verdicts show whether a host has failed alone.
    let first = lone.iter().copied().filter(|&host| has(&new, host));
    let first = first.min_by_key(|&host| facts.waiting.waits_since(host));
    let mut loose = first.map_or_else(Vec::new, |first| simultaneous(facts, first, &lone));
    let is_one_cause = is_one_cause(facts, topic, &loose, &findings);
    let is_unsettled = match topic.kind {
        IncidentKind::Down => {
            (is_one_cause || first.is_some_and(|host| emergencies::may_be_emergency(facts, host)))
                && loose.iter().any(|&host| facts.waiting.is_at(host, Phase::Gathering))
        }
        _ => loose.len() > 1,
    };
    let mut searched = new.clone();
    if is_unsettled && first.is_some_and(|host| can_await_verdicts(facts, host)) {
        let partial = findings.extract_if(.., |finding| {
            let can_wait =
                |&host: &TargetIndex| !has(&new, host) || can_await_verdicts(facts, host);
            is_one_cause && is_partial(facts, topic, finding) && finding.hosts.iter().all(can_wait)
        });
        loose.extend(partial.flat_map(|finding| finding.hosts));
        sort(&mut loose);
        searched.retain(|&host| !has(&loose, host) || !can_await_verdicts(facts, host));
    } else {
        loose.retain(|&host| facts.waiting.waits_since(host).is_some());
        merge_simultaneous(facts, topic, &mut findings, loose);
    }
    let decide =
        |finding| Decision::of(rule(&finding).unwrap_or(Rule::SharedCause), topic, finding);
    (findings.into_iter().map(decide).collect(), searched)
}

fn can_await_verdicts(facts: &Facts<'_>, host: TargetIndex) -> bool {
    let Some((since, class)) = facts.waiting.waits_since(host).zip(class_of(facts.fleet, host))
    else {
        return false;
    };
    let overdue = facts.clocks.get(host).and_then(|state| state.overdue(class));
    facts.now < since + (class.interval * 11 / 10).min(MAX_VERDICT_WAIT)
        && overdue.is_none_or(|overdue| facts.now < overdue)
}

/// Returns whether a scope is a group within a zone below the coarsest level. That is not a
/// failure domain: each batch of a rolling reboot in rack order would be half of one.
fn is_group_in_fine_zone(facts: &Facts<'_>, scope: &IncidentScope) -> bool {
    let IncidentScope::Labels(labels) = scope else {
        return false;
    };
    let has = |name: &str| labels.iter().any(|label| label.0 == name);
    let mut fine = facts.step.settings.topology.iter().skip(1);
    has("group") && fine.any(|level| level != "group" && has(level))
}

/// Returns the hosts that are silent, or have failed within two intervals of the `first`.
fn simultaneous(facts: &Facts<'_>, first: TargetIndex, hosts: &[TargetIndex]) -> Vec<TargetIndex> {
    let since = facts.waiting.waits_since(first);
    let window = 2 * interval_of(facts.fleet, first);
    let is_near = |&host: &TargetIndex| {
        facts
            .waiting
            .waits_since(host)
            .zip(since)
            .is_none_or(|(host_since, since)| host_since.abs_diff(since) <= window)
    };
    hosts.iter().copied().filter(is_near).collect()
}

/// Returns whether simultaneous hosts without a scope are too many for chance. Beside a shared
/// outage two are enough, if each would page now anyway.
fn is_one_cause(
    facts: &Facts<'_>,
    topic: &Topic,
    loose: &[TargetIndex],
    findings: &[FailedScope],
) -> bool {
    let machines = machines::split(facts.fleet, topic, loose).len();
    let is_eager = |&host: &TargetIndex| {
        class_of(facts.fleet, host).is_some_and(|class| class.incident_after.is_zero())
    };
    let is_beside_outage = || {
        let mut recent = recent(facts.open, facts.clock, 2 * interval_of(facts.fleet, loose[0]));
        !findings.is_empty()
            || recent
                .any(|(_, open)| topic.matches(open.headline()) && !open.headline().is_single())
    };
    machines >= MIN_SIMULTANEOUS + facts.fleet.targets.len() / 100_000
        || machines > 1 && loose.iter().all(is_eager) && is_beside_outage()
}

/// Returns whether so many hosts of a scope work that the scope may not be the cause.
fn is_partial(facts: &Facts<'_>, topic: &Topic, finding: &FailedScope) -> bool {
    topic.service.is_some()
        || 10 * (finding.hosts.len() as u32) < 9 * finding.size
            && parents::dead_parent(facts, topic, &finding.hosts).is_none()
}

/// Makes one finding of the hosts that failed at once, unless whole scopes explain them.
fn merge_simultaneous(
    facts: &Facts<'_>,
    topic: &Topic,
    findings: &mut Vec<FailedScope>,
    mut hosts: Vec<TargetIndex>,
) {
    if !is_one_cause(facts, topic, &hosts, findings) {
        hosts.clear();
    }
    let partial = findings.iter().filter(|finding| is_partial(facts, topic, finding));
    let sizes: Vec<_> = partial.map(|finding| finding.hosts.len()).collect();
    let min_scopes = topic.service.as_ref().map_or(MIN_PARTIAL_SCOPES, |_| 2);
    if sizes.len() >= min_scopes || 10 * hosts.len() >= sizes.iter().sum() {
        let partial = findings.extract_if(.., |finding| is_partial(facts, topic, finding));
        hosts.extend(partial.flat_map(|finding| finding.hosts));
    }
    if !hosts.is_empty() {
        sort(&mut hosts);
        let domains = facts.domains();
        let scope = domains.narrowest(&hosts, &facts.step.settings.topology);
        let size = domains.size(&domains.extent(&scope));
        findings.push(FailedScope { scope, hosts, size, elsewhere: [0, domains.hosts - size] });
    }
}
