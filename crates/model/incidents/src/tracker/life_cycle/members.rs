//! Moves hosts into incidents, and from one incident to the next.

use std::collections::BTreeMap;

use foldhash::HashMap;
use heartprobe_fleet::{Fleet, Group};
use probe_common::index::TargetIndex;

use super::ledger::Ledger;
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern,
    tracker::{
        clocks::{Clocks, known::KnownHosts},
        due::waiting::Waiting,
        grouping::{evidence::Background, peers::Missing},
        inventory::{Returns, change::FleetChange},
        values::{Claim, Clock, Decision, MemberId, OpenIncident, REFERENCES, Step},
    },
};

/// Moves hosts into an incident, and out of those that they are leaving.
pub fn join(
    ledger: &mut Ledger,
    at: usize,
    known: KnownHosts<'_>,
    waiting: &Waiting,
    hosts: &[TargetIndex],
) {
    let fleet = known.fleet;
    let clock = ledger.clock;
    let open = &mut ledger.open[at];
    let kind = open.headline().kind;
    open.wave.last_arrival = Some(clock);
    for &host in hosts {
        let waiting_kind = waiting.get(host).map(|candidate| candidate.topic.kind);
        open.add_host(fleet, host, waiting_kind == Some(IncidentKind::Zombie), clock);
        if let Some(member) = open.member(host).filter(|_| kind == IncidentKind::Zombie) {
            let named = known.clocks.unannounced_services(host).map(str::to_owned);
            open.services.insert(member.key, named.collect());
        }
    }
    let successor = open.incident.clone();
    let successor = &successor.headline;
    for (number, open) in ledger.open.iter_mut().enumerate() {
        if number == at || !open.has_any(hosts) {
            continue;
        }
        let is_absorbed = successor.absorbs.contains(&open.headline().id);
        let is_replaced = match open.headline().pattern {
            // Tickets that are adopted together share their hosts, and neither succeeds the other.
            Pattern::NeverAnswered => is_absorbed || successor.pattern != Pattern::NeverAnswered,
            _ => is_absorbed && successor.scope == IncidentScope::Other,
        };
        for (host, claim) in open.among(hosts) {
            if claim.is_leaving() || is_replaced {
                hand_over(open, MemberId::Host(host), successor);
            }
        }
    }
}

/// Completes a new or adopted incident that has paged at `opened`, after its hosts have joined.
pub fn complete(
    open: &mut OpenIncident,
    fleet: &Fleet,
    decision: &Decision,
    background: Background,
    opened: Clock,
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
    open.opened = opened;
    open.paged = open.paged.max(decision.hosts.len() as u32);
    // A removed host and its silent replacement count once.
    let total = Some(open.headline().total as usize).filter(|&total| total > 0);
    for (key, host) in &decision.removed {
        let labels = host.labels.iter().map(|(name, value)| (&**name, &**value));
        if total.is_none_or(|total| open.members.len() < total) {
            open.add(MemberId::Key(*key), *key, clock);
        }
        open.edit().note_labels(Some(&host.id.group), labels);
        open.edit().name_member(|| host.id.clone());
    }
}

/// Adds the members that only other monitors list.
pub fn add_unlisted(open: &mut OpenIncident, missing: &Missing, clock: Clock) {
    for &key in &missing.replaced {
        open.members.remove(&MemberId::Key(key));
    }
    for &key in &missing.unlisted {
        open.add(MemberId::Key(key), key, clock);
    }
    for theirs in &missing.sources {
        open.edit().groups.extend(theirs.groups.iter().cloned());
        open.edit().note_labels(None, theirs.values.iter());
    }
}

/// Moves groups with their labels into an incident, and out of those that it absorbs.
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
        open.add(MemberId::Key(key), key, ledger.clock);
        open.edit().note_labels(Some(name), labels.map(|(name, value)| (&**name, &**value)));
        added.push(MemberId::Key(key));
    }
    for earlier in (0..at).take_while(|_| !added.is_empty()) {
        let open = &mut ledger.open[earlier];
        if successor.absorbs.contains(&open.headline().id) {
            for &group in &added {
                hand_over(open, group, &successor);
            }
            // Rules also select by the labels of hosts, which an overflow does not read again.
            if open.count() == 0 && successor.short_group() == open.headline().short_group() {
                let values = open.incident.values.clone();
                ledger.open[at].edit().note_labels(None, values.iter());
            }
        }
    }
}

