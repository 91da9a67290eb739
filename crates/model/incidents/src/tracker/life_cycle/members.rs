//! Gives incidents their rows, and moves rows from one incident to the next.

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_fleet::{Fleet, Group};
use probe_common::index::TargetIndex;

use super::ledger::Ledger;
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, ServiceFault,
    tracker::{
        clocks::{Clocks, known::KnownHosts},
        grouping::{evidence::Background, peers::Missing},
        inventory::{Returns, change::FleetChange},
        thresholds::PROBE_AFTERMATH,
        values::{
            Check, Clock, Decision, FaultId, OpenIncident, REFERENCES, Row, ServiceClock, Step,
            Subject, Topic,
        },
    },
};

/// Moves these sorted hosts into an incident, and out of those that they are leaving.
pub fn join(ledger: &mut Ledger, at: usize, known: KnownHosts<'_>, hosts: &[TargetIndex]) {
    let fleet = known.fleet;
    let clock = ledger.clock;
    let open = &mut ledger.open[at];
    open.wave.last_arrival = Some(clock);
    let mut rows = Vec::with_capacity(hosts.len());
    for &host in hosts {
        let Some(target) = fleet.target(host) else {
            continue;
        };
        let row = Row::new(fleet.key_of(target));
        for check in checks_of(open, known, host) {
            rows.push((FaultId { subject: Subject::Host(host), check }, row));
        }
        open.note_target(fleet, target);
    }
    open.extend(rows, clock);
    let successor = open.incident.clone();
    let successor = &successor.headline;
    for other in (0..ledger.open.len()).filter(|&other| other != at) {
        let earlier = &ledger.open[other];
        let is_absorbed = successor.absorbs.contains(&earlier.headline().id);
        let is_replaced = match earlier.headline().pattern {
            // Tickets that are adopted together share their hosts, and neither succeeds the other.
            Pattern::NeverAnswered => is_absorbed || successor.pattern != Pattern::NeverAnswered,
            _ => is_absorbed && successor.scope == IncidentScope::Other,
        };
        let mut rows = earlier.among(hosts);
        rows.retain(|(_, id, row)| {
            let has_moved = || id.service().is_none() || ledger.open[at].rows.contains_key(id);
            is_replaced || row.state.is_owed() && !row.is_hidden() && has_moved()
        });
        let rows: Vec<_> = rows.into_iter().map(|(_, id, row)| (id.clone(), *row)).collect();
        for (id, row) in rows {
            hand_over(&mut ledger.open[other], &id, successor);
            // The overflow keeps each service in its state, so that a relapse keeps its deadline.
            if is_replaced && (id.service().is_some() || row.state.excused_until().is_some()) {
                ledger.open[at].insert(id, row, clock);
            }
        }
    }
}

/// Returns the checks of a host that an incident counts when the host joins it.
fn checks_of(open: &OpenIncident, known: KnownHosts<'_>, host: TargetIndex) -> Vec<Check> {
    let clocks = known.clocks;
    let headline = open.headline();
    let owed = clocks.owed_services(host);
    let check = |name: &Arc<str>| Check::Service(name.clone());
    let mut checks = Vec::new();
    match (headline.kind, &headline.service) {
        // A page takes along the other waiting faults of its hosts.
        (IncidentKind::Service, Some(named)) => {
            let counted = owed.filter(|&name| **name == **named || headline.takes_along(name));
            checks.extend(counted.map(check));
            if !clocks.owes(host, named) {
                checks.push(Check::Service(named.as_str().into()));
            }
        }
        (IncidentKind::Zombie, _) => checks.extend(owed.map(check)),
        (IncidentKind::Down, _) if clocks.topic(host) == Some(Topic::ZOMBIE) => {
            checks.push(Check::Symptom);
            checks.extend(owed.filter(|&name| **name == *ServiceFault::PROBE).map(check));
        }
        _ => {}
    }
    if checks.is_empty() {
        checks.push(Check::Symptom);
    }
    checks
}

