//! Reviews an open incident of hosts: how its rows are doing, and which of them need another
//! incident.
//!
//! Only changes and timers cause a review, so `replay` can skip idle time.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::{
    figures,
    ledger::Ledger,
    members,
    readings::Reader,
    sharing::PeerReadings,
    table::{self, Refreshed},
};
use crate::{
    IncidentKind, Pattern, Rule,
    tracker::{
        clocks::{Clocks, Readings, known::KnownHosts},
        due::groups::Groups,
        thresholds::{
            BACKOFF_QUIET, MAX_GATHER, MAX_NAMES, MAX_TRACED, MEASURED_PER_SECOND, TRACE_TIME,
        },
        values::{
            Clock, FaultId, OpenIncident, Reading, Relapse, Review, Row, State, Step, class_of,
            has, sort,
        },
    },
};

#[derive(Default)]
pub struct Reviewed {
    /// The hosts whose need for an incident may have changed.
    pub hosts: Vec<TargetIndex>,
    /// The hosts of each incident that has just said that they flap.
    pub flaps: Vec<Vec<TargetIndex>>,
    /// The outages that have just ended, by the kind of their page.
    pub released: Vec<(IncidentKind, Vec<FaultId>)>,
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
    let reader = Reader { step, known, groups, clock };
    let Readings { changed, up } = readings;
    let mut reviewed = Reviewed::default();
    for open in &mut ledger.open {
        let is_due = open.next_review.is_some_and(|due| due <= clock);
        // A new host can already be a member, if a peer has named it.
        let has_news = || open.has_any(changed) || open.has_any(up);
        if open.headline().is_of_hosts() && (is_due || has_news()) {
            let refreshed = read_rows(reader, open, changed);
            reviewed.hosts.extend(refreshed.touched);
            if open.headline().is_outage_of_hosts() {
                reviewed.released.push((open.headline().kind, refreshed.released));
            }
            if open.headline().pattern == Pattern::Outage {
                reviewed.flaps.extend(count_repeats(known.clocks, open, step.time));
                reviewed.hosts.extend(mark_remainder(reader, open));
                update_figures(step, open, clock);
            }
        }
        note_trace(step, open, clock);
    }
    reviewed
}

/// The conditions and settings of all but the sorted `changed` hosts must be those of the last
/// review.
fn read_rows(reader: Reader<'_>, open: &mut OpenIncident, changed: &[TargetIndex]) -> Refreshed {
    let Reader { step, known, clock, .. } = reader;
    let now = (clock, step.time);
    let kind = open.headline().kind;
    if open.headline().pattern == Pattern::Restarts {
        let end = open.wave.last_arrival.unwrap_or(clock) + BACKOFF_QUIET;
        let reading = if clock < end { Reading::Hidden } else { Reading::Works };
        table::refresh(open, now, Duration::ZERO, |_| None, |_, _, _| reading);
        open.review_at(end);
        return Refreshed::default();
    }
    if kind == IncidentKind::Zombie {
        let unread = open.hosts_with(|row| row.reading.is_none());
        let mut hosts: Vec<_> = unread.chain(changed.iter().copied()).collect();
        sort(&mut hosts);
        members::add_services(open, known.clocks, &hosts, clock);
    }
    let mut peers = None;
    let mut has_doubts = false;
    let verdict = |id: &FaultId| reader.verdict(kind, id);
    let refreshed =
        table::refresh(open, now, step.settings.resolve_after, verdict, |open, id, row| {
            let Some(host) = id.host() else {
                has_doubts = true;
                let peers =
                    peers.get_or_insert_with(|| PeerReadings::new(step, &open.headline().id));
                let left_down = known.inventory.records.0.contains_key(&row.key);
                return peers
                    .of(row.key, left_down)
                    .unwrap_or_else(|| reader.of_removed(open, row));
            };
            let read = || reader.of_host(open, host, id.service().map(|name| &**name), row);
            // This saves looking up each host of a dead site. The simulations verify the shortcut.
            if row.state == State::Told && row.is_failing() && !has(changed, host) {
                #[cfg(test)]
                assert_eq!(read().0, Reading::Fails, "{id:?}");
                return Reading::Fails;
            }
            let (reading, is_in_doubt) = read();
            has_doubts |= is_in_doubt;
            reading
        });
    // No change of a condition reports the end of a doubt.
    if has_doubts {
        open.review_at(clock + MAX_GATHER);
    }
    refreshed
}

/// Makes the rows owed that the page no longer stands for, and returns their hosts.
fn mark_remainder(reader: Reader<'_>, open: &mut OpenIncident) -> Vec<TargetIndex> {
    let Reader { step, known, clock, .. } = reader;
    let linger = step.settings.resolve_after;
    let review = Review { clock, linger, relapse: Relapse::No, is_start_over: false };
    let (hosts, reading) = match open.headline().kind {
        IncidentKind::Unwatched => (dead_remainder(known, step, open, clock), Reading::Outgrown),
        kind if kind.is_outage() => (left_behind(reader, open), Reading::LeftBehind),
        _ => {
            let mut hosts = outgrown(step, open, failing(known.clocks, open), clock);
            sort(&mut hosts);
            hosts.extend(hidden_remainder(known.clocks, open, &hosts));
            sort(&mut hosts);
            (hosts, Reading::Outgrown)
        }
    };
    table::mark(open, &hosts, reading, review);
    hosts
}

