//! The whole fleet at one moment, for actions and the API. In a sharded cluster it includes the targets of other monitors.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::SystemTime,
};

use heartprobe_fleet::{Fleet, ParentState, Service, Target};
use heartprobe_incident_types::Incident;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause, check_failure::FailedCheck, flapping::RecentOutages, verdict::State,
};
use probe_common::index::{RowIndex, ServiceIndex, TargetIndex};

use super::{
    events::{Events, Subject},
    maintenance::{MaintenanceWindow, TargetsInMaintenance, window_of_host},
    readings::{ServiceReading, TargetReading, cause_with_service},
    shared_fleet::JudgedFleet,
    snapshot::{Live, Snapshot},
    state_counts::CountsByState,
    verdicts::{Verdict, Verdicts},
};

/// The whole fleet at one moment. Verdicts are read on demand.
#[derive(Debug)]
pub struct Overview<'a> {
    /// All targets and services.
    pub fleet: Arc<Fleet>,
    /// The targets in maintenance.
    pub maintenance: Arc<TargetsInMaintenance>,
    /// The open incidents that are silenced.
    pub silenced: Arc<Vec<Arc<Incident>>>,
    /// What this monitor observes itself.
    pub own: Snapshot<'a>,
    /// Set in a sharded cluster: the verdicts on the whole fleet, and the keys of the flapping targets and services.
    shared: Option<(Arc<JudgedFleet>, HashSet<u64>)>,
    /// See [`Self::replace_verdicts`].
    replaced: BTreeMap<TargetIndex, Verdict>,
}

/// What is known of a target or a service.
#[derive(Debug)]
pub struct SubjectReading<'a> {
    /// The target, or the one that the service is on.
    pub target: &'a Target,
    /// Its number in the fleet.
    pub index: TargetIndex,
    /// The verdict.
    pub verdict: Verdict,
    /// The cause of the verdict.
    pub cause: Cause,
    /// Whether it is flapping.
    pub is_flapping: bool,
    /// The fraction of pings that a lossy target loses.
    pub loss: Option<f64>,
    /// Why the target is in maintenance, if it is.
    pub maintenance: Option<&'a MaintenanceWindow>,
}

impl Live {
    /// Takes an overview.
    pub fn overview(&self) -> Overview<'_> {
        let shared = self.shared.get();
        let shared = shared.map(|shared| (shared.judged.load_full(), shared.flapping.all()));
        let own = self.snapshot();
        let (fleet, maintenance) = match &shared {
            None => (own.fleet.clone(), own.maintenance.clone()),
            Some((judged, _)) => (judged.fleet.clone(), self.maintenance.targets(&judged.fleet)),
        };
        self.last_whole_maintenance.store(maintenance.clone());
        let silenced = self.incidents.silenced.load_full();
        Overview { fleet, maintenance, silenced, own, shared, replaced: BTreeMap::new() }
    }

    /// Returns the whole fleet.
    pub fn whole_fleet(&self) -> Arc<Fleet> {
        match self.shared.get() {
            None => self.fleet.load_full(),
            Some(shared) => shared.judged.load().fleet.clone(),
        }
    }

    /// Returns a number that rises when a target or service of the whole fleet begins or ceases to
    /// flap. The end of flapping causes no event.
    pub fn flapping_changes(&self) -> u64 {
        match self.shared.get() {
            None => self.published.flapping.changes(),
            Some(shared) => shared.flapping.changes(),
        }
    }

    /// Returns every change of a verdict in the whole fleet.
    pub fn whole_events(&self) -> &Events {
        self.shared.get().map_or(&self.events, |shared| &shared.events)
    }
}