/// Adds the dead services of these sorted zombies that belong to their page: those that fail soon
/// after the probe, or all if another monitor or release has not said which it has named.
pub fn add_services(open: &mut OpenIncident, clocks: &Clocks, hosts: &[TargetIndex], clock: Clock) {
    let mut added = Vec::new();
    for (host, id, row) in open.among(hosts) {
        let Some(state) = clocks.get(host).filter(|state| state.has_symptom_of_services()) else {
            continue;
        };
        let probe = state.services.get(ServiceFault::PROBE).and_then(ServiceClock::since);
        let is_aftermath = probe.is_some_and(|since| clock < since + PROBE_AFTERMATH);
        if id.service().is_none() || is_aftermath && row.state.is_covered() {
            added.extend(state.services.dead().map(|name| (id.subject, name.clone(), *row)));
        }
    }
    for (subject, name, row) in added {
        open.rows.remove(&FaultId::of(subject));
        let id = FaultId { subject, check: Check::Service(name) };
        if !open.rows.contains_key(&id) {
            open.insert(id, Row { reading: None, ..row }, clock);
        }
    }
}

/// Completes a new or adopted incident after its hosts have joined.
pub fn complete(
    open: &mut OpenIncident,
    fleet: &Fleet,
    decision: &Decision,
    background: Background,
    clock: Clock,
) {
    let incident = open.edit();
    incident.follows = background.follows;
    incident.measurement = background.measurement;
    incident.evidence.elsewhere = decision.elsewhere;
    if let Some((parent, behind)) = background.parent {
        incident.evidence.parent = fleet.target(parent).map(|parent| fleet.id_of(parent));
        incident.evidence.behind = behind;
    }
    open.paged = open.paged.max(decision.hosts.len() as u32);
    // A removed host and its silent replacement count once.
    let total = Some(open.headline().total as usize).filter(|&total| total > 0);
    let mut count = open.members().count();
    for (key, host) in &decision.removed {
        let labels = host.labels.iter().map(|(name, value)| (&**name, &**value));
        if total.is_none_or(|total| count < total) {
            count += usize::from(open.add(*key, clock));
        }
        open.edit().note_labels(Some(&host.id.group), labels);
        open.edit().name_member(|| host.id.clone());
    }
}

/// Adds the members that only other monitors list.
pub fn add_unlisted(open: &mut OpenIncident, missing: &Missing, clock: Clock) {
    for &key in &missing.replaced {
        let ids: Vec<_> = open.rows_of(Subject::Key(key)).map(|(id, _)| id.clone()).collect();
        for id in ids {
            open.rows.remove(&id);
        }
    }
    for &key in &missing.unlisted {
        open.add(key, clock);
    }
    for theirs in &missing.sources {
        open.edit().groups.extend(theirs.groups.iter().cloned());
        open.edit().note_labels(None, theirs.values.iter());
    }
}

/// Moves groups with their labels into an incident, and out of those that it absorbs or in which
/// they are owed.
pub fn add_groups<'a>(
    ledger: &mut Ledger,
    at: usize,
    groups: impl Iterator<Item = (&'a str, &'a BTreeMap<String, String>)>,
) {
    let open = &mut ledger.open[at];
    let mut added = Vec::new();
    let successor = open.headline().clone();
    for (name, labels) in groups {
        let key = Group::key(name);
        let labels = labels.iter().chain(&successor.labels);
        open.add(key, ledger.clock);
        open.edit().note_labels(Some(name), labels.map(|(name, value)| (&**name, &**value)));
        added.push(key);
    }
    if added.is_empty() {
        return;
    }
    for earlier in 0..at {
        let open = &mut ledger.open[earlier];
        if open.headline().short_group().is_none() {
            continue;
        }
        let is_absorbed = successor.absorbs.contains(&open.headline().id);
        for &key in &added {
            if is_absorbed || open.row(key).is_some_and(|row| row.state.is_owed()) {
                hand_over(open, &FaultId::of(Subject::Key(key)), &successor);
            }
        }
        // Rules also select by the labels of hosts, which an overflow does not read again.
        if is_absorbed
            && open.count() == 0
            && successor.short_group() == open.headline().short_group()
        {
            let values = open.incident.values.clone();
            ledger.open[at].edit().note_labels(None, values.iter());
        }
    }
}

