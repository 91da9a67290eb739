//! Writes the records of hosts that leave, which say whether a page is still owed.

use heartprobe_fleet::{Group, label_texts};
use probe_common::index::TargetIndex;

use super::{census::Census, standing::Standing};
use crate::{
    HostCondition, IncidentKind,
    tracker::{
        clocks::known::KnownHosts,
        inventory::records::HostRecord,
        thresholds::MAX_REMOVED,
        values::{Clock, Past, RemovedHost},
    },
};

/// Describes hosts that have `left`, or else are saved for the next run.
pub fn records_of(
    known: KnownHosts<'_>,
    census: &Census,
    hosts: impl Iterator<Item = TargetIndex>,
    left: Option<Clock>,
    (clock, time): (Clock, u64),
) -> impl Iterator<Item = (u64, HostRecord)> {
    let fleet = known.fleet;
    let mut room = MAX_REMOVED;
    let groups: Vec<_> = fleet.groups.iter().map(|group| Group::key(&group.name)).collect();
    let departure = move |host| {
        let target = fleet.target(host)?;
        let state = known.clocks.get(host);
        let unjudged = known.inventory.unjudged(host);
        let mut history = state.map(|state| state.history).or(unjudged).unwrap_or_default();
        let is_unjudged = unjudged.is_some()
            || state.is_some_and(|state| state.condition == HostCondition::Silent);
        if left.is_some() && !history.allowance.is_zero() {
            history.silence.end(clock);
        }
        if left.is_some() && is_unjudged {
            history.unjudged_listings = history.unjudged_listings.saturating_add(1);
        }
        // Discovery may drop a host before its verdict, so a silent one counts too.
        let is_unannounced = match census.standing(host) {
            Standing::Gathering | Standing::Unannounced => true,
            Standing::Pending if !known.is_elastic(host) => {
                history.downtime.since().is_some() && history.boot <= clock
            }
            _ => false,
        } && history.past != Past::NeverAnswered
            && (history.downtime.since().is_none() || history.allowance.is_zero());
        let removed = (is_unannounced && room > 0).then(|| {
            room -= 1;
            let group = [("group".into(), fleet.group_of(target).name.clone())];
            let domains = census.domains_of(host).iter();
            Box::new(RemovedHost {
                id: fleet.id_of(target),
                labels: label_texts(fleet.all_labels_of(target).chain(&group)),
                domains: domains.map(|&domain| census[domain].scope()).collect(),
                audience: known.audience(host),
                since: known.clocks.symptom(host).map_or(time, |symptom| symptom.since),
            })
        });
        let is_unwatched = state
            .and_then(|state| state.symptom.as_ref())
            .is_some_and(|symptom| symptom.kind == IncidentKind::Unwatched);
        let is_announced = census.standing(host) == Standing::Announced;
        let departure = HostRecord {
            has_failed: !is_announced
                && history.past != Past::NeverAnswered
                && history.downtime.since().is_some()
                && (is_unwatched || history.allowance.is_zero()),
            services: state.map_or_default(|state| state.services.clone()),
            left,
            history,
            is_announced,
            removed,
            ..HostRecord::of(target, groups[fleet.class_of(target).group as usize])
        };
        Some((fleet.key_of(target), departure))
    };
    hosts.filter_map(departure)
}
