//! Finds the hosts whose verdict came after the page for their outage. They join it without a page.

use std::{cell::LazyCell, time::Duration};

use probe_common::index::TargetIndex;

use super::{
    machines::{self, Machine},
    parents, scopes,
};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Rule, ServiceFault,
    tracker::{
        due::{
            deadlines, emergencies,
            facts::Facts,
            standing::Standing,
            waiting::{Need, Phase},
        },
        thresholds::{CATCH_UP, LARGE_OUTAGE, MIN_SHARED_HOSTS, OUTAGE_INTERVALS},
        values::{Clock, Decision, OpenIncident, Past, Role, Topic, class_of, interval_of, recent},
    },
};

/// The hosts that have just failed, and the incidents that they may belong to.
pub struct Latecomers {
    /// Positions of open incidents, the narrowest first.
    pub incidents: Vec<usize>,
    hosts: Vec<TargetIndex>,
    machines: Vec<(Machine, TargetIndex)>,
}

impl Latecomers {
    pub fn find(facts: &Facts<'_>) -> Self {
        let waiting = facts.waiting.iter();
        let clock = facts.clock;
        let waiting = waiting.filter(|(_, candidate)| {
            candidate.phase == Phase::Gathering
                && (candidate.hold <= clock || candidate.topic.kind == IncidentKind::Unwatched)
        });
        let mut hosts = Vec::new();
        let mut window = Duration::ZERO;
        let mut machines = Vec::new();
        for (host, candidate) in waiting {
            hosts.push(host);
            machines.push((machines::key(facts.fleet, &candidate.topic, host), host));
            window = match candidate.need {
                Need::Orphan | Need::StillDown => Duration::MAX,
                _ => window.max(verdict_window(facts, host)),
            };
        }
        machines.sort_unstable();
        let recent = recent(facts.open, facts.clock, window).filter(|(_, open)| {
            !hosts.is_empty() && open.takes_hosts() && open.headline().is_of_hosts()
        });
        let mut recent: Vec<_> = recent.map(|(at, _)| at).collect();
        recent.sort_by_key(|&at| facts.open[at].headline().width());
        Self { incidents: recent, hosts, machines }
    }

    /// Returns the hosts that belong to the incident at this position, and still wait.
    pub fn of(&self, facts: &Facts<'_>, at: usize) -> Vec<TargetIndex> {
        let open = &facts.open[at];
        let headline = open.headline();
        let topic = Topic::of(headline);
        let mut members = if headline.is_single() {
            let machine =
                open.affected().next().map(|host| machines::key(facts.fleet, &topic, host));
            let first = self.machines.partition_point(|entry| Some(entry.0) < machine);
            let same = self.machines[first..].iter().take_while(|entry| Some(entry.0) == machine);
            same.map(|entry| entry.1).collect()
        } else {
            scopes::within(facts, headline, &self.hosts)
        };
        members.retain(|&host| {
            belongs_to(facts, open, &topic, host) && facts.known.reaches(headline, host)
        });
        let named = &open.incident.services;
        let is_named =
            |name: &str| named.contains(name) || headline.service.as_deref() == Some(name);
        let names_some =
            headline.kind.is_of_services() && (headline.service.is_some() || !named.is_empty());
        if names_some && !is_named(ServiceFault::PROBE) {
            members.retain(|&host| {
                let mut owed = facts.clocks.owed_services(host);
                owed.all(|service| **service == *ServiceFault::PROBE || is_named(service))
            });
        }
        members
    }
}

