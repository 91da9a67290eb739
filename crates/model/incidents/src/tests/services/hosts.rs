//! Hosts with services, whose verdicts are set directly, and one monitor that tracks them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, Group, Service};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    session::SessionPolicy,
};
use probe_common::index::{ClassIndex, TargetIndex};

use crate::{
    Domains, FleetView, HostCondition, IncidentKind, IncidentSettings, Measurement, Role, Rule,
    ServiceFault, ServiceState, Step, Symptom, Tracker,
    tests::{fleet::fleet, world::tracker},
};

/// Times are in ms.
pub struct GivenVerdicts {
    domains: Arc<Domains>,
    down: BTreeMap<u32, u64>,
    faults: BTreeMap<(u32, &'static str), (ServiceState, u64)>,
    changed: Option<Vec<TargetIndex>>,
    checks: BTreeMap<u32, FailedCheck>,
}

impl FleetView for GivenVerdicts {
    fn fleet(&self) -> &Arc<Fleet> {
        self.domains.fleet()
    }

    fn domains(&self) -> Arc<Domains> {
        self.domains.clone()
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        let hosts = self.faults.keys().map(|key| &key.0).chain(self.down.keys());
        hosts.copied().map(TargetIndex).collect()
    }

    fn changed(&self) -> Option<Vec<TargetIndex>> {
        self.changed.clone()
    }

    fn condition(&self, host: TargetIndex) -> HostCondition {
        let down = |&since| Symptom { kind: IncidentKind::Down, service: None, since };
        self.down.get(&host.0).map(down).map_or(HostCondition::Well, HostCondition::Symptom)
    }

    fn service_faults(&self, host: TargetIndex) -> Vec<ServiceFault> {
        let faults = self.faults.range((host.0, "")..(host.0 + 1, ""));
        let fault = |(&(_, name), &(state, since)): (&(u32, &str), _)| ServiceFault {
            name: name.into(),
            state,
            since: Some(since),
        };
        faults.map(fault).collect()
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn failed_checks(&self, host: TargetIndex) -> Option<Vec<FailedCheck>> {
        self.checks.get(&host.0).map(|check| vec![check.clone()])
    }

    fn measure(&self, _: IncidentKind, _: &[TargetIndex]) -> Option<Measurement> {
        None
    }
}

/// When a page was sent in seconds since [`TrackedHosts::begin`], its rule, and its sentence.
pub type Page = (u64, Rule, String);

pub struct TrackedHosts {
    verdicts: GivenVerdicts,
    tracker: Tracker,
    settings: IncidentSettings,
    time: u64,
    began: u64,
    pub pages: Vec<Page>,
}

/// Returns the name of a host's group, and its services.
pub type ServiceLayout = fn(u32) -> (&'static str, &'static [&'static str]);

impl TrackedHosts {
    /// Single hosts and shared causes wait for two minutes.
    pub fn new(count: u32, layout: ServiceLayout) -> Self {
        let mut fleet = Arc::unwrap_or_clone(fleet(count, false));
        fleet.groups = Vec::new();
        fleet.classes = Vec::new();
        let mut targets: Vec<_> = fleet.targets.iter().cloned().collect();
        let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
        let mut shared = BTreeMap::new();
        for (host, target) in (0..).zip(targets.iter_mut().flatten()) {
            let (name, services) = layout(host);
            let known = fleet.groups.iter().position(|group| *group.name == *name);
            let group = known.unwrap_or_else(|| {
                fleet.classes.push(Class {
                    group: fleet.groups.len() as u32,
                    incident_after: Duration::from_mins(2),
                    shared_incident_after: Duration::from_mins(2),
                    ..Class::default()
                });
                fleet.groups.push(Group::named(name));
                fleet.groups.len() - 1
            });
            target.class = ClassIndex(group as u16);
            let service = |&name: &&'static str| {
                let new = || Service::new(TargetIndex(0), name.into(), [1, 2], policy);
                let mut service = shared.entry(name).or_insert_with(new).clone();
                service.target = TargetIndex(host);
                Some(service)
            };
            fleet.services.extend(services.iter().map(service));
        }
        fleet.targets = targets.into();
        let mut hosts = Self {
            verdicts: GivenVerdicts {
                domains: Arc::new(Domains::new(&fleet.into(), |_| None)),
                down: BTreeMap::new(),
                faults: BTreeMap::new(),
                changed: None,
                checks: BTreeMap::new(),
            },
            tracker: tracker(None, &[]),
            settings: IncidentSettings {
                topology: ["site", "rack"].map(str::to_owned).into(),
                ..IncidentSettings::default()
            },
            time: 0,
            began: 0,
            pages: Vec::new(),
        };
        hosts.run(10);
        hosts
    }

    /// Forgets the pages so far, and counts the time from now.
    pub fn begin(&mut self) {
        self.began = self.time;
        self.pages = Vec::new();
    }

    fn touch(&mut self, host: u32) {
        self.verdicts.changed.iter_mut().for_each(|changed| changed.push(TargetIndex(host)));
    }

    pub fn set(
        &mut self,
        hosts: impl IntoIterator<Item = u32>,
        service: &'static str,
        state: Option<ServiceState>,
    ) {
        for host in hosts {
            match state {
                Some(state) => self.verdicts.faults.insert((host, service), (state, self.time)),
                None => self.verdicts.faults.remove(&(host, service)),
            };
            self.touch(host);
        }
    }

    pub fn fail(&mut self, hosts: impl IntoIterator<Item = u32>, service: &'static str) {
        self.set(hosts, service, Some(ServiceState::Dead));
    }

    /// Lets the agent of a host say why a service is dead. No verdict changes.
    pub fn report_status(&mut self, host: u32, service: &str, status: u32) {
        let failure = CheckFailure::new(CheckFailureKind::HttpStatus, status, b"", b"");
        self.verdicts.checks.insert(host, FailedCheck { service: service.into(), failure });
    }

    pub fn kill(&mut self, hosts: impl IntoIterator<Item = u32>) {
        for host in hosts {
            self.verdicts.down.insert(host, self.time);
            self.touch(host);
        }
    }

    pub fn revive(&mut self, host: u32) {
        self.verdicts.down.remove(&host);
        self.touch(host);
    }

    pub fn remove(&mut self, hosts: &[u32]) {
        let old = self.verdicts.fleet();
        let targets = (0..).zip(old.targets.iter().cloned());
        let targets: Vec<_> =
            targets.map(|(host, target)| target.filter(|_| !hosts.contains(&host))).collect();
        let services = old.services.iter().cloned();
        let fleet = Fleet {
            groups: old.groups.clone(),
            classes: old.classes.clone(),
            labels: old.labels.clone(),
            targets: targets.into(),
            services: services
                .map(|service| service.filter(|service| !hosts.contains(&service.target.0)))
                .collect(),
            ..Fleet::default()
        };
        self.verdicts.domains = Arc::new(Domains::new(&fleet.into(), |_| None));
    }

    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.time += 1_000;
            let changes = self.tracker.step(&Step {
                view: &self.verdicts,
                settings: &self.settings,
                now: Moment(self.time * 1_000_000),
                time: self.time,
                role: Role::Alone,
                peers: &[],
            });
            self.verdicts.changed = Some(Vec::new());
            let after = (self.time - self.began) / 1_000;
            let opened = changes.opened.iter();
            self.pages.extend(opened.map(|page| (after, page.headline.rule, page.summary.clone())));
        }
    }
}
