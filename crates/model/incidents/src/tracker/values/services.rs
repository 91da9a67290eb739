//! The clock of each service. A host has one symptom, but a page covers only the services that it
//! has named.

use std::{sync::Arc, time::Duration};

use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{
    downtime::Downtime,
    open::{OpenIncident, Status},
    step::Clock,
};
use crate::{
    FleetView, HostCondition, IncidentKind, ServiceFault, ServiceState,
    tracker::thresholds::PROBE_AFTERMATH,
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct ServiceClock {
    name: String,
    downtime: Downtime,
    /// `None`: it works.
    #[serde(skip)]
    state: Option<ServiceState>,
    /// Whether it has announced a restart, during which its host counted as well.
    #[serde(skip)]
    has_restarted: bool,
    #[serde(skip)]
    is_announced: bool,
}

impl ServiceClock {
    fn is_dead(&self) -> bool {
        self.state == Some(ServiceState::Dead)
    }

    fn is_owed(&self) -> bool {
        self.is_dead() && !self.is_announced
    }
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
        let symptom = match condition {
            HostCondition::Maintenance => return Some(Vec::new()),
            HostCondition::Unknown | HostCondition::Silent => return None,
            HostCondition::Symptom(symptom) if symptom.kind.is_silence() => return None,
            HostCondition::Symptom(symptom) if symptom.kind.is_of_services() => symptom,
            // A death counts only once the condition shows it.
            _ => {
                return Some(
                    view.service_faults(host)
                        .into_iter()
                        .filter(|fault| fault.state != ServiceState::Dead)
                        .collect(),
                );
            }
        };
        let mut faults = view.service_faults(host);
        if faults.iter().all(|fault| fault.state != ServiceState::Dead) {
            let name = symptom
                .service
                .clone()
                .unwrap_or_else(|| ServiceFault::PROBE.into());
            faults.push(ServiceFault {
                name,
                state: ServiceState::Dead,
            });
        }
        Some(faults)
    }

    /// Starts and stops the clocks. Returns whether the state of a service has changed.
    pub fn update(
        &mut self,
        faults: Option<&[ServiceFault]>,
        clock: Clock,
        resolve_after: Duration,
    ) -> bool {
        self.0
            .retain(|service| service.downtime.counts_at(clock, resolve_after));
        for fault in faults.into_iter().flatten() {
            if self.get(&fault.name).is_none() {
                self.0.push(ServiceClock {
                    name: fault.name.to_string(),
                    ..ServiceClock::default()
                });
            }
        }
        let mut is_changed = false;
        for service in &mut self.0 {
            // While the whole host restarts, its own clock runs instead.
            if faults.is_none() && !matches!(service.state, Some(ServiceState::Restarting(_))) {
                continue;
            }
            let mut state = faults
                .into_iter()
                .flatten()
                .find(|fault| *fault.name == service.name)
                .map(|fault| fault.state);
            match state {
                Some(_) => service.downtime.begin(clock, clock, resolve_after),
                None => service.downtime.end(clock),
            }
            if let Some(ServiceState::Restarting(allowance)) = state {
                service.has_restarted = true;
                if service.downtime.is_repeated()
                    && service.downtime.reaches(allowance) <= Some(clock)
                {
                    state = Some(ServiceState::Dead);
                }
            }
            is_changed |= std::mem::replace(&mut service.state, state) != state;
        }
        is_changed
    }

    fn get(&self, name: &str) -> Option<&ServiceClock> {
        self.0.iter().find(|service| service.name == name)
    }

    fn dead(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(|service| service.is_dead())
            .map(|service| &*service.name)
    }

    /// Returns the dead services that no page has named.
    pub fn owed(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(|service| service.is_owed())
            .map(|service| &*service.name)
    }

    pub fn are_over(&self, clock: Clock, resolve_after: Duration) -> bool {
        self.0
            .iter()
            .all(|service| !service.downtime.counts_at(clock, resolve_after))
    }

    /// Returns the kind and the service of the symptom that the dead services give their host.
    pub fn symptom(&self) -> Option<(IncidentKind, Option<Arc<str>>)> {
        let mut dead = self.dead();
        Some(match (dead.next()?, dead.next()) {
            (only, None) => (IncidentKind::Service, Some(only.into())),
            _ => (IncidentKind::Zombie, None),
        })
    }

    /// Returns the most advanced clock of a service that is owed a page, if that of the host would
    /// be wrong: it has run for another service's page, or has missed announced restarts.
    pub fn own_clock(&self) -> Option<Downtime> {
        let differs = self
            .0
            .iter()
            .any(|service| service.is_dead() && (service.is_announced || service.has_restarted));
        let owed = self.0.iter().filter(|service| differs && service.is_owed());
        owed.map(|service| service.downtime)
            .min_by_key(|downtime| downtime.reaches(Duration::from_hours(24)))
    }

    /// Updates which services an incident of zombies covers. One that has been well for
    /// `resolve_after` is owed a new page when it dies again.
    pub fn update_named(&self, named: &mut Vec<String>, clock: Clock) {
        let probe = self
            .get(ServiceFault::PROBE)
            .and_then(|service| service.downtime.since());
        // An older release, or another monitor, does not say what its page has named.
        if named.is_empty() || probe.is_some_and(|since| clock < since + PROBE_AFTERMATH) {
            named.extend(self.dead().map(str::to_owned));
            named.sort_unstable();
            named.dedup();
        } else {
            let is_new = |service: &ServiceClock| {
                !service.downtime.is_repeated() && service.downtime.since() == Some(clock)
            };
            if named.iter().any(|name| {
                self.get(name)
                    .is_some_and(|service| service.is_dead() && !is_new(service))
            }) {
                named.retain(|name| self.get(name).is_some_and(|service| !is_new(service)));
            }
        }
    }

    pub fn forget_pages(&mut self) {
        for service in &mut self.0 {
            service.is_announced = false;
        }
    }

    /// Notes the services that are covered by an incident that explains their host.
    pub fn note_page(&mut self, open: &OpenIncident, host: TargetIndex) {
        let Some(member) = open.member(host) else {
            return;
        };
        for service_clock in &mut self.0 {
            service_clock.is_announced |=
                match (&open.headline().service, open.services.get(&member.key)) {
                    (Some(service), _) => *service == service_clock.name,
                    (_, Some(named)) if member.well_since.is_none() => {
                        service_clock.name == ServiceFault::PROBE
                            || named.contains(&service_clock.name)
                    }
                    // The host is on its way up from something worse.
                    _ => true,
                };
        }
    }

    /// Returns the status of the host in an incident that has `named` some services; `None` if a
    /// failing probe leaves that to the host's symptom.
    pub fn status(&self, named: &[String]) -> Option<Status> {
        let has = |state| {
            named.iter().any(|name| {
                self.get(name)
                    .is_some_and(|service| service.state == Some(state))
            })
        };
        let mut all = named.iter().map(String::as_str).chain(self.dead());
        if has(ServiceState::Dead) {
            Some(Status::Failing)
        } else if has(ServiceState::KnownDead) {
            Some(Status::Withdrawn)
        } else {
            all.all(|name| name != ServiceFault::PROBE)
                .then_some(Status::Well)
        }
    }
}