fn belongs_to(facts: &Facts<'_>, open: &OpenIncident, topic: &Topic, host: TargetIndex) -> bool {
    let headline = open.headline();
    let Some(candidate) = facts.waiting.get(host) else {
        return false;
    };
    // A firewall that rejects probes sends too few errors for all hosts behind it.
    let is_rejected = (headline.kind, candidate.topic.kind)
        == (IncidentKind::Down, IncidentKind::Zombie)
        && facts.clocks.owes(host, ServiceFault::PROBE);
    let has_its_symptom = facts.clocks.is_part_of(host, &candidate.topic, topic);
    // In a mass failure, most hosts end here, before anything else of them is read.
    if !has_its_symptom && !is_rejected || open.has_host(host) {
        return false;
    }
    let past = facts.clocks.history(host).past;
    let is_recent = facts.clock <= open.opened + verdict_window(facts, host);
    let was_missed = open.is_adopted && open.opened <= facts.watching;
    let has_one_cause =
        reported_half(headline) || !headline.scope.is_unbounded() && headline.rule != Rule::Backoff;

    match candidate.need {
        Need::Elastic if candidate.topic.kind.is_outage() => false,
        _ if !facts.known.has_labels(headline, host) => false,
        _ if headline.pattern != Pattern::Outage => {
            headline.pattern == Pattern::NeverAnswered
                && was_missed
                && past == Past::Unknown
                && is_undated(facts, host)
        }
        _ if follows_silence(facts, open, host) && !(was_missed && is_undated(facts, host)) => {
            false
        }
        _ if !candidate.topic.kind.is_outage() => {
            let is_late = facts.clock <= open.opened + verdict_window(facts, host) / 4;
            is_late || reported_half(headline) || candidate.need == Need::Orphan
        }
        _ if was_missed && past != Past::NeverAnswered && is_undated(facts, host) => true,
        _ if !failed_with(facts, headline, open.opened, host) => false,
        Need::NeverAnswered => is_recent && headline.rule == Rule::HalfUnanswered,
        Need::Failure if past == Past::Unknown && headline.rule == Rule::ColdStart => is_recent,
        Need::Failure | Need::Elastic => is_recent && has_one_cause,
        Need::Orphan | Need::StillDown => has_one_cause,
    }
}

/// Returns whether a host has failed after somebody silenced an incident, and so is news to them.
fn follows_silence(facts: &Facts<'_>, open: &OpenIncident, host: TargetIndex) -> bool {
    let Some(silence) = &open.incident.silence else {
        return false;
    };
    let failed = facts.clocks.get(host).and_then(|state| state.failed);
    let failed = failed.or_else(|| facts.waiting.waits_since(host)).unwrap_or(facts.clock);
    failed + facts.step.age_of(silence.since) > facts.clock
}

/// Returns whether a page reported at least half of a shared scope as down.
fn reported_half(headline: &Headline) -> bool {
    // The total of unwatched hosts is only their own number.
    (headline.kind != IncidentKind::Unwatched || headline.total >= MIN_SHARED_HOSTS)
        && !headline.is_single()
        && (1..=2 * headline.down.max(headline.count)).contains(&headline.total)
}

/// The contract's second exception: returns whether a host failed in time to belong to a page.
pub fn failed_with(
    facts: &Facts<'_>,
    headline: &Headline,
    opened: Clock,
    host: TargetIndex,
) -> bool {
    let intervals = if reported_half(headline) || is_cut_off(facts, headline, opened, host) {
        OUTAGE_INTERVALS
    } else {
        // A large outage strains the monitor, and an excused ping dates a failure too late.
        u32::from(headline.count >= LARGE_OUTAGE)
    };
    let failed = facts.clocks.get(host).and_then(|state| state.failed);
    failed.is_none_or(|failed| failed <= opened + interval_of(facts.fleet, host) * intervals)
        && (!headline.rule.is_at_deadline() || failed_with_first(facts, headline, opened, host))
}

/// Returns whether a host failed together with the first one of a page at a deadline, or was due
/// at that page itself.
fn failed_with_first(
    facts: &Facts<'_>,
    headline: &Headline,
    opened: Clock,
    host: TargetIndex,
) -> bool {
    let lead = Duration::from_millis(headline.opened.saturating_sub(headline.since));
    let cutoff = opened.saturating_sub(lead) + interval_of(facts.fleet, host) * OUTAGE_INTERVALS;
    let due = match headline.rule {
        Rule::SharedCause => deadlines::shared_deadline(facts.known, host),
        _ => facts.deadline(host).map(|(due, _)| due),
    };
    deadlines::failed_by(facts.known, host, cutoff, facts.clock)
        || due.is_some_and(|due| due <= opened + CATCH_UP)
}

