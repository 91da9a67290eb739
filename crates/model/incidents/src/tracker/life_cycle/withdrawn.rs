//! Follows the members that went into maintenance, or were removed, so that an incident does not
//! say "not recovered" of those that work again.

use std::{collections::BTreeSet, mem, time::Duration};

use heartprobe_fleet::Group;
use probe_common::index::TargetIndex;

use super::{ledger::Ledger, table};
use crate::{
    HostCondition, Milestone,
    tracker::{
        clocks::known::KnownHosts,
        due::groups,
        thresholds::MEASURED_PER_SECOND,
        values::{Clock, OpenIncident, Reading, Relapse, Review, Step, sort},
    },
};

/// Counts the withdrawn members again. No change of a condition reports a recovery in a window.
pub fn recount(step: &Step<'_>, ledger: &mut Ledger, known: KnownHosts<'_>) {
    let clock = ledger.clock;
    for open in &mut ledger.open {
        let count = open.withdrawn.len() + open.repaired.len();
        if count == 0 || !open.is_changed && clock < open.recount_due {
            continue;
        }
        let pause = (count as u64 / MEASURED_PER_SECOND).clamp(1, 5);
        open.recount_due = clock + Duration::from_secs(pause);
        let affected = open.members().filter(|member| member.is_affected);
        let affected: Vec<_> = affected.map(|member| member.key).collect();
        forget(open, affected);
        withdraw_again(step, known, open);
        let recovered = if open.headline().is_of_hosts() {
            recovered_hosts(step, known, open, clock)
        } else if open.is_over() && open.headline().short_group().is_some() {
            recovered_groups(step, known, &open.withdrawn)
        } else {
            Vec::new()
        };
        if !recovered.is_empty() {
            forget(open, recovered);
            note_recovery(open, step.time);
        }
    }
}

/// Counts the repaired hosts that have failed again in their window. Outside it they page.
fn withdraw_again(step: &Step<'_>, known: KnownHosts<'_>, open: &mut OpenIncident) {
    let excused = |key| {
        let host = known.fleet.find_key(key)?;
        (*known.clocks.condition(host) == HostCondition::Maintenance).then_some(host)
    };
    let mut repaired = mem::take(&mut open.repaired);
    repaired.retain(|&key| excused(key).is_some());
    let services = services_of(open);
    let has_failed =
        |&key: &u64| excused(key).is_some_and(|host| !step.view.works(host, &services));
    let failed: Vec<_> = repaired.extract_if(.., has_failed).collect();
    open.repaired = repaired;
    let count = failed.into_iter().filter(|&key| open.withdrawn.insert(key)).count() as u32;
    if count > 0 {
        let incident = open.edit();
        let affected = incident.affected;
        incident.withdrawn = (incident.withdrawn + count).min(incident.peak - affected);
        incident.add_milestone(Milestone { time: step.time, affected, has_withdrawn: true });
    }
}

fn services_of(open: &OpenIncident) -> Vec<&str> {
    let services = open.incident.services.iter().chain(&open.headline().service);
    services.map(String::as_str).collect()
}

fn forget(open: &mut OpenIncident, keys: Vec<u64>) {
    let count = keys.into_iter().filter(|key| open.withdrawn.remove(key)).count() as u32;
    if count > 0 {
        let incident = open.edit();
        incident.withdrawn = incident.withdrawn.saturating_sub(count);
    }
}

/// Returns the keys of the withdrawn hosts that work again, and releases their rows.
fn recovered_hosts(
    step: &Step<'_>,
    known: KnownHosts<'_>,
    open: &mut OpenIncident,
    clock: Clock,
) -> Vec<u64> {
    let headline = open.headline();
    let services = services_of(open);
    let works = |host: TargetIndex| {
        if headline.kind.is_outage() {
            step.view.works(host, &services)
        } else {
            // Nothing measures loss or delay in a window.
            known.inventory.unjudged(host).is_none()
                && *known.clocks.condition(host) == HostCondition::Well
        }
    };
    let listed = open.withdrawn.iter().filter_map(|&key| Some((key, known.fleet.find_key(key)?)));
    let (keys, mut hosts): (Vec<u64>, Vec<_>) = listed.filter(|&(_, host)| works(host)).unzip();
    sort(&mut hosts);
    if headline.kind.is_outage() {
        open.repaired.extend(&keys);
    }
    let linger = step.settings.resolve_after;
    let review = Review { clock, linger, relapse: Relapse::No, is_start_over: false };
    table::mark(open, &hosts, Reading::Works, review);
    keys
}

/// Returns those of these groups in which enough hosts work. It reads the whole fleet.
fn recovered_groups(step: &Step<'_>, known: KnownHosts<'_>, keys: &BTreeSet<u64>) -> Vec<u64> {
    let fleet = known.fleet;
    let is_wanted: Vec<_> =
        fleet.groups.iter().map(|group| keys.contains(&Group::key(&group.name))).collect();
    let mut working = vec![0; fleet.groups.len()];
    for (host, target) in fleet.iter() {
        let group = fleet.class_of(target).group as usize;
        if is_wanted[group] {
            let services = fleet.services_of(host).map(|(_, service)| &*service.name);
            working[group] += u32::from(step.view.works(host, &services.collect::<Vec<_>>()));
        }
    }
    let all = fleet.groups.iter().zip(working);
    let recovered = all.filter(|(group, hosts)| *hosts >= groups::needed(group).max(1));
    recovered.map(|(group, _)| Group::key(&group.name)).collect()
}

/// Moves the end of the outage from the withdrawal to this recovery.
fn note_recovery(open: &mut OpenIncident, time: u64) {
    let is_eased = open.recovered.is_some();
    let incident = open.edit();
    if is_eased {
        incident.eased = Some(time);
    }
    if incident.recovered.is_some() {
        incident.recovered = Some(time);
        if incident.withdrawn == 0 {
            incident.add_milestone(Milestone { time, affected: 0, has_withdrawn: false });
        }
    }
}