impl Overview<'_> {
    /// Returns the verdict on a target.
    #[inline]
    pub fn verdict(&self, target: TargetIndex) -> Verdict {
        let replaced = self.replaced.get(&target).copied();
        replaced.unwrap_or_else(|| self.verdicts().get(target))
    }

    /// Has this overview show worse verdicts on some targets. Counts and readings do not change.
    pub fn replace_verdicts(&mut self, verdicts: BTreeMap<TargetIndex, Verdict>) {
        self.replaced = verdicts;
    }

    /// Returns the verdict on a service.
    pub fn service_verdict(&self, service: ServiceIndex) -> Verdict {
        self.service_verdicts().get(service)
    }

    /// Returns the failed check of a service that is `critical` and not `dead` only because its
    /// agent has announced a restart for that failure.
    pub fn failed_restart(&self, service: ServiceIndex) -> Option<FailedCheck> {
        let verdict = self.service_verdict(service);
        let service = self.fleet.service(service).filter(|_| verdict.state() == State::Critical)?;
        let age = self.own.age(verdict.since());
        self.own.live.check_failures.of_restart(&self.fleet, service, age)
    }

    /// Returns the services that are not up, in ascending order, without reading the others.
    pub fn services_other_than_up(&self) -> impl Iterator<Item = (ServiceIndex, &Service)> {
        let verdicts = self.service_verdicts();
        let indexes = verdicts.services_other_than_up(self.fleet.services.len());
        indexes.into_iter().filter_map(|index| Some((index, self.fleet.service(index)?)))
    }

    fn service_verdicts(&self) -> &Verdicts<ServiceIndex> {
        match &self.shared {
            None => &self.own.live.published.service_verdicts,
            Some((judged, _)) => &judged.service_verdicts,
        }
    }

    /// Returns whether monitors share the fleet, so that this one observes only a part of it.
    pub const fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    /// Returns all that this monitor knows of a target, if it observes it.
    pub fn reading(&self, target: TargetIndex) -> Option<TargetReading<'_>> {
        if self.shared.is_none() {
            return self.own.reading(target);
        }
        let target = self.fleet.target(target)?;
        self.own.target(&self.fleet.id_of(target))
    }

    /// Returns all that this monitor knows of a service, if it observes it.
    pub fn service_reading(&self, service: &Service) -> Option<ServiceReading<'_>> {
        let host = self.reading(service.target)?;
        let mut services = host.services();
        services.find(|reading| reading.service.name == service.name)
    }

    /// Returns the targets that are neither up nor pending, in ascending order.
    pub fn not_up(&self) -> Vec<TargetIndex> {
        let mut targets = self.other_than_up();
        targets.retain(|&index| !matches!(self.verdict(index).state(), State::Up | State::Pending));
        targets
    }

    /// Returns the indexes that are not up, in ascending order, without reading the others. Free indexes are among them.
    pub fn other_than_up(&self) -> Vec<TargetIndex> {
        let mut targets = self.verdicts().other_than_up(self.fleet.targets.len());
        if !self.replaced.is_empty() {
            targets.extend(self.replaced.keys());
            targets.sort();
            targets.dedup();
        }
        targets
    }

    #[inline]
    fn verdicts(&self) -> &Verdicts<TargetIndex> {
        match &self.shared {
            None => &self.own.live.published.verdicts,
            Some((judged, _)) => &judged.verdicts,
        }
    }

    /// Returns whether a target is `unknown` because it is [cut off](Fleet::cut_off_by).
    pub fn is_behind_dead_parent(&self, index: TargetIndex) -> bool {
        self.cut_off_by(index).is_some()
    }

    /// Returns the ancestor that [cuts off](Fleet::cut_off_by) an `unknown` target.
    pub fn cut_off_by(&self, index: TargetIndex) -> Option<TargetIndex> {
        if self.verdict(index).state() != State::Unknown {
            return None;
        }
        let class = self.fleet.target(index)?.class;
        self.fleet.cut_off_by(class, &|parent| self.parent_state(parent))
    }

    pub(crate) fn parent_state(&self, parent: TargetIndex) -> ParentState {
        self.verdict(parent).of_parent(&self.fleet, parent)
    }

    /// Returns whether a target and all services on it are up. That ends maintenance with `--until-up`.
    pub fn is_wholly_up(&self, index: TargetIndex) -> bool {
        self.verdict(index).state().is_up()
            && self
                .fleet
                .services_of(index)
                .all(|(service, _)| self.service_verdict(service).state().is_up())
    }

    /// Returns the window that covers a service: that of its host, or one in which it is known dead.
    pub fn window_of_service(
        &self,
        host: TargetIndex,
        service: &str,
    ) -> Option<Arc<MaintenanceWindow>> {
        if let Some(window) = window_of_host(&self.maintenance, host) {
            return Some(window.clone());
        }
        let windows = self.own.live.maintenance.current();
        let mut named = windows.iter().filter(|window| window.service() == Some(service));
        let target = self.fleet.target(host)?;
        named.find(|window| window.lists(self.fleet.key_of(target))).cloned()
    }

    /// Returns whether a host answers, if only as a zombie.
    pub fn answers(&self, host: TargetIndex) -> bool {
        let state = self.verdict(host).state();
        state.is_up() || state == State::Zombie
    }

    /// Returns the targets that are in maintenance until they are up, in no order.
    pub fn known_dead(&self) -> impl Iterator<Item = (TargetIndex, &MaintenanceWindow)> {
        let all = self.maintenance.iter();
        all.filter(|(_, window)| window.is_until_up()).map(|(&index, window)| (index, &**window))
    }

    /// Returns the number in the whole fleet of a target that this monitor observes.
    pub fn in_whole(&self, own: TargetIndex) -> Option<TargetIndex> {
        let target = self.own.fleet.target(own)?;
        if self.shared.is_none() {
            return Some(own);
        }
        self.fleet.find_key(self.own.fleet.key_of(target))
    }

    /// Returns the targets that this monitor finds lossy, in ascending order.
    pub fn lossy_targets(&self) -> Vec<TargetIndex> {
        let states = &self.own.live.observed.target_states;
        let own = states.troubled(self.own.fleet.targets.len()).into_iter();
        let lossy = own.filter(|&index| {
            states.loss(index).is_lossy()
                && self.own.reading(index).is_some_and(|reading| reading.is_lossy())
        });
        let mut lossy: Vec<_> = lossy.filter_map(|index| self.in_whole(index)).collect();
        lossy.sort_unstable();
        lossy
    }

    /// Returns the targets that flap.
    pub fn flapping_targets(&self) -> HashSet<TargetIndex> {
        let Some((_, keys)) = &self.shared else {
            let rows = self.own.flapping.iter().map(|row| TargetIndex(row.0));
            return rows.filter(|&index| self.fleet.target(index).is_some()).collect();
        };
        keys.iter().filter_map(|&key| self.fleet.find_key(key)).collect()
    }

    /// Returns the services that flap.
    pub fn flapping_services(&self) -> Vec<(ServiceIndex, &Service)> {
        let fleet = &self.fleet;
        let Some((_, keys)) = &self.shared else {
            let first = self.own.live.observed.sessions.row_index(ServiceIndex(0));
            let service = |row: &RowIndex| {
                let index = ServiceIndex(row.0.checked_sub(first.0)?);
                Some((index, fleet.service(index)?))
            };
            return self.own.flapping.iter().filter_map(service).collect();
        };
        let find = |&key: &u64| {
            let mut services = fleet.alike(key).flat_map(|host| fleet.services_of(host));
            services.find(|(_, service)| fleet.service_key(service) == Some(key))
        };
        keys.iter().filter_map(find).collect()
    }

    fn outages(&self, row: RowIndex, key: u64) -> Option<RecentOutages> {
        match self.own.live.shared.get() {
            None => self.own.live.published.flapping.outages(row),
            Some(shared) => shared.flapping.outages(key),
        }
    }

    /// Returns the outages of a host that flaps.
    pub fn host_outages(&self, host: TargetIndex) -> Option<RecentOutages> {
        let key = self.fleet.key_of(self.fleet.target(host)?);
        self.outages(RowIndex(host.0), key)
    }

    /// Returns whether a service has been `dead` at any time after `start`.
    pub fn was_dead_after(&self, index: ServiceIndex, start: Moment) -> bool {
        let live = self.own.live;
        let end = if let Some(shared) = live.shared.get() {
            let key = self.fleet.service(index).and_then(|one| self.fleet.service_key(one));
            key.and_then(|key| shared.flapping.last_dead().get(&key).copied())
        } else {
            let row = live.observed.sessions.row_index(index);
            live.published.flapping.last_dead().get(&row).copied()
        };
        end > Some(start) || self.service_verdict(index).state() == State::Dead
    }

    /// Returns whether most outages of a host left it a zombie; `None` if it does not flap.
    pub fn flaps_as_zombie(&self, host: TargetIndex) -> Option<bool> {
        let outages = self.host_outages(host)?;
        Some(outages.as_zombie > outages.count / 2)
    }

    /// Returns the service that makes a host flap, and its outages. A host that mostly stops
    /// answering has none, although its services fail with it.
    pub fn crash_loop(&self, host: TargetIndex) -> Option<(&Service, RecentOutages)> {
        self.flaps_as_zombie(host).filter(|&as_zombie| as_zombie)?;
        let services = self.fleet.services_of(host).filter_map(|(index, service)| {
            let row = self.own.live.observed.sessions.row_index(index);
            Some((service, self.outages(row, self.fleet.service_key(service)?)?))
        });
        services.max_by_key(|(_, outages)| outages.count)
    }

    /// Returns the targets of this monitor that some monitors reach and others do not.
    pub fn disputed_targets(&self) -> HashSet<TargetIndex> {
        let disputed = self.own.disputes.keys().filter_map(|&index| self.own.reading(index));
        disputed
            .filter(TargetReading::is_disputed)
            .filter_map(|reading| self.in_whole(reading.index))
            .collect()
    }

    /// Counts targets by state.
    pub fn targets_by_state(&self) -> CountsByState {
        let counter = &self.own.live.whole_counter;
        counter.count(&self.fleet, self.verdicts(), &[])
    }

    /// Counts the targets in maintenance by state.
    pub fn maintenance_by_state(&self) -> CountsByState {
        let targets = self.maintenance.keys();
        self.count(targets.map(|&index| (index, self.verdict(index))))
    }

    /// Counts verdicts by the groups of these targets.
    pub fn count(&self, verdicts: impl Iterator<Item = (TargetIndex, Verdict)>) -> CountsByState {
        let mut counts = vec![[0; State::ALL.len()]; self.fleet.groups.len()];
        for (target, verdict) in verdicts {
            if let Some(target) = self.fleet.target(target) {
                let group = self.fleet.class_of(target).group as usize;
                counts[group][verdict.state() as usize] += 1;
            }
        }
        counts
    }

    /// Counts these targets by group.
    pub fn count_by_group(&self, targets: impl Iterator<Item = TargetIndex>) -> Vec<u64> {
        let counts = self.count(targets.map(|index| (index, self.verdict(index))));
        counts.iter().map(|states| states.iter().sum()).collect()
    }

    /// Returns the real time of a moment.
    pub fn time(&self, at: Moment) -> SystemTime {
        self.own.time(at)
    }

    /// Returns what is known of a target or a service; `None` if it is not configured.
    pub fn find(&self, subject: &Subject) -> Option<SubjectReading<'_>> {
        let index = self.fleet.find(subject.target())?;
        let Subject::Service(id) = subject else {
            return self.target(index);
        };
        let mut services = self.fleet.services_of(index);
        let (number, _) = services.find(|(_, service)| service.name == id.service)?;
        self.service(number)
    }

    /// Returns what is known of a service, if there is one with this number.
    pub fn service(&self, number: ServiceIndex) -> Option<SubjectReading<'_>> {
        let service = self.fleet.service(number)?;
        let index = service.target;
        let verdict = self.service_verdict(number);
        let is_flapping = match &self.shared {
            None => ServiceReading::new(&self.own, number, service)?.is_flapping,
            Some((_, flapping)) => {
                let key = self.fleet.service_key(service);
                key.is_some_and(|key| flapping.contains(&key))
            }
        };
        let cause = verdict.cause(|_| service.name.clone());
        Some(SubjectReading {
            target: self.fleet.target(index)?,
            index,
            verdict,
            cause: self.own.live.check_failures.explain_service(cause, &self.fleet, service),
            is_flapping,
            loss: None,
            maintenance: self.maintenance_of(index),
        })
    }

    /// Returns what is known of a target, if there is one with this number.
    pub fn target(&self, index: TargetIndex) -> Option<SubjectReading<'_>> {
        let target = self.fleet.target(index)?;
        let verdict = self.verdict(index);
        let (cause, is_flapping) = match &self.shared {
            None => {
                let own = TargetReading::new(&self.own, index)?;
                (own.cause(), own.is_flapping())
            }
            Some((_, flapping)) => {
                // Votes carry only the state. The detailed cause is known only to a monitor that observes the target.
                let own = self.own.target(&self.fleet.id_of(target));
                let own = own.filter(|reading| reading.verdict.state() == verdict.state());
                let cause = own
                    .map_or_else(|| self.cause(index, target, verdict), |reading| reading.cause());
                (cause, flapping.contains(&self.fleet.key_of(target)))
            }
        };
        let replaced = self.replaced.get(&index);
        Some(SubjectReading {
            target,
            index,
            verdict,
            cause: replaced.map_or(cause, |verdict| verdict.bare_cause()),
            is_flapping,
            loss: self
                .reading(index)
                .filter(TargetReading::is_lossy)
                .and_then(|reading| reading.loss().ratio()),
            maintenance: self.maintenance_of(index),
        })
    }

    fn cause(&self, index: TargetIndex, target: &Target, verdict: Verdict) -> Cause {
        let service = |(number, service): (ServiceIndex, &Service)| {
            (self.service_verdict(number), service.name.clone())
        };
        let probe = self.fleet.class_of(target).probe;
        let cause = cause_with_service(verdict, probe, self.fleet.services_of(index).map(service));
        self.own.live.check_failures.explain_host(cause, verdict.state(), &self.fleet, index)
    }

    fn maintenance_of(&self, index: TargetIndex) -> Option<&MaintenanceWindow> {
        self.maintenance.get(&index).map(|window| &**window)
    }
}
