//! The clock of each service.

use std::{sync::Arc, time::Duration};

use probe_common::index::TargetIndex;
use serde::{Deserialize, Deserializer, Serialize};

use super::{
    downtime::Downtime,
    history::History,
    step::{Clock, Step},
    topic::Topic,
};
use crate::{
    FleetView, HostCondition, ServiceFault, ServiceState, tracker::thresholds::MAX_VERDICT_WAIT,
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct ServiceClock {
    #[serde(serialize_with = "str::serialize", deserialize_with = "shared_text")]
    name: Arc<str>,
    downtime: Downtime,
    /// For how long its host had lately been silent when one of its outages began.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    after_silence: Duration,
    /// Whether its present restart is for a failed check. The reason may be withdrawn earlier.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_failed_check: bool,
    /// `None`: it works.
    #[serde(skip)]
    state: Option<ServiceState>,
    /// When it was found dead on a host that answered.
    #[serde(skip)]
    noticed: Clock,
    /// Whether it has announced a restart, during which its host counted as well.
    #[serde(skip)]
    has_restarted: bool,
    /// Whether its announced restart has lapsed, because it works on no host of its group.
    #[serde(skip)]
    has_lapsed: bool,
    /// Whether an open incident covers its row.
    #[serde(skip)]
    is_covered: bool,
}

fn shared_text<'de, D: Deserializer<'de>>(input: D) -> Result<Arc<str>, D::Error> {
    String::deserialize(input).map(Arc::from)
}

impl ServiceClock {
    pub const fn is_dead(&self) -> bool {
        matches!(self.state, Some(ServiceState::Dead | ServiceState::FailedRestarting(_)))
    }

    pub fn is_known_dead(&self) -> bool {
        self.state == Some(ServiceState::KnownDead)
    }

    pub const fn is_owed(&self) -> bool {
        self.is_dead() && !self.is_covered
    }

    pub const fn is_covered(&self) -> bool {
        self.is_covered
    }

    /// Returns when its present outage began.
    pub fn since(&self) -> Option<Clock> {
        self.downtime.since()
    }

    /// Returns when it announced the restart that excuses it now.
    pub fn restarting_since(&self) -> Option<Clock> {
        let is_restarting = matches!(self.state, Some(ServiceState::Restarting(_)));
        is_restarting.then(|| self.since())?
    }

    fn is_probe(&self) -> bool {
        *self.name == *ServiceFault::PROBE
    }

    /// Returns when the allowance of a restart for a failed check ends.
    fn restart_end(&self) -> Option<Clock> {
        let Some(ServiceState::FailedRestarting(allowance)) = self.state else {
            return None;
        };
        Some(self.downtime.reaches(allowance)? + MAX_VERDICT_WAIT)
    }

    /// Returns the time in which it has not worked, by its own fault or that of its host.
    fn total(&self, host: &History) -> Downtime {
        if self.has_restarted {
            return self.downtime;
        }
        at_most(self.downtime.plus(self.after_silence), host)
    }

    fn update(
        &mut self,
        fault: Option<&ServiceFault>,
        host: &History,
        step: &Step<'_>,
        clock: Clock,
    ) {
        let resolve_after = step.settings.resolve_after;
        let Some(fault) = fault else {
            self.downtime.end(clock);
            self.state = None;
            self.has_failed_check = false;
            self.has_lapsed = false;
            return;
        };
        if self.downtime.since().is_none() {
            let since =
                clock.saturating_sub(fault.since.map_or(Duration::ZERO, |time| step.age_of(time)));
            self.downtime.begin(since, since, resolve_after);
            self.after_silence = self.after_silence.max(host.silence.sum_at(since, resolve_after));
        }
        if !self.is_dead() {
            self.noticed = clock;
        }
        self.has_failed_check |= matches!(fault.state, ServiceState::FailedRestarting(_));
        self.state = Some(match fault.state {
            ServiceState::Restarting(allowance) | ServiceState::FailedRestarting(allowance) => {
                self.has_restarted = true;
                let is_used_up =
                    self.downtime.is_repeated() && self.downtime.reaches(allowance) <= Some(clock);
                if is_used_up || self.has_lapsed {
                    ServiceState::Dead
                } else if self.has_failed_check {
                    ServiceState::FailedRestarting(allowance)
                } else {
                    fault.state
                }
            }
            state => state,
        });
    }
}

/// Limits a sum to the clock of the whole host, because its parts may overlap.
fn at_most(sum: Downtime, host: &History) -> Downtime {
    std::cmp::max_by_key(host.downtime, sum, Downtime::deadline_order)
}

/// The services of one host that do not work, or have just recovered.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ServiceClocks(Vec<ServiceClock>);

impl ServiceClocks {
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the faults of a host's services; `None` if its condition hides them.
    pub fn faults(
        view: &dyn FleetView,
        host: TargetIndex,
        condition: &HostCondition,
    ) -> Option<Vec<ServiceFault>> {
        match condition {
            HostCondition::Maintenance => Some(Vec::new()),
            HostCondition::Unknown | HostCondition::Silent => None,
            HostCondition::Symptom(symptom) if symptom.kind.is_silence() => None,
            _ => Some(view.service_faults(host)),
        }
    }

    /// Starts and stops the clocks. Returns whether the state of a service has changed.
    pub fn update(
        &mut self,
        faults: Option<&[ServiceFault]>,
        host: &History,
        step: &Step<'_>,
        clock: Clock,
    ) -> bool {
        let resolve_after = step.settings.resolve_after;
        if faults.is_some() {
            self.0.retain(|service| service.downtime.counts_at(clock, resolve_after));
        }
        for fault in faults.into_iter().flatten() {
            if self.get(&fault.name).is_none() {
                self.0.reserve_exact(1);
                self.0.push(ServiceClock { name: fault.name.clone(), ..ServiceClock::default() });
            }
        }
        let mut is_changed = false;
        for service in &mut self.0 {
            let before = service.state;
            // While the whole host restarts, its own clock runs instead.
            if faults.is_some() || matches!(before, Some(ServiceState::Restarting(_))) {
                let mut faults = faults.into_iter().flatten();
                let fault = faults.find(|fault| fault.name == service.name);
                service.update(fault, host, step, clock);
                is_changed |= service.state != before;
            }
        }
        is_changed
    }

    pub fn get(&self, name: &str) -> Option<&ServiceClock> {
        self.0.iter().find(|service| *service.name == *name)
    }

    fn get_mut(&mut self, name: &str) -> Option<&mut ServiceClock> {
        self.0.iter_mut().find(|service| *service.name == *name)
    }

    pub fn is_dead(&self, name: &str) -> bool {
        self.get(name).is_some_and(ServiceClock::is_dead)
    }

    pub fn works(&self, name: &str) -> bool {
        self.get(name).is_none_or(|service| service.state.is_none())
    }

    pub fn dead(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.iter().filter(|service| service.is_dead()).map(|service| &service.name)
    }

    /// Returns the dead services that no incident covers.
    pub fn owed(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.iter().filter(|service| service.is_owed()).map(|service| &service.name)
    }

    /// Returns when the first service without a page was found dead on a host that answered.
    pub fn first_noticed(&self) -> Option<Clock> {
        self.0.iter().filter(|service| service.is_owed()).map(|service| service.noticed).min()
    }

    pub fn are_restarting(&self) -> bool {
        self.0.iter().any(|service| service.restarting_since().is_some())
    }

    /// Returns whether services are dead, and the host's reflector, port or URL is not.
    pub fn fail_without_probe(&self) -> bool {
        self.dead().next().is_some() && !self.is_dead(ServiceFault::PROBE)
    }

    /// Returns whether they alone put their host out of service by its last verdict.
    pub fn are_only_fault(&self, host: &History) -> bool {
        host.silence.since().is_none() && self.fail_without_probe()
    }

    /// Returns whether each dead service has an incident of its own.
    pub fn all_have_pages(&self) -> bool {
        let mut services = self.0.iter();
        services.all(|service| !service.is_owed())
    }

    /// Returns when the last of the dead services failed. If it announced a restart then, its
    /// verdict came much later, or is still to come.
    pub fn last_failure(&self) -> Option<Clock> {
        self.0.iter().filter(|service| service.is_dead()).filter_map(ServiceClock::since).max()
    }

    /// Returns whether a service without a page has lately announced a restart.
    pub fn have_restarted(&self) -> bool {
        self.0.iter().any(|service| service.has_restarted && !service.is_covered)
    }

    pub fn are_over(&self, clock: Clock, resolve_after: Duration) -> bool {
        self.0.iter().all(|service| !service.downtime.counts_at(clock, resolve_after))
    }

    /// Returns the symptom that the dead services give their host.
    pub fn symptom(&self) -> Option<Topic> {
        if self.is_dead(ServiceFault::PROBE) {
            Some(Topic::ZOMBIE)
        } else {
            Topic::of_services(self.dead())
        }
    }

    /// Returns the symptom that the host would have without the services that have paged.
    pub fn new_symptom(&self) -> Option<Topic> {
        self.fail_without_probe().then(|| Topic::of_services(self.owed()))?
    }

    /// Returns until when the agent may restart the services that are owed a page; `None` if one
    /// of them has no such allowance.
    pub fn restart_end(&self) -> Option<Clock> {
        let owed = self.0.iter().filter(|service| service.is_owed());
        owed.map(ServiceClock::restart_end).min()?
    }

    /// Returns the clock that counts for a host that answers: the most advanced one of a service
    /// that is owed a page.
    pub fn of_zombie(&self, host: &History) -> Downtime {
        if self.0.iter().all(ServiceClock::is_probe) {
            return host.downtime;
        }
        let owed = self.0.iter().filter(|service| service.is_owed());
        let clocks = owed.map(|service| (service.restart_end().is_some(), service.total(host)));
        let first = clocks.min_by_key(|(is_excused, total)| (*is_excused, total.deadline_order()));
        first.map_or(host.downtime, |(_, total)| total)
    }

    /// Returns the clock that counts for a silent host. Its silence adds to the downtime of each
    /// service, which matters unless that service has paged.
    pub fn of_silent_host(&self, host: &History) -> Downtime {
        if self.0.iter().all(ServiceClock::is_probe) {
            return host.downtime;
        }
        let counts = |service: &&ServiceClock| {
            !service.is_covered
                && (service.is_dead() || service.state.is_none() && !service.has_restarted)
        };
        let clocks = self.0.iter().filter(counts).map(|service| {
            if service.is_dead() {
                service.total(host)
            } else {
                host.silence.plus(service.downtime.earlier())
            }
        });
        let first = clocks.fold(host.silence, |one, other| {
            std::cmp::min_by_key(one, other, Downtime::deadline_order)
        });
        at_most(first, host)
    }

    /// Sets the clock of a service to zero if it works, or else those of all that do. Returns the
    /// sum of the earlier outages that still count.
    pub fn reset(&mut self, name: Option<&Arc<str>>) -> Duration {
        for service in &mut self.0 {
            if service.state.is_none() && name.is_none_or(|name| *name == service.name) {
                service.downtime.limit_earlier(Duration::ZERO);
                service.after_silence = Duration::ZERO;
                service.has_restarted = false;
            }
        }
        self.0.iter().map(|service| service.downtime.earlier()).sum()
    }

    /// Returns whether a service has failed for the first time since an incident released it.
    pub fn may_relapse(&self) -> bool {
        self.0.iter().any(|service| {
            service.is_owed() && service.downtime.has_ended() && !service.downtime.is_repeated()
        })
    }

    /// Makes a restarting service dead from its next reading on.
    pub fn end_allowance(&mut self, name: &str) {
        if let Some(service) = self.get_mut(name) {
            service.has_lapsed = true;
        }
    }

    pub fn uncover(&mut self) {
        for service in &mut self.0 {
            service.is_covered = false;
        }
    }

    pub fn cover(&mut self, name: &str) {
        if let Some(service) = self.get_mut(name) {
            service.is_covered = true;
        }
    }
}
