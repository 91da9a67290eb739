//! Counts the services of each name by state, without reading those that are up.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use heartprobe_fleet::{Fleet, Service};
use heartprobe_time::Moment;
use heartprobe_verdicts::{check_failure::CheckFailure, verdict::State};

use crate::{
    overview::Overview, snapshot::ServiceSizes, state_counts::CountsByState, verdicts::Verdict,
};

/// The services of one name on some hosts.
#[derive(Clone, Debug, Default)]
pub struct ServiceCounts {
    /// How many there are.
    pub hosts: u64,
    /// Those that are not up.
    pub not_up: Vec<AlikeServices>,
}

/// Services with the same state and cause, whose checks fail for the same reason.
#[derive(Clone, Debug)]
pub struct AlikeServices {
    /// Their verdict, without a time.
    pub verdict: Verdict,
    /// Why their checks fail. It has an output only if that is the same for all.
    pub failure: Option<CheckFailure>,
    /// How many they are.
    pub hosts: u64,
}

impl ServiceCounts {
    /// Returns how many are in a state.
    pub fn in_state(&self, state: State) -> u64 {
        let not_up = self.not_up.iter();
        match state {
            State::Up => self.hosts - not_up.map(|alike| alike.hosts).sum::<u64>(),
            _ => {
                not_up.filter(|alike| alike.verdict.state() == state).map(|alike| alike.hosts).sum()
            }
        }
    }

    /// Adds the services of other hosts.
    pub fn add(&mut self, other: &Self) {
        self.hosts += other.hosts;
        for alike in &other.not_up {
            self.add_not_up(alike.verdict, alike.failure.as_ref(), alike.hosts);
        }
    }

    fn add_not_up(&mut self, verdict: Verdict, failure: Option<&CheckFailure>, hosts: u64) {
        let verdict = verdict.at(Moment(0));
        let reason = failure.map(CheckFailure::reason);
        let alike = self.not_up.iter_mut().find(|alike| {
            alike.verdict == verdict && alike.failure.as_ref().map(CheckFailure::reason) == reason
        });
        let Some(alike) = alike else {
            return self.not_up.push(AlikeServices { verdict, failure: failure.cloned(), hosts });
        };
        alike.hosts += hosts;
        if let Some(shared) = alike.failure.as_mut().filter(|shared| Some(&**shared) != failure) {
            shared.output = Box::default();
        }
    }
}

impl Overview<'_> {
    /// Counts services by group and state.
    pub fn services_by_state(&self) -> CountsByState {
        let fleet = &self.fleet;
        let up = State::Up as usize;
        let sizes = self.own.live.services_per_group.get(fleet, || {
            let mut sizes = vec![0; fleet.groups.len()];
            let groups = fleet.services().filter_map(|(_, service)| group_of(fleet, service));
            groups.for_each(|group| sizes[group as usize] += 1);
            sizes
        });
        let others = self.services_other_than_up();
        let mut counts = self
            .count(others.map(|(number, service)| (service.target, self.service_verdict(number))));
        for (counts, size) in counts.iter_mut().zip(sizes.iter()) {
            counts[up] += size - counts.iter().sum::<u64>();
        }
        counts
    }

    /// Returns the size of [`Self::services_by_name`], without making it.
    pub fn count_service_names(&self) -> usize {
        let fleet = &self.fleet;
        self.own.live.service_sizes.get(fleet, || sizes(fleet)).len()
    }

    /// Counts services by their name and the number of their group.
    pub fn services_by_name(&self) -> BTreeMap<(Arc<str>, u32), ServiceCounts> {
        self.count_services(|_, _| None)
    }

    /// Works like [`Self::services_by_name`], and also tells apart why checks fail.
    pub fn services_by_name_and_failure(&self) -> BTreeMap<(Arc<str>, u32), ServiceCounts> {
        let failures = &self.own.live.check_failures;
        self.count_services(|verdict, service| {
            failures.behind(&verdict.cause(|_| service.name.clone()), &self.fleet, service)
        })
    }

    fn count_services(
        &self,
        failure: impl Fn(Verdict, &Service) -> Option<Arc<CheckFailure>>,
    ) -> BTreeMap<(Arc<str>, u32), ServiceCounts> {
        let fleet = &self.fleet;
        let sizes = self.own.live.service_sizes.get(fleet, || sizes(fleet));
        let all = sizes.iter().map(|((name, group), &hosts)| {
            let not_up = Vec::new();
            ((name, *group), ServiceCounts { hosts, not_up })
        });
        let mut all: BTreeMap<_, _> = all.collect();
        for (number, service) in self.services_other_than_up() {
            // The service may have recovered meanwhile.
            let verdict = self.service_verdict(number);
            if verdict.state() != State::Up
                && let Some(group) = group_of(fleet, service)
                && let Some(counts) = all.get_mut(&(&service.name, group))
            {
                counts.add_not_up(verdict, failure(verdict, service).as_deref(), 1);
            }
        }
        let all = all.into_iter();
        all.map(|((name, group), counts)| ((name.clone(), group), counts)).collect()
    }
}

fn group_of(fleet: &Fleet, service: &Service) -> Option<u32> {
    Some(fleet.class_of(fleet.host_of(service)?).group)
}

fn sizes(fleet: &Fleet) -> ServiceSizes {
    let mut sizes = HashMap::<_, u64>::new();
    for (_, service) in fleet.services() {
        if let Some(group) = group_of(fleet, service) {
            *sizes.entry((&service.name, group)).or_default() += 1;
        }
    }
    let sizes = sizes.into_iter();
    sizes.map(|((name, group), size)| ((name.clone(), group), size)).collect()
}
