//! Finds out whether a silence covers what is wrong with a host or a service.

use std::{sync::Arc, time::Duration};

use heartprobe_fleet::{Group, Service, Target};
use heartprobe_incident_types::{Incident, IncidentKind, ServiceFault, Silence};
use heartprobe_os::clock;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use crate::{overview::Overview, verdicts::Verdict};

impl Overview<'_> {
    /// Returns a silenced incident of a host, if silences cover all that is wrong with the host and
    /// with those of its services that `count`.
    pub fn silence_of_host(
        &self,
        host: TargetIndex,
        counts: impl Fn(&Service) -> bool,
    ) -> Option<&Arc<Incident>> {
        if self.silenced.is_empty() {
            return None;
        }
        let target = self.fleet.target(host)?;
        let key = self.fleet.key_of(target);
        let of_kind = |wanted: IncidentKind| self.find_silence(key, None, |kind| kind == wanted);
        if let Some(incident) = self.find_silence(key, None, IncidentKind::is_silence) {
            return Some(incident);
        }
        let verdict = self.verdict(host);
        if let Some(incident) = self.silenced_shortage(target, verdict) {
            return Some(incident);
        }
        if !verdict.state().is_up() && verdict.state() != State::Zombie {
            return None;
        }
        let has_failed_probe = verdict.state() == State::Zombie
            && matches!(verdict.bare_cause(), Cause::PortClosed | Cause::Failed(_));
        let dead = self.fleet.services_of(host).filter(|&(index, service)| {
            counts(service) && self.service_verdict(index).state() == State::Dead
        });
        let dead = dead.map(|(_, service)| &*service.name);
        let mut found = None;
        for name in dead.chain(has_failed_probe.then_some(ServiceFault::PROBE)) {
            found = Some(self.find_silence(key, Some(name), IncidentKind::is_of_services)?);
        }
        found.or_else(|| match verdict.state() {
            State::Overloaded => of_kind(IncidentKind::Slow),
            State::Up => of_kind(IncidentKind::Loss),
            _ => self.find_silence(key, Some(ServiceFault::PROBE), IncidentKind::is_of_services),
        })
    }

    /// Returns the silenced incident that counts a service, or its whole host.
    pub fn silence_of_service(&self, service: &Service) -> Option<&Arc<Incident>> {
        if self.silenced.is_empty() {
            return None;
        }
        let target = self.fleet.host_of(service)?;
        let key = self.fleet.key_of(target);
        let of_group = || {
            let mut services = self.fleet.services_of(service.target);
            let (index, _) = services.find(|(_, own)| own.name == service.name)?;
            self.silenced_shortage(target, self.service_verdict(index))
        };
        self.find_silence(key, Some(&service.name), IncidentKind::is_of_services)
            .or_else(|| self.find_silence(key, None, IncidentKind::is_silence))
            .or_else(of_group)
    }

    /// Returns the silenced page for too few working hosts in a target's group, if this failure is
    /// older than the silence. Such a page counts the group, and has no hosts of its own.
    fn silenced_shortage(&self, target: &Target, verdict: Verdict) -> Option<&Arc<Incident>> {
        if !matches!(verdict.state(), State::Dead | State::Zombie) {
            return None;
        }
        let group = Group::key(&self.fleet.group_of(target).name);
        let is_later = |silence: &Silence| {
            let age = Duration::from_nanos(clock::monotonic().since(verdict.since()));
            clock::unix_millis().saturating_sub(age.as_millis() as u64) <= silence.since
        };
        let mut silenced = self.silenced.iter();
        silenced.find(|one| one.silences(group, None) && one.silenced().is_some_and(is_later))
    }

    fn find_silence(
        &self,
        key: u64,
        service: Option<&str>,
        is_wanted: impl Fn(IncidentKind) -> bool,
    ) -> Option<&Arc<Incident>> {
        let mut silenced = self.silenced.iter();
        silenced.find(|one| is_wanted(one.headline.kind) && one.silences(key, service))
    }
}
