//! The verdicts that a monitor would give for a list of outages.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashMap},
    sync::{Arc, OnceLock},
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_verdicts::cause::Cause;
use probe_common::index::TargetIndex;

use super::Outage;
use crate::{Domains, FleetView, HostCondition, IncidentKind, Measurement, Symptom};

/// An outage as the monitor sees it. Times are in ms since the Unix epoch.
#[derive(Debug)]
struct Fault {
    start: u64,
    /// When the host becomes `critical`.
    silent: u64,
    /// Begins with the verdict.
    symptom: Symptom,
    recovered: u64,
}

#[derive(Debug)]
pub(super) struct VirtualFleet {
    fleet: Arc<Fleet>,
    domains: OnceLock<Arc<Domains>>,
    time: u64,
    /// The faults of each host that are not over.
    faults: HashMap<TargetIndex, Vec<Fault>>,
    events: BinaryHeap<Reverse<(u64, TargetIndex)>>,
    changed: Vec<TargetIndex>,
    /// When the first step with the current fleet is due.
    reloaded: Option<u64>,
}

impl VirtualFleet {
    pub fn new(fleet: &Arc<Fleet>, time: u64) -> Self {
        Self {
            fleet: fleet.clone(),
            domains: OnceLock::new(),
            time,
            faults: HashMap::new(),
            events: BinaryHeap::new(),
            changed: Vec::new(),
            reloaded: None,
        }
    }

    pub fn set_fleet(&mut self, fleet: &Arc<Fleet>) {
        (self.fleet, self.domains) = (fleet.clone(), OnceLock::new());
        self.faults.retain(|&host, _| fleet.target(host).is_some());
        self.reloaded = Some(self.time);
    }

    pub fn add(&mut self, outage: &Outage) {
        let Some(class) = self
            .fleet
            .target(outage.host)
            .map(|target| self.fleet.class_of(target))
        else {
            return;
        };
        let millis = |time: Duration| time.as_millis() as u64;
        let interval = millis(class.interval).max(1);
        let [critical, dead] = [class.policy.critical_after.into(), class.policy.dead_after]
            .map(|pings| millis(class.time_to_miss(pings)).saturating_sub(interval));
        // Each host is pinged at its own phase of the interval.
        let phase = u64::from(outage.host.0.wrapping_mul(0x9e37_79b9) >> 8) % interval;
        let next_ping = |time: u64| time + (phase + interval - time % interval) % interval;
        let (since, recovered) = if outage.is_judged {
            (outage.start, outage.end)
        } else {
            let confirmation = u64::from(class.policy.up_after.saturating_sub(1)) * interval;
            (
                next_ping(outage.start) + dead,
                outage.end.map(|end| next_ping(end) + confirmation),
            )
        };
        let warning = if outage.kind == IncidentKind::Down {
            dead - critical
        } else {
            0
        };
        let fault = Fault {
            start: outage.start,
            silent: since.saturating_sub(warning),
            symptom: Symptom {
                kind: outage.kind,
                service: outage.service.clone(),
                since,
            },
            recovered: recovered.unwrap_or(u64::MAX),
        };
        let times = [fault.silent, since]
            .into_iter()
            .filter(|&time| time < fault.recovered);
        self.events.extend(
            times
                .chain(recovered)
                .map(|time| Reverse((time, outage.host))),
        );
        self.faults.entry(outage.host).or_default().push(fault);
    }

    pub fn next_change(&self) -> Option<u64> {
        let next = self.events.peek().map(|Reverse((time, _))| *time);
        next.into_iter().chain(self.reloaded).min()
    }

    /// Lets time pass in which no step is due.
    pub fn wait_until(&mut self, time: u64) {
        self.time = self.time.max(time);
    }

    pub fn advance(&mut self, time: u64) {
        (self.time, self.reloaded) = (time, None);
        self.changed.clear();
        while let Some(&Reverse((due, host))) = self.events.peek()
            && due <= time
        {
            self.events.pop();
            self.changed.push(host);
            if let Some(faults) = self.faults.get_mut(&host) {
                faults.retain(|fault| fault.recovered > time);
            }
        }
    }

    fn faults_of(&self, host: TargetIndex) -> impl Iterator<Item = &Fault> {
        self.faults.get(&host).into_iter().flatten()
    }
}

impl FleetView for VirtualFleet {
    fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    fn domains(&self) -> Arc<Domains> {
        let index = || Domains::new(&self.fleet, |_| None).into();
        self.domains.get_or_init(index).clone()
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        self.faults.keys().copied().collect()
    }

    fn changed(&self) -> Option<Vec<TargetIndex>> {
        Some(self.changed.clone())
    }

    fn has_answered(&self, host: TargetIndex) -> bool {
        self.faults_of(host).all(|fault| fault.start > self.time)
    }

    fn condition(&self, host: TargetIndex) -> HostCondition {
        let symptoms = self.faults_of(host).map(|fault| &fault.symptom);
        let symptoms = symptoms.filter(|symptom| symptom.since <= self.time);
        let is_silent = self.faults_of(host).any(|fault| fault.silent <= self.time);
        match symptoms.min_by_key(|symptom| (symptom.kind, symptom.since)) {
            Some(symptom) => HostCondition::Symptom(symptom.clone()),
            None if is_silent => HostCondition::Silent,
            None => HostCondition::Well,
        }
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn measure(&self, _: IncidentKind, _: &[TargetIndex]) -> Option<Measurement> {
        None
    }
}
