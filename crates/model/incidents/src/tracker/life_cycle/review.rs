//! Reviews an open incident of hosts: how its members are doing, and which of them need another
//! incident.
//!
//! Once half of the hosts have been well for `resolve_after`, smaller incidents take over the
//! rest. Only changes and timers cause a review, so `replay` can skip idle time.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::{figures, ledger::Ledger, recovery, release, sharing::PeerStatus, status};
use crate::{
    IncidentKind, Pattern, Rule,
    tracker::{
        clocks::{Clocks, Readings, known::KnownHosts},
        due::groups::Groups,
        thresholds::{
            BACKOFF_QUIET, MAX_GATHER, MAX_NAMES, MAX_TRACED, MEASURED_PER_SECOND, TRACE_TIME,
        },
        values::{Claim, Clock, MemberId, OpenIncident, Status, Step, class_of, has},
    },
};

#[derive(Default)]
pub struct Reviewed {
    /// The members whose need for an incident may have changed.
    pub hosts: Vec<TargetIndex>,
    /// The hosts of each incident that has just said that they flap.
    pub flaps: Vec<Vec<TargetIndex>>,
    /// The members that have just worked again, by the position of their incident.
    pub released: Vec<(usize, Vec<MemberId>)>,
}

/// Reviews the incidents that a changed host or a timer concerns.
pub fn incidents(
    step: &Step<'_>,
    ledger: &mut Ledger,
    known: KnownHosts<'_>,
    groups: &Groups,
    readings: &Readings,
) -> Reviewed {
    let clock = ledger.clock;
    let Readings { changed, up } = readings;
    let mut reviewed = Reviewed::default();
    for (at, open) in ledger.open.iter_mut().enumerate() {
        let is_due = open.next_review.is_some_and(|due| due <= clock);
        // A new host can already be a member, if a peer has named it.
        let has_news = || open.has_any(changed) || open.has_any(up);
        if open.headline().is_of_hosts() && (is_due || has_news()) {
            let refreshed = update_members(known, groups, step, open, changed, clock);
            reviewed.hosts.extend(refreshed.touched);
            reviewed.released.push((at, refreshed.released));
            if open.headline().pattern == Pattern::Outage {
                reviewed.flaps.extend(count_repeats(known.clocks, open, step.time));
                reviewed.hosts.extend(mark_leaving(known, step, open, clock));
            }
        }
        note_trace(step, open, clock);
    }
    reviewed
}

/// The conditions and settings of all but the sorted `changed` hosts must be those of the last
/// review.
fn update_members(
    known: KnownHosts<'_>,
    groups: &Groups,
    step: &Step<'_>,
    open: &mut OpenIncident,
    changed: &[TargetIndex],
    clock: Clock,
) -> release::Refreshed {
    let incident = open.incident.clone();
    let now = (clock, step.time);
    let headline = &incident.headline;
    let has_flapped = has_flapped(open);
    if headline.pattern == Pattern::Restarts {
        let end = open.wave.last_arrival.unwrap_or(clock) + BACKOFF_QUIET;
        let status = if clock < end { Status::Unclear } else { Status::Well };
        recovery::refresh(open, now, Duration::ZERO, |_, _| status);
        open.review_at(end);
        return release::Refreshed::default();
    }
    if headline.kind == IncidentKind::Zombie {
        review_services(known.clocks, step, open, clock);
    }
    let services = std::mem::take(&mut open.services);
    let mut elsewhere = None;
    let mut has_doubts = false;
    let linger = step.settings.resolve_after;
    let verdict_age = |subject| status::verdict_age(known, step, headline, subject);
    let refreshed = release::refresh(open, now, linger, verdict_age, |subject, member| {
        let MemberId::Host(host) = subject else {
            let peers = elsewhere.get_or_insert_with(|| PeerStatus::new(step, &headline.id));
            return peers
                .of(member, known.inventory.records.0.contains_key(&member.key))
                .unwrap_or_else(|| {
                    status::of_removed(known, groups, step, &incident, member, clock)
                });
        };
        let named = services.get(&member.key).map_or(headline.service.as_slice(), Vec::as_slice);
        let status = || {
            status::of_spare(known, groups, headline, host)
                .or_else(|| status::of_services(known, step, headline, host, named))
                .unwrap_or_else(|| status::of_host(known, headline, has_flapped, host, member))
        };
        // This saves looking up each host of a dead site. The simulations verify the shortcut.
        if member.was_failing && !has(changed, host) {
            #[cfg(test)]
            assert_eq!(status(), Status::Failing, "{host:?}");
            return Status::Failing;
        }
        let status = status();
        if status::is_unproven_recovery(status, step, headline, host, named) {
            has_doubts = true;
            return Status::Unclear;
        }
        let status = status::unless_starting(status, known, step, headline, host, member, clock);
        let awaits_reason = !named.is_empty() && matches!(status, Status::LessSevere { .. });
        has_doubts |= status == Status::Starting || awaits_reason;
        status
    });
    open.services = services;
    // No change of a condition reports the end of either.
    if elsewhere.is_some() || has_doubts {
        open.review_at(clock + MAX_GATHER);
    }
    refreshed
}