/// Returns whether a page reported the death of a host's parent. When a shard fails over, the
/// hosts behind it get their verdicts late. A parent that died long ago may only ignore pings.
fn is_cut_off(facts: &Facts<'_>, headline: &Headline, opened: Clock, host: TargetIndex) -> bool {
    let has_just_died = |parent| {
        let failed = facts.clocks.get(parent).and_then(|state| state.failed);
        let interval = interval_of(facts.fleet, parent);
        failed.is_some_and(|failed| {
            failed <= opened + interval && opened <= failed + interval * OUTAGE_INTERVALS
        })
    };
    facts.step.role != Role::Alone
        && matches!(headline.scope, IncidentScope::Parent(_))
        && headline.kind == IncidentKind::Down
        && facts
            .fleet
            .target(host)
            .and_then(|target| parents::outermost_dead(facts, facts.fleet.parents(target.class)))
            .is_some_and(has_just_died)
}

/// Returns whether a host may have failed, and paged, while this monitor was not watching.
pub fn is_undated(facts: &Facts<'_>, host: TargetIndex) -> bool {
    let watching = facts.watching + CATCH_UP + interval_of(facts.fleet, host);
    facts.clocks.get(host).is_some_and(|state| {
        state.history.past == Past::Unknown || state.failed.is_some_and(|failed| failed <= watching)
    }) && !facts.step.view.is_unannounced_elsewhere(host)
        && facts.waiting.get(host).is_none_or(|candidate| !candidate.is_owed)
}

/// Returns for how long after a page the verdict on a host of its outage can arrive.
fn verdict_window(facts: &Facts<'_>, host: TargetIndex) -> Duration {
    class_of(facts.fleet, host).map_or(Duration::ZERO, |class| {
        class.time_to_miss(class.policy.dead_after) + class.interval * OUTAGE_INTERVALS
    })
}

/// Pages at once for the parents that died in an outage which has just paged, but lack the labels
/// of its alert. Their hosts have joined it, so rule 3 no longer counts these.
pub fn late_parents(facts: &Facts<'_>, hosts: &[TargetIndex]) -> Vec<Decision> {
    let is_late = |&&host: &&TargetIndex| {
        facts.waiting.get(host).is_some_and(|candidate| candidate.topic == Topic::DOWN)
            && facts.domains().as_parent(host).is_some()
            && recent(facts.open, facts.clock, verdict_window(facts, host)).any(|(_, open)| {
                let page = open.headline();
                Topic::DOWN.matches(page)
                            && page.pattern == Pattern::Outage
                            && reported_half(page)
                            && !facts.known.has_labels(page, host)
                            // `within` would miss a parent of another owner.
                            && facts.domains().scope_filter(&page.scope)(host)
            })
    };
    let mut late: Vec<_> = hosts.iter().filter(is_late).copied().collect();
    // If the hosts of a further rack have not joined, their own page will include their switch.
    let spreading = LazyCell::new(|| facts.spreading());
    late.retain(|&host| {
        emergencies::wider_zone(facts, host, &spreading).is_none()
            || !has_emergency_behind(facts, host)
    });
    if late.is_empty() {
        return Vec::new();
    }
    let scope = scopes::of_all(facts, &Topic::DOWN, &late);
    vec![Decision::new(Rule::SharedCause, &Topic::DOWN, scope, late)]
}

/// Returns whether rule 3 still counts half of the hosts behind a parent.
fn has_emergency_behind(facts: &Facts<'_>, parent: TargetIndex) -> bool {
    let domains = facts.domains();
    let census = facts.census;
    domains
        .as_parent(parent)
        .and_then(|domain| census.find(&domains.all[domain].scope))
        .is_some_and(|domain| census[domain].is_emergency_with(&[Standing::Gathering]))
}