/// Counts hosts in a ticket of restarts.
pub fn add_restarts(step: &Step<'_>, open: &mut OpenIncident, hosts: &[TargetIndex], clock: Clock) {
    let fleet = step.view.fleet();
    open.wave.last_arrival = Some(clock);
    for target in hosts.iter().filter_map(|&host| fleet.target(host)) {
        let key = fleet.key_of(target);
        open.edit().repeats += u32::from(open.add(key, clock));
        open.edit().repeated = step.time;
        open.note_target(fleet, target);
    }
}

/// Removes a row that now belongs to `successor`.
pub fn hand_over(open: &mut OpenIncident, id: &FaultId, successor: &Headline) {
    let row = open.rows.remove(id);
    open.is_changed = true;
    // The reading of a host depends on which of its services have a row.
    if let Some(of_host) = open.rows.get_mut(&FaultId::of(id.subject))
        && of_host.is_failing()
    {
        of_host.reading = None;
        open.review_at(Clock::ZERO);
    }
    // The later failure of a subject that had recovered does not continue this incident.
    if row.is_some_and(|row| !row.is_affected()) {
        return;
    }
    let successors = &mut open.edit().successors;
    if successors.len() < REFERENCES && successors.iter().all(|next| next.id != successor.id) {
        successors.push(successor.reference());
    }
}

/// Takes the hosts that a broken path explains out of the incidents that they are leaving.
pub fn release(ledger: &mut Ledger, covered: &[TargetIndex]) {
    if covered.is_empty() {
        return;
    }
    for open in &mut ledger.open {
        let owed = open.among(covered).into_iter().filter(|(.., row)| row.state.is_owed());
        let ids: Vec<_> = owed.map(|(_, id, _)| id.clone()).collect();
        for id in ids {
            open.rows.remove(&id);
            open.is_changed = true;
        }
    }
}

/// Continues with a new fleet, and returns the hosts of all incidents.
pub fn follow_fleet(
    ledger: &mut Ledger,
    change: &FleetChange,
    returns: &Returns,
) -> Vec<TargetIndex> {
    let find = |key| returns.renamed.get(&key).copied().or_else(|| change.new.find_key(key));
    let mut hosts = Vec::new();
    for open in &mut ledger.open {
        if open.headline().is_of_hosts() {
            renumber(open, &change.new, |host| change.follow(host), find);
            open.review_at(ledger.clock);
            hosts.extend(open.hosts().map(|(host, _)| host));
        }
    }
    hosts
}

/// Renumbers the hosts for a new fleet. `follow` takes their old numbers, and `find` the old
/// keys of the others. A host that the fleet lacks stays by its key, since it may return.
fn renumber(
    open: &mut OpenIncident,
    fleet: &Fleet,
    follow: impl Fn(TargetIndex) -> Option<TargetIndex>,
    find: impl Fn(u64) -> Option<TargetIndex>,
) {
    if open.headline().pattern == Pattern::Restarts {
        return;
    }
    open.shared = None;
    let stays = |id: &FaultId| id.host().is_some_and(|host| follow(host) == Some(host));
    let moved = open.rows.extract_if(.., |id, _| !stays(id));
    for (id, mut row) in moved.collect::<Vec<_>>() {
        let kept = id.host().and_then(&follow);
        let found = kept.map_or_else(|| find(row.key), |_| None);
        if let Some(target) = found.and_then(|host| fleet.target(host))
            && let key = fleet.key_of(target)
            && key != row.key
        {
            open.edit().members.retain(|id| id.key() != row.key);
            open.note_target(fleet, target);
            if open.withdrawn.remove(&row.key) {
                open.withdrawn.insert(key);
            }
            row.key = key;
        }
        let subject = kept.or(found).map_or(Subject::Key(row.key), Subject::Host);
        open.rows.insert(FaultId { subject, ..id }, row);
    }
}
