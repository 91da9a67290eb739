//! Identifies a target or a service by its index.

use heartprobe_fleet::{Fleet, Label, Service, ServiceId, Target};
use heartprobe_live::{
    events::Subject,
    readings::cause_with_service,
    snapshot::Live,
    verdicts::{Verdict, Verdicts},
};
use heartprobe_verdicts::cause::Cause;
use probe_common::index::{ServiceIndex, TargetIndex};

/// The index of a target or of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum TargetOrService {
    Target(TargetIndex),
    Service(ServiceIndex),
}

impl TargetOrService {
    /// Returns the numbers whose name can differ between two fleets.
    pub fn maybe_changed([old, new]: [&Fleet; 2]) -> impl Iterator<Item = Self> + use<> {
        let targets = new.changed_targets(old);
        let services = (0..old.services.len().max(new.services.len()) as u32).map(ServiceIndex);
        targets.map(Self::Target).chain(services.map(Self::Service))
    }

    /// Returns the number of its row: those of services follow those of targets.
    pub fn row(self, live: &Live) -> u32 {
        match self {
            Self::Target(index) => index.0,
            Self::Service(index) => live.observed.sessions.row_index(index).0,
        }
    }

    /// Returns the target or service that owns a row.
    pub fn of_row(row: u32, live: &Live) -> Self {
        match row.checked_sub(live.observed.target_states.capacity()) {
            None => Self::Target(TargetIndex(row)),
            Some(service) => Self::Service(ServiceIndex(service)),
        }
    }

    pub fn service(self, fleet: &Fleet) -> Option<&Service> {
        match self {
            Self::Target(_) => None,
            Self::Service(index) => fleet.service(index),
        }
    }

    /// Returns the number of the target, or of the one that the service is on.
    pub fn target_index(self, fleet: &Fleet) -> Option<TargetIndex> {
        match self {
            Self::Target(index) => Some(index),
            Self::Service(_) => Some(self.service(fleet)?.target),
        }
    }

    /// Returns the target, or the one that the service is on; `None` if nobody in this fleet has the number.
    pub fn target(self, fleet: &Fleet) -> Option<&Target> {
        fleet.target(self.target_index(fleet)?)
    }

    /// Returns the cause of this verdict on it, with the service that is the reason, if one is. `verdicts` has those on services.
    pub fn cause(
        self,
        verdict: Verdict,
        fleet: &Fleet,
        verdicts: &Verdicts<ServiceIndex>,
    ) -> Cause {
        match self {
            Self::Target(index) => {
                let services = fleet.services_of(index);
                let services =
                    services.map(|(number, service)| (verdicts.get(number), service.name.clone()));
                let probe = fleet.target(index).map(|target| fleet.class_of(target).probe);
                cause_with_service(verdict, probe.unwrap_or_default(), services)
            }
            Self::Service(index) => {
                let name = |service: &Service| service.name.clone();
                verdict.cause(|_| fleet.service(index).map_or_default(name))
            }
        }
    }

    /// Returns its id.
    pub fn subject(self, fleet: &Fleet) -> Option<Subject> {
        let target = fleet.id_of(self.target(fleet)?);
        Some(match self.service(fleet) {
            None => Subject::Target(target),
            Some(service) => Subject::Service(ServiceId { target, service: service.name.clone() }),
        })
    }

    /// Returns the names that identify the target or service.
    pub fn name(self, fleet: &Fleet) -> Option<(&str, Label<'_>, Option<&str>)> {
        let target = self.target(fleet)?;
        let service = self.service(fleet).map(|service| &*service.name);
        Some((&fleet.group_of(target).name, target.label(), service))
    }
}
