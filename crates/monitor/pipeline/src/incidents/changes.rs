//! Finds the hosts whose condition may have changed between two steps, so that the tracker need not read standing failures again.

use std::{collections::HashSet, sync::Arc};

use heartprobe_fleet::Fleet;
use heartprobe_live::{maintenance::TargetsInMaintenance, overview::Overview, verdicts::Verdict};
use heartprobe_rows::marks::union;
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ServiceIndex, TargetIndex};

/// What the conditions of the last step were made of.
#[derive(Default)]
pub struct ChangeFinder {
    fleet: Arc<Fleet>,
    maintenance: Arc<TargetsInMaintenance>,
    /// The hosts that were not up, in ascending order.
    not_up: Vec<(TargetIndex, Verdict)>,
    /// The list before that one. Reusing its memory spares the page faults of a dead site.
    spare: Vec<(TargetIndex, Verdict)>,
    /// The dead services, in ascending order.
    dead_services: Vec<(ServiceIndex, Verdict)>,
    /// The hosts that were flapping or disputed.
    marked: [HashSet<TargetIndex>; 2],
    /// The hosts whose condition was read from more than their own verdict.
    volatile: Vec<TargetIndex>,
}

impl ChangeFinder {
    /// Returns the hosts whose condition may differ from that at the last call; `None`: any may. `marked` are the flapping and the
    /// disputed hosts. The conditions of `others` are known to have changed.
    pub fn find(
        &mut self,
        overview: &Overview<'_>,
        marked: [&HashSet<TargetIndex>; 2],
        others: &[TargetIndex],
    ) -> Option<Vec<TargetIndex>> {
        let fleet = &overview.fleet;
        let hosts = overview.other_than_up();
        let mut not_up = std::mem::take(&mut self.spare);
        not_up.clear();
        not_up.shrink_to(2 * hosts.len());
        not_up.extend(hosts.into_iter().map(|host| (host, overview.verdict(host))));
        let mut changed = differences(&self.not_up, &not_up);
        for (before, now) in self.marked.iter().zip(marked) {
            changed.extend(before.symmetric_difference(now));
        }
        // Time, services or parents decide what these verdicts mean.
        let is_volatile = |&(host, verdict): &(TargetIndex, Verdict)| match verdict.state() {
            State::Dead | State::Zombie | State::Pending => false,
            State::Overloaded => fleet.services_of(host).next().is_some(),
            _ => true,
        };
        let volatile = not_up.iter().filter(|host| is_volatile(host));
        let mut volatile: Vec<_> = volatile.map(|&(host, _)| host).collect();
        let mut dead_services = Vec::with_capacity(self.dead_services.len());
        for (number, service) in overview.services_other_than_up() {
            let verdict = overview.service_verdict(number);
            match verdict.state() {
                State::Dead => dead_services.push((number, verdict)),
                State::Critical | State::Unknown => volatile.push(service.target),
                _ => {}
            }
        }
        let services = differences(&self.dead_services, &dead_services).into_iter();
        changed.extend(services.filter_map(|number| Some(fleet.service(number)?.target)));
        let mut changed = union(&[&changed, &volatile, &self.volatile, others]);
        changed.retain(|&host| fleet.target(host).is_some());

        let is_same_maintenance = Arc::ptr_eq(&self.maintenance, &overview.maintenance)
            || self.maintenance.is_empty() && overview.maintenance.is_empty();
        let is_comparable = is_same_maintenance && Arc::ptr_eq(&self.fleet, fleet);
        *self = Self {
            fleet: fleet.clone(),
            maintenance: overview.maintenance.clone(),
            not_up,
            spare: std::mem::take(&mut self.not_up),
            dead_services,
            marked: marked.map(Clone::clone),
            volatile,
        };
        is_comparable.then_some(changed)
    }

    /// Has the next call of [`Self::find`] return these hosts.
    pub fn find_again(&mut self, hosts: &[TargetIndex]) {
        self.volatile.extend(hosts);
    }
}

/// Returns the hosts with a service that is neither up nor pending. They can be `up` themselves.
pub fn with_ailing_services(overview: &Overview<'_>) -> impl Iterator<Item = TargetIndex> {
    let ailing = overview.services_other_than_up().filter(|&(number, _)| {
        matches!(
            overview.service_verdict(number).state(),
            State::Dead | State::Critical | State::Unknown
        )
    });
    ailing.map(|(_, service)| service.target)
}

/// Returns the indexes that are in only one of two sorted lists, or have different verdicts in them.
fn differences<I: Copy + Ord>(before: &[(I, Verdict)], now: &[(I, Verdict)]) -> Vec<I> {
    let mut changed = Vec::new();
    let mut before = before.iter().peekable();
    for &(host, verdict) in now {
        while let Some(&(gone, _)) = before.next_if(|old| old.0 < host) {
            changed.push(gone);
        }
        if before.next_if(|old| old.0 == host).is_none_or(|old| old.1 != verdict) {
            changed.push(host);
        }
    }
    changed.extend(before.map(|&(gone, _)| gone));
    changed
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::sample;
    use heartprobe_time::Moment;
    use heartprobe_verdicts::cause::Cause;

    use super::*;

    #[test]
    fn standing_zombie_changes_only_with_its_service() {
        let live = sample().live;
        let mut finder = ChangeFinder::default();
        let none = HashSet::new();
        let fleet = live.overview().fleet.clone();
        let verdict = |state| Verdict::new(state, &Cause::SessionEnded, Moment(0));
        for (number, _) in fleet.services() {
            live.published.service_verdicts.set(number, verdict(State::Up));
        }
        let (number, service) = fleet.services().next().unwrap();
        live.published.verdicts.set(service.target, verdict(State::Zombie));
        finder.find(&live.overview(), [&none, &none], &[]);
        let found = [State::Dead, State::Dead, State::Up, State::Up].map(|state| {
            live.published.service_verdicts.set(number, verdict(state));
            let changed = finder.find(&live.overview(), [&none, &none], &[]);
            changed.unwrap().contains(&service.target)
        });
        assert_eq!(found, [true, false, true, false]);
    }

    #[test]
    fn standing_death_is_no_change() {
        let live = sample().live;
        let mut finder = ChangeFinder::default();
        let host = TargetIndex(0);
        let none = HashSet::new();
        let mut is_found = |state, flapping: &HashSet<_>| {
            let verdict = Verdict::new(state, &Cause::Missed(3), Moment(0));
            live.published.verdicts.set(host, verdict);
            let changed = finder.find(&live.overview(), [flapping, &none], &[]);
            changed.map(|changed| changed.contains(&host))
        };
        assert_eq!(is_found(State::Pending, &none), None, "a new fleet");
        for (state, expected) in [
            (State::Pending, false),
            (State::Up, true),
            (State::Up, false),
            (State::Critical, true),
            // Its age decides what it means.
            (State::Critical, true),
            (State::Dead, true),
            (State::Dead, false),
            (State::Up, true),
        ] {
            assert_eq!(is_found(state, &none), Some(expected), "{state:?}");
        }
        let flapping = HashSet::from([host]);
        let found = [&flapping, &flapping, &none].map(|flapping| is_found(State::Up, flapping));
        assert_eq!(found, [true, false, true].map(Some));
    }
}
