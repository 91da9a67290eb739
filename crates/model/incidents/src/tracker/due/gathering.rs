//! Ends the seconds for which a host waits for the other verdicts of its outage.
//!
//! The wait lasts while further hosts keep falling silent, but at most `MAX_GATHER` unless the
//! interval is longer. A monitor that has just joined its cluster first pings the hosts itself.

use probe_common::index::TargetIndex;

use super::waiting::{Need, Phase, Waiting};
use crate::{
    IncidentKind,
    tracker::{
        clocks::known::KnownHosts,
        thresholds::{GROUP_GATHER, MAX_REJOIN_WAIT},
        values::{Clock, Past, Role, Times, Topic, class_of},
    },
};

/// Returns when a host has waited long enough; `None` if it has no symptom yet.
pub fn end_of(
    waiting: &Waiting,
    known: KnownHosts<'_>,
    host: TargetIndex,
    role: Role,
    times: Times,
) -> Option<Clock> {
    let candidate = waiting.get(host)?;
    let class = class_of(known.fleet, host)?;
    let state = known.clocks.get(host)?;
    let mut gathered = waiting.gathered(candidate, class, state.overdue(class))?;
    // Agents check at different moments, by default up to five seconds apart.
    if state.restart_end().is_some() {
        gathered = gathered.max(candidate.since? + GROUP_GATHER);
    }
    if candidate.topic.kind.is_of_services() && state.services.may_relapse() {
        gathered = gathered.max(waiting.relapse_gathered(candidate, class).unwrap_or_default());
    }
    // In a cluster, a monitor can have verdicts before it has pinged all hosts.
    let pings = match (role, candidate.topic.kind, state.history.past) {
        (Role::Alone, ..) => return Some(gathered),
        // The host may only lack a verdict because the quorum was lost.
        (_, IncidentKind::Unwatched, _) => class.policy.dead_after,
        // The page of a new monitor must count the hosts behind a dead switch.
        (.., Past::Unknown) => class.policy.critical_after.into(),
        _ => return Some(gathered),
    };
    let judged = times.watching + class.time_to_miss(pings);
    Some(judged.clamp(gathered, gathered + MAX_REJOIN_WAIT))
}

/// Returns the hosts whose wait is over.
pub fn finish(
    waiting: &mut Waiting,
    known: KnownHosts<'_>,
    role: Role,
    times: Times,
) -> Vec<TargetIndex> {
    let now = times.now;
    let gathering = waiting.iter().filter(|(_, candidate)| candidate.phase == Phase::Gathering);
    let mut hosts: Vec<_> = gathering.map(|(host, _)| host).collect();
    hosts.retain(|&host| end_of(waiting, known, host, role, times).is_some_and(|due| due <= now));
    // New hosts go on together, or a ticket for the first would precede the page for all.
    if hosts.iter().any(|&host| known.clocks.has_never_answered(host)) {
        hosts.extend(waiting.select(&Topic::DOWN, |candidate| {
            candidate.need == Need::NeverAnswered && candidate.hold <= now
        }));
    }
    hosts.extend(end_allowances_with(waiting, known, &hosts, now));
    hosts
}

/// The clocks of one outage drift apart by a few pings. Ends the allowances that would run out
/// soon after those of the `due` hosts, so that all are judged together, and returns their hosts.
fn end_allowances_with(
    waiting: &mut Waiting,
    known: KnownHosts<'_>,
    due: &[TargetIndex],
    now: Clock,
) -> Vec<TargetIndex> {
    let clocks = known.clocks;
    let allowance =
        due.iter().map(|&host| clocks.history(host).allowance).max().unwrap_or_default();
    let mut hosts = Vec::new();
    for (&host, candidate) in waiting.hosts.iter_mut().take_while(|_| !allowance.is_zero()) {
        let history = clocks.history(host);
        if candidate.phase == Phase::Gathering
            && candidate.since.is_some()
            && candidate.hold <= now + history.allowance / 4
            && history.allowance.abs_diff(allowance) < allowance / 4
            && (candidate.topic.kind == IncidentKind::Unwatched || history.silence.is_repeated())
        {
            candidate.hold = candidate.hold.min(now);
            hosts.push(host);
        }
    }
    hosts
}
