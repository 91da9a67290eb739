//! How many hosts of an incident's groups serve now. Its own count leaves out earlier incidents,
//! maintenance and drains.

use std::collections::{BTreeMap, BTreeSet};

use heartprobe_incident_types::Incident;
use heartprobe_live::overview::Overview;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

/// How many groups are described.
const LISTED: usize = 5;

/// The hosts of a group at this moment.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupServing {
    /// Its name.
    pub group: String,
    /// How many hosts it has.
    pub hosts: u64,
    /// How many of them work, and are not drained. Services that the incident is not about do not count.
    pub serving: u64,
    /// How many a rule keeps out of a load balancer.
    pub drained: u64,
    /// How many have no verdict, although no dead parent hides them.
    pub undecided: u64,
}

/// Describes the groups of an open outage, first those in which the smallest fraction serves.
pub(super) fn of(incident: &Incident, overview: &Overview<'_>) -> Vec<GroupServing> {
    if incident.headline.ended.is_some() || !incident.headline.kind.is_outage() {
        return Vec::new();
    }
    let fleet = &overview.fleet;
    let mut groups = BTreeMap::new();
    for (number, (group, counts)) in (0..).zip(fleet.groups.iter().zip(overview.targets_by_state()))
    {
        if !group.gone && incident.groups.contains(&*group.name) {
            let serving = GroupServing {
                group: group.name.to_string(),
                hosts: counts.iter().sum(),
                serving: counts[State::Up as usize] + counts[State::Overloaded as usize],
                drained: 0,
                undecided: 0,
            };
            groups.insert(number, serving);
        }
    }
    let group_of = |host| fleet.target(host).map(|target| fleet.class_of(target).group);
    let services = incident.services.iter().chain(&incident.headline.service);
    let services: BTreeSet<_> = services.map(String::as_str).collect();
    let serves_as_zombie = |host: TargetIndex| {
        let mut meant =
            fleet.services_of(host).filter(|(_, one)| services.contains(&*one.name)).peekable();
        overview.verdict(host).state() == State::Zombie
            && meant.peek().is_some()
            && meant.all(|(service, _)| overview.service_verdict(service).state().is_up())
    };
    for host in overview.other_than_up() {
        if let Some(group) = group_of(host).and_then(|number| groups.get_mut(&number)) {
            let has_no_verdict =
                matches!(overview.verdict(host).state(), State::Pending | State::Unknown);
            group.undecided += u64::from(has_no_verdict && !overview.is_behind_dead_parent(host));
            group.serving += u64::from(serves_as_zombie(host));
        }
    }
    // A host stays `up` while its service is critical or unknown, as in an announced restart.
    let up_without_service: BTreeSet<_> = overview
        .services_other_than_up()
        .filter(|&(index, service)| {
            services.contains(&*service.name)
                && !overview.service_verdict(index).state().is_up()
                && overview.verdict(service.target).state().is_up()
        })
        .map(|(_, service)| service.target)
        .collect();
    for &host in &up_without_service {
        if let Some(group) = group_of(host).and_then(|number| groups.get_mut(&number)) {
            group.serving = group.serving.saturating_sub(1);
        }
    }
    let is_wanted = |host| group_of(host).is_some_and(|number| groups.contains_key(&number));
    let extensions = overview.own.live.extensions.all();
    let drained: Vec<_> =
        extensions.iter().flat_map(|one| one.drained(fleet, &is_wanted)).collect();
    for host in drained {
        if let Some(group) = group_of(host).and_then(|number| groups.get_mut(&number)) {
            let is_up = overview.verdict(host).state().is_up();
            let works = is_up && !up_without_service.contains(&host) || serves_as_zombie(host);
            group.drained += 1;
            // A verdict may have changed since the count.
            group.serving = group.serving.saturating_sub(works.into());
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| 1_000 * group.serving / group.hosts.max(1));
    groups.truncate(LISTED);
    groups
}
