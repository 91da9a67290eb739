//! Counts the hosts of a group that are not up, where the census alone cannot tell.

use foldhash::HashMap;

use super::{
    census::{Census, DomainIndex},
    standing::Standing,
};
use crate::{
    HostCondition, IncidentKind, Severity,
    tracker::{
        clocks::known::KnownHosts,
        values::{Clock, Step},
    },
};

#[derive(Debug, Default)]
pub struct Headcount {
    /// They have only missed some pings.
    pub silent: u32,
    /// They count as pending only because the other verdicts of their outage are being gathered.
    pub failed: u32,
    /// They are in maintenance, and not known dead.
    pub maintained: u32,
    /// Whether a host waits for a verdict, and so may work.
    pub is_unsure: bool,
    /// Whether a host has just become unwatched, and so may work.
    pub has_unwatched: bool,
    /// For each owner, the highest severity of its announced hosts, and of those that `min_up`
    /// has excused.
    severities: HashMap<Option<String>, [Option<Severity>; 2]>,
}

impl Headcount {
    /// Returns whether the pages for the group's hosts also reach the owners of the excused ones.
    pub fn reaches_all_owners(&self) -> bool {
        self.severities.values().all(|[announced, excused]| announced >= excused)
    }
}

/// Counts these groups in one pass.
pub fn take(
    known: KnownHosts<'_>,
    census: &Census,
    step: &Step<'_>,
    clock: Clock,
    groups: impl Iterator<Item = DomainIndex>,
) -> HashMap<DomainIndex, Headcount> {
    use Standing::{Announced, Elastic, Gathering, Maintenance, Pending};
    let fleet = known.fleet;
    let settings = step.settings;
    let unclear = groups
        .filter(|&group| census[group].count(&[Gathering, Pending, Maintenance, Elastic]) > 0);
    let mut all: HashMap<_, _> = unclear.map(|group| (group, Headcount::default())).collect();
    if all.is_empty() {
        return all;
    }
    for group in known.inventory.unjudged.iter().filter_map(|listing| census.group_of(listing.0)) {
        all.entry(group).and_modify(|count| count.is_unsure = true);
    }
    for (host, state) in known.clocks.iter() {
        let Some(count) = census.group_of(host).and_then(|group| all.get_mut(&group)) else {
            continue;
        };
        match census.standing(host) {
            Gathering | Pending
                if matches!(state.condition, HostCondition::Silent | HostCondition::Unknown) =>
            {
                let has_worked =
                    !state.is_out() || state.has_only_paged_services() && !known.is_elastic(host);
                count.silent += u32::from(has_worked && !state.history.is_new());
                count.is_unsure = true;
            }
            Pending => {
                count.failed += u32::from(state.is_out() && state.excused_until() <= clock);
                let topic = state.topic();
                count.has_unwatched |=
                    topic.is_some_and(|topic| topic.kind == IncidentKind::Unwatched);
            }
            Maintenance => {
                let is_dead = fleet
                    .target(host)
                    .is_some_and(|target| step.view.is_known_dead(fleet.key_of(target)));
                count.maintained += u32::from(!is_dead);
            }
            standing @ (Announced | Elastic) if known.is_elastic(host) => {
                let severity =
                    settings.severity(fleet, host, IncidentKind::Down, Severity::Critical);
                let highest = count.severities.entry(known.audience(host).owner).or_default();
                let highest = &mut highest[usize::from(standing == Elastic)];
                *highest = Some(severity).max(*highest);
            }
            _ => {}
        }
    }
    all
}
