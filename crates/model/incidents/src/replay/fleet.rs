//! The verdicts that a monitor would give for a list of outages.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    ops::Range,
    sync::{Arc, OnceLock},
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_verdicts::cause::Cause;
use probe_common::index::TargetIndex;

use super::Outage;
use crate::{
    Domains, FleetView, HostCondition, IncidentKind, Measurement, ServiceFault, ServiceState,
    Symptom,
};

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
struct Window {
    hosts: Arc<[TargetIndex]>,
    end: u64,
}

#[derive(Debug)]
pub(super) struct VirtualFleet {
    fleet: Arc<Fleet>,
    domains: OnceLock<Arc<Domains>>,
    time: u64,
    /// The faults of each host that have begun and are not over. A step reads only these.
    faults: BTreeMap<TargetIndex, Vec<Fault>>,
    /// The later faults, by their beginning.
    future: BTreeMap<u64, Vec<(TargetIndex, Fault)>>,
    /// The hosts in maintenance, each with the end of its last window.
    maintenance: BTreeMap<TargetIndex, u64>,
    /// The later windows, by their beginning.
    windows: BTreeMap<u64, Vec<Window>>,
    events: BinaryHeap<Reverse<(u64, TargetIndex)>>,
    changed: Vec<TargetIndex>,
    /// When the first step with the current fleet is due.
    reloaded: Option<u64>,
    /// See [`FleetView::new_hosts`].
    pub new_hosts: Option<Vec<TargetIndex>>,
}

impl VirtualFleet {
    pub fn new(fleet: &Arc<Fleet>, time: u64) -> Self {
        Self {
            fleet: fleet.clone(),
            domains: OnceLock::new(),
            time,
            faults: BTreeMap::new(),
            future: BTreeMap::new(),
            maintenance: BTreeMap::new(),
            windows: BTreeMap::new(),
            events: BinaryHeap::new(),
            changed: Vec::new(),
            reloaded: None,
            new_hosts: None,
        }
    }

    pub fn set_fleet(&mut self, fleet: &Arc<Fleet>) {
        self.fleet = fleet.clone();
        self.domains = OnceLock::new();
        self.faults.retain(|&host, _| fleet.target(host).is_some());
        self.maintenance.retain(|&host, _| fleet.target(host).is_some());
        for faults in self.future.values_mut() {
            faults.retain(|&(host, _)| fleet.target(host).is_some());
        }
        self.reloaded = Some(self.time);
    }

    pub fn add(&mut self, outage: &Outage) {
        let Some(class) = self.fleet.target(outage.host).map(|target| self.fleet.class_of(target))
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
            (next_ping(outage.start) + dead, outage.end.map(|end| next_ping(end) + confirmation))
        };
        let warning = if outage.kind == IncidentKind::Down { dead - critical } else { 0 };
        let fault = Fault {
            start: outage.start,
            silent: since.saturating_sub(warning),
            symptom: Symptom { kind: outage.kind, service: outage.service.clone(), since },
            recovered: recovered.unwrap_or(u64::MAX),
        };
        let times = [fault.silent, since].into_iter().filter(|&time| time < fault.recovered);
        self.events.extend(times.chain(recovered).map(|time| Reverse((time, outage.host))));
        let begins = fault.start.min(fault.silent);
        self.future.entry(begins).or_default().push((outage.host, fault));
    }

    pub fn add_maintenance(&mut self, hosts: Arc<[TargetIndex]>, time: Range<u64>) {
        let window = Window { hosts, end: time.end };
        self.windows.entry(time.start).or_default().push(window);
    }

    pub fn next_change(&self) -> Option<u64> {
        let next = self.events.peek().map(|Reverse((time, _))| *time);
        let window = self.windows.keys().next().copied();
        [next, window, self.reloaded].into_iter().flatten().min()
    }

    /// Lets time pass in which no step is due.
    pub fn wait_until(&mut self, time: u64) {
        self.time = self.time.max(time);
    }

    pub fn advance(&mut self, time: u64) {
        self.time = time;
        self.reloaded = None;
        self.changed.clear();
        for (host, fault) in take_due(&mut self.future, time) {
            self.faults.entry(host).or_default().push(fault);
        }
        for Window { hosts, end } in take_due(&mut self.windows, time) {
            for &host in hosts.iter() {
                let last_end = self.maintenance.entry(host).or_default();
                *last_end = end.max(*last_end);
                self.changed.push(host);
                self.events.extend((end < u64::MAX).then_some(Reverse((end, host))));
            }
        }
        while let Some(&Reverse((due, host))) = self.events.peek()
            && due <= time
        {
            self.events.pop();
            self.changed.push(host);
            if let Some(faults) = self.faults.get_mut(&host) {
                faults.retain(|fault| fault.recovered > time);
                if faults.is_empty() {
                    self.faults.remove(&host);
                }
            }
            if self.maintenance.get(&host).is_some_and(|&end| end <= time) {
                self.maintenance.remove(&host);
            }
        }
    }

    fn faults_of(&self, host: TargetIndex) -> impl Iterator<Item = &Fault> {
        self.faults.get(&host).into_iter().flatten()
    }
}

/// Removes and returns all that begins until `time`.
fn take_due<T>(queue: &mut BTreeMap<u64, Vec<T>>, time: u64) -> Vec<T> {
    let mut due = Vec::new();
    while let Some(first) = queue.first_entry().filter(|first| *first.key() <= time) {
        due.extend(first.remove());
    }
    due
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
        self.faults.keys().chain(self.maintenance.keys()).copied().collect()
    }

    fn changed(&self) -> Option<Vec<TargetIndex>> {
        Some(self.changed.clone())
    }

    fn new_hosts(&self) -> Option<Vec<TargetIndex>> {
        self.new_hosts.clone()
    }

    fn has_answered(&self, host: TargetIndex) -> bool {
        self.faults_of(host).all(|fault| fault.start > self.time)
    }

    fn has_ever_answered(&self, host: TargetIndex) -> bool {
        self.maintenance.contains_key(&host) && self.has_answered(host)
    }

    fn condition(&self, host: TargetIndex) -> HostCondition {
        if self.maintenance.contains_key(&host) {
            return HostCondition::Maintenance;
        }
        let deaths = self.faults_of(host).filter(|fault| fault.symptom.kind == IncidentKind::Down);
        match deaths.min_by_key(|fault| fault.symptom.since) {
            Some(fault) if fault.symptom.since <= self.time => {
                HostCondition::Symptom(fault.symptom.clone())
            }
            Some(fault) if fault.silent <= self.time => HostCondition::Silent,
            _ => HostCondition::Well,
        }
    }

    fn service_faults(&self, host: TargetIndex) -> Vec<ServiceFault> {
        let symptoms = self.faults_of(host).map(|fault| &fault.symptom);
        let of_services =
            symptoms.filter(|symptom| symptom.kind.is_of_services() && symptom.since <= self.time);
        let fault = |symptom: &Symptom| ServiceFault {
            name: symptom.service.clone().unwrap_or_else(|| ServiceFault::PROBE.into()),
            state: ServiceState::Dead,
            since: Some(symptom.since),
        };
        of_services.map(fault).collect()
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn measure(&self, _: IncidentKind, _: &[TargetIndex]) -> Option<Measurement> {
        None
    }
}