/// Marks and returns the members that need another incident, and updates the measurement.
fn mark_leaving(
    known: KnownHosts<'_>,
    step: &Step<'_>,
    open: &mut OpenIncident,
    clock: Clock,
) -> Vec<TargetIndex> {
    let incident = open.incident.clone();
    let headline = &incident.headline;
    // Members leave an outage only after most have recovered, and listing them is costly.
    if headline.kind == IncidentKind::Down && open.recovered.is_none() {
        return Vec::new();
    }
    if headline.kind == IncidentKind::Unwatched {
        let dead = dead_remainder(known, step, open, clock);
        return set_claims(open, dead, Claim::Leaving);
    }
    let failing = open
        .hosts()
        .filter(|&(host, member)| member.was_failing && known.clocks.symptom(host).is_some());
    let failing = failing.map(|(host, _)| host).collect();
    let claim = if headline.kind.is_outage() { Claim::StillDown } else { Claim::Leaving };
    let leaving = outgrown(step, open, failing, clock);
    let mut leaving = set_claims(open, leaving, claim);
    if !headline.kind.is_outage() {
        let hidden = hidden_remainder(known.clocks, open);
        leaving.extend(set_claims(open, hidden, Claim::Leaving));
    }
    if headline.kind == IncidentKind::Flapping {
        let members: Vec<_> = open.affected().collect();
        figures::note_crash_loop(step, open, &members);
    }
    if matches!(headline.kind, IncidentKind::Loss | IncidentKind::Mtu | IncidentKind::Slow) {
        figures::measure(step, open);
        let pause = (open.members.len() as u64 / MEASURED_PER_SECOND).clamp(1, 5);
        open.review_at(clock + Duration::from_secs(pause));
    }
    leaving
}

/// Sets the claim on these hosts, and returns them.
fn set_claims(open: &mut OpenIncident, hosts: Vec<TargetIndex>, claim: Claim) -> Vec<TargetIndex> {
    for &host in &hosts {
        open.members.entry(MemberId::Host(host)).and_modify(|member| member.claim = claim);
    }
    hosts
}

/// Returns the unreachable members that stay dead although half of all are back. The path works, so
/// they need a page of their own.
fn dead_remainder(
    known: KnownHosts<'_>,
    step: &Step<'_>,
    open: &mut OpenIncident,
    clock: Clock,
) -> Vec<TargetIndex> {
    // Hosts that went into maintenance, or were removed, prove no repair.
    let Some(eased) = open.recovered.and(open.incident.eased) else {
        return Vec::new();
    };
    let mut dead: Vec<_> = open.affected().collect();
    dead.retain(|&host| known.clocks.is_down(host));
    // Their verdicts may be from before the repair.
    let classes = dead.iter().filter_map(|&host| class_of(known.fleet, host));
    let detection = classes.map(|class| class.time_to_miss(class.policy.dead_after.max(2)));
    let due = clock.saturating_sub(step.age_of(eased)) + detection.max().unwrap_or_default();
    if clock < due {
        open.review_at(due);
        dead.clear();
    }
    dead
}

/// Returns the last members of a degraded scope, if something worse hides the recovery of them all.
/// They would keep its incident open, and the scope's next fault would join that without a page.
fn hidden_remainder(clocks: &Clocks, open: &OpenIncident) -> Vec<TargetIndex> {
    let is_worse = |kind: IncidentKind| kind.is_outage() || kind < open.headline().kind;
    let is_hidden = |host| clocks.symptom(host).is_some_and(|symptom| is_worse(symptom.kind));
    let staying = || {
        let hosts = open.hosts();
        hosts.filter_map(|(host, member)| (!member.claim.is_leaving()).then_some(host))
    };
    // If all hosts have got worse, nothing says that the fault is over.
    if staying().all(is_hidden) && open.count() < open.incident.peak {
        return staying().collect();
    }
    Vec::new()
}