/// Returns the hosts that have the verdict for a failing row, which the page has counted.
fn failing(clocks: &Clocks, open: &OpenIncident) -> Vec<TargetIndex> {
    let hosts = open.hosts_with(|row| row.is_failing() && row.is_affected());
    hosts.filter(|&host| clocks.symptom(host).is_some()).collect()
}

fn update_figures(step: &Step<'_>, open: &mut OpenIncident, clock: Clock) {
    match open.headline().kind {
        IncidentKind::Flapping => {
            let members: Vec<_> = open.affected().collect();
            figures::note_crash_loop(step, open, &members);
        }
        IncidentKind::Loss | IncidentKind::Mtu | IncidentKind::Slow => {
            figures::measure(step, open);
            let pause = (open.rows.len() as u64 / MEASURED_PER_SECOND).clamp(1, 5);
            open.review_at(clock + Duration::from_secs(pause));
        }
        _ => {}
    }
}

/// Returns the hosts that have never come back, `resolve_after` after half of all first did.
fn left_behind(reader: Reader<'_>, open: &mut OpenIncident) -> Vec<TargetIndex> {
    let has_stayed_down = |row: &Row| row.is_affected() && !row.state.has_worked();
    let stayed_down = open.count_with(has_stayed_down);
    // Hosts that went into maintenance, or were removed, have not recovered.
    let is_few = 2 * stayed_down + open.incident.withdrawn <= open.incident.peak;
    open.returned = is_few.then(|| open.returned.unwrap_or(reader.clock));
    let Some(since) = open.returned else {
        return Vec::new();
    };
    if stayed_down == 0 || names_stragglers(open) {
        return Vec::new();
    }
    let due = since + reader.step.settings.resolve_after;
    if reader.clock < due {
        open.review_at(due);
        return Vec::new();
    }
    let hosts = open.hosts_with(|row| row.state == State::Told && row.is_failing());
    hosts.filter(|&host| reader.known.clocks.symptom(host).is_some()).collect()
}

/// Returns whether the page has named the hosts that stay down, so that they need no other.
fn names_stragglers(open: &OpenIncident) -> bool {
    let headline = open.headline();
    let most = headline.count.min(MAX_NAMES as u32);
    let names_all = headline.facts.named.is_some() && open.incident.peak <= most;
    // The page of a backoff was sent for the hosts that stayed down, and names them first.
    names_all || headline.is_single() || headline.rule == Rule::Backoff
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
fn hidden_remainder(
    clocks: &Clocks,
    open: &OpenIncident,
    leaving: &[TargetIndex],
) -> Vec<TargetIndex> {
    let is_worse = |kind: IncidentKind| kind.is_outage() || kind < open.headline().kind;
    let is_hidden = |host| clocks.symptom(host).is_some_and(|symptom| is_worse(symptom.kind));
    let staying = || {
        let hosts = open.hosts_with(|row| !row.state.is_owed() || row.is_hidden());
        hosts.filter(|&host| !has(leaving, host))
    };
    // If all hosts have got worse, nothing says that the fault is over.
    if staying().all(is_hidden) && open.count() < open.incident.peak {
        return staying().collect();
    }
    Vec::new()
}

/// Counts how often most members relapsed. Returns them if they have just flapped.
fn count_repeats(clocks: &Clocks, open: &mut OpenIncident, time: u64) -> Option<Vec<TargetIndex>> {
    let kind = open.headline().kind;
    let peak = open.incident.peak;
    let withdrawn = open.incident.withdrawn;
    let affected = open.count();
    let is_outage = kind.is_outage();
    // Hosts that stay down must not keep a link from counting as flapping.
    open.has_ebbed |=
        4 * (affected + withdrawn) < peak || is_outage && 2 * (affected + withdrawn) < peak;
    if !open.has_ebbed {
        return None;
    }
    let is_again = |row: &Row| row.is_affected() && (row.state.has_worked() || !is_outage);
    let failing = open.count_with(is_again) + withdrawn;
    if 2 * failing <= peak {
        return None;
    }
    // An unknown host keeps an outage open, but is not known to be down again.
    let is_unknown = |&host: &TargetIndex| {
        let current = clocks.symptom(host).map(|symptom| symptom.kind);
        current == Some(IncidentKind::Unwatched) && current != Some(kind)
    };
    let unknown = open.hosts_with(is_again).filter(is_unknown).count() as u32;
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

/// Returns the hosts of a mild symptom that have a cause of their own, or need a more urgent
/// incident.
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
        Some(_)
            if !failing.is_empty()
                && !names_stragglers(open)
                && figures::have_own_causes(step, open, &failing) =>
        {
            return failing;
        }
        _ => {}
    }
    figures::lossier_parts(step, open, &failing)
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