/// Counts hosts in a ticket of restarts.
pub fn add_restarts(step: &Step<'_>, open: &mut OpenIncident, hosts: &[TargetIndex], clock: Clock) {
    let fleet = step.view.fleet();
    open.wave.last_arrival = Some(clock);
    for target in hosts.iter().filter_map(|&host| fleet.target(host)) {
        let key = fleet.key_of(target);
        open.edit().repeats += u32::from(open.add(MemberId::Key(key), key, clock));
        open.edit().repeated = step.time;
        open.note_target(fleet, target);
    }
}

/// Returns those of these sorted hosts that an incident counts, with its claim and its pattern.
/// Takes explained hosts out of the incidents that they are leaving.
pub fn claims(
    ledger: &mut Ledger,
    clocks: &Clocks,
    hosts: &[TargetIndex],
) -> HashMap<TargetIndex, (Claim, Pattern)> {
    let mut explained = HashMap::default();
    let mut leaving = Vec::new();
    let mut claims = HashMap::default();
    for (at, open) in ledger.open.iter().enumerate() {
        if !open.has_any(hosts) {
            continue;
        }
        for (host, claim) in open.among(hosts) {
            if claim == Claim::Explains {
                explained.insert(host, at);
                claims.insert(host, (claim, open.headline().pattern));
            } else if claim == Claim::StillDown {
                claims.entry(host).or_insert((claim, Pattern::Outage));
            }
            leaving.extend(claim.is_leaving().then_some((host, at, claim)));
        }
    }
    for (host, at, claim) in leaving {
        let is_owed = clocks.unannounced_services(host).next().is_some();
        // The incident of another service does not explain the one that stays down.
        if is_owed && claim == Claim::StillDown {
            claims.insert(host, (claim, Pattern::Outage));
        }
        if let Some(&other) = explained.get(&host).filter(|_| !is_owed) {
            let successor = ledger.open[other].incident.clone();
            hand_over(&mut ledger.open[at], MemberId::Host(host), &successor.headline);
        }
    }
    claims
}

/// Removes a member that now belongs to `successor`.
pub fn hand_over(open: &mut OpenIncident, subject: MemberId, successor: &Headline) {
    let member = open.members.remove(&subject);
    open.is_changed = true;
    // The later failure of a member that had recovered does not continue this incident.
    if member.is_some_and(|member| !member.is_affected) {
        return;
    }
    let successors = &mut open.edit().successors;
    if successors.len() < REFERENCES && successors.iter().all(|next| next.id != successor.id) {
        successors.push(successor.reference());
    }
}

/// Takes the hosts that a broken path explains out of the incidents that they are leaving.
pub fn release(ledger: &mut Ledger, covered: &[TargetIndex]) {
    if !covered.is_empty() {
        for open in &mut ledger.open {
            for (host, claim) in open.among(covered) {
                if claim.is_leaving() {
                    open.members.remove(&MemberId::Host(host));
                    open.is_changed = true;
                }
            }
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
    let stays = |subject| matches!(subject, MemberId::Host(host) if follow(host) == Some(host));
    let moved = open.members.extract_if(.., |&subject, _| !stays(subject));
    for (subject, mut member) in moved.collect::<Vec<_>>() {
        let kept = match subject {
            MemberId::Host(host) => follow(host),
            MemberId::Key(_) => None,
        };
        let found = kept.map_or_else(|| find(member.key), |_| None);
        if let Some(target) = found.and_then(|host| fleet.target(host))
            && let key = fleet.key_of(target)
            && key != member.key
        {
            open.edit().members.retain(|id| id.key() != member.key);
            open.note_target(fleet, target);
            if let Some(named) = open.services.remove(&member.key) {
                open.services.insert(key, named);
            }
            member.key = key;
        }
        let subject = kept.or(found).map_or(MemberId::Key(member.key), MemberId::Host);
        open.members.insert(subject, member);
    }
}