/// Updates which services an incident of zombies covers.
fn review_services(clocks: &Clocks, step: &Step<'_>, open: &mut OpenIncident, clock: Clock) {
    let mut before = std::mem::take(&mut open.services);
    for (&subject, member) in &open.members {
        let mut named = before.remove(&member.key).unwrap_or_default();
        if let MemberId::Host(host) = subject
            && let Some(state) = clocks.get(host)
        {
            let doubted = named.iter().filter(|name| step.view.is_in_doubt(host, Some(name)));
            let mut doubted: Vec<_> = doubted.cloned().collect();
            state.services.update_named(&mut named, clock);
            doubted.retain(|name| !named.contains(name));
            named.extend(doubted);
        }
        if !named.is_empty() {
            open.services.insert(member.key, named);
        }
    }
}

/// Counts how often most members relapsed. Returns them if they have just flapped.
fn count_repeats(clocks: &Clocks, open: &mut OpenIncident, time: u64) -> Option<Vec<TargetIndex>> {
    let failing = open.count() + open.incident.withdrawn;
    let peak = open.incident.peak;
    open.has_ebbed |= 4 * failing < peak;
    if !open.has_ebbed || 2 * failing <= peak {
        return None;
    }
    // An unknown host keeps an outage open, but is not known to be down again.
    let is_unknown = |&host: &TargetIndex| {
        let kind = clocks.symptom(host).map(|symptom| symptom.kind);
        kind == Some(IncidentKind::Unwatched) && kind != Some(open.headline().kind)
    };
    let unknown = open.affected().filter(is_unknown).count() as u32;
    if 2 * (failing - unknown) <= peak {
        if 2 * unknown > peak && !open.incident.became_unknown {
            open.edit().became_unknown = true;
        }
        return None;
    }
    open.has_ebbed = false;
    let incident = open.edit();
    incident.repeats += 1;
    incident.repeated = time;
    incident.became_unknown = false;
    has_flapped(open).then(|| open.hosts().map(|(host, _)| host).collect())
}

/// Returns whether an incident has said that its hosts flap. A single host that is down twice does
/// not flap yet.
fn has_flapped(open: &OpenIncident) -> bool {
    let headline = open.headline();
    headline.kind.is_outage()
        && headline.pattern == Pattern::Outage
        && open.incident.repeats > headline.is_single().into()
}

/// Returns the failing members that have a cause of their own, or need a more urgent incident.
fn outgrown(
    step: &Step<'_>,
    open: &mut OpenIncident,
    failing: Vec<TargetIndex>,
    clock: Clock,
) -> Vec<TargetIndex> {
    if let Some(hosts) = figures::leaving_sites(step, open, &failing, clock) {
        return hosts;
    }
    if figures::has_escalated(step, open, &failing) {
        return failing;
    }
    match open.recovered.map(|since| since + step.settings.resolve_after) {
        Some(due) if due > clock => open.review_at(due),
        Some(_) if !failing.is_empty() && needs_successor(step, open, &failing) => return failing,
        _ => {}
    }
    figures::lossier_parts(step, open, &failing)
}

/// Returns whether the members that have not recovered need an incident of their own.
fn needs_successor(step: &Step<'_>, open: &OpenIncident, stragglers: &[TargetIndex]) -> bool {
    let headline = open.headline();
    let most = headline.count.min(MAX_NAMES as u32);
    let names_all = headline.facts.named.is_some() && open.incident.peak <= most;
    // The page of a backoff was sent for the hosts that stayed down, and names them first.
    if names_all || headline.is_single() || headline.rule == Rule::Backoff {
        return false;
    }
    if !headline.kind.is_outage() {
        return figures::have_own_causes(step, open, stragglers);
    }
    // Hosts that went into maintenance, or were removed, have not recovered.
    2 * open.count() + open.incident.withdrawn <= open.incident.peak
}

/// Records where the path to a dead member ends. Traces start in the order of deaths, so any member
/// may have one.
fn note_trace(step: &Step<'_>, open: &mut OpenIncident, clock: Clock) {
    if clock < open.began + TRACE_TIME
        && open.headline().kind == IncidentKind::Down
        && open.incident.evidence.path.is_none()
    {
        let path = open
            .affected()
            .take(MAX_TRACED)
            .find_map(|host| Some(step.view.cause(host)?.path_end()?.to_string()));
        if path.is_some() {
            open.edit().evidence.path = path;
        }
    }
}
