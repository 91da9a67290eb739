//! A random fleet, arbitrary things that happen to it, and the verdicts that follow. Times are in
//! seconds.

use std::{collections::HashMap, net::Ipv4Addr, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, Group, LabelSets, Name, Origin, Service, Target, TargetId};
use heartprobe_verdicts::{cause::Cause, session::SessionPolicy};
use probe_common::index::{ClassIndex, TargetIndex};
use rand::{RngExt as _, rngs::SmallRng, seq::IndexedRandom as _};

use super::checker::Host;
use crate::{
    Domains, FleetView, HostCondition, IncidentKind, Measurement, ServiceFault, Symptom,
    tests::world::readings,
};

/// Values of `incident_after` and `incident_backoff`.
const WAITS: [[u64; 2]; 6] = [[0, 0], [0, 300], [60, 60], [120, 300], [300, 300], [900, 900]];

#[derive(Clone, Debug, Default)]
struct Machine {
    name: usize,
    group: usize,
    /// Since when the monitors have pinged it under its present name.
    pinged: u64,
    has_answered: bool,
    fault: Option<(IncidentKind, u64)>,
    /// Until when it crashes, and for how long it is up and down each time.
    crash_loop: [u64; 3],
}

pub struct RandomFleet {
    pub hosts: Vec<Host>,
    /// The host of each key that a fleet has had.
    pub keys: HashMap<u64, usize>,
    pub now: u64,
    /// How much longer the monitors wait than the configuration says, to test the checker.
    pub extra_waits: [u64; 2],
    /// The keys of the hosts that other monitors have yet to page for.
    pub unannounced: Vec<u64>,
    machines: Vec<Machine>,
    rack_size: usize,
    sites: usize,
    has_switches: bool,
    domain_numbers: HashMap<String, usize>,
    /// A host's index exceeds its number by this much, which each new fleet changes.
    shift: usize,
    domains: Arc<Domains>,
    conditions: Vec<HostCondition>,
}

impl RandomFleet {
    pub fn new(random: &mut SmallRng, has_owners: bool, count: Option<usize>) -> Self {
        let small = 500_f64.powf(random.random_range(0.0..1.1)).min(500.0) as usize;
        let count = count.unwrap_or(small);
        let waits: Vec<_> =
            (0..random.random_range(1..6)).map(|_| *WAITS.choose(random).unwrap()).collect();
        let lab = *[0.0, 0.0, 0.3].choose(random).unwrap();
        let host = |name: usize| {
            // Some groups are much smaller than others.
            let group = (random.random::<f64>().powi(3) * waits.len() as f64) as usize;
            let wait = if random.random_bool(0.03) { [0, 0] } else { waits[group] };
            let host = Host {
                is_listed: random.random_bool(0.9),
                incident_after: wait[0],
                incident_backoff: wait[1],
                is_critical: !random.random_bool(lab),
                owner: (has_owners && !name.is_multiple_of(3)).then(|| (name % 3).to_string()),
                ..Host::default()
            };
            let fault = random.random_bool(0.03).then_some((IncidentKind::Down, 0));
            (host, Machine { name, group, fault, ..Machine::default() })
        };
        let (hosts, machines) = (0..count).map(host).unzip();
        Self {
            hosts,
            keys: HashMap::new(),
            now: 0,
            extra_waits: [0; 2],
            unannounced: Vec::new(),
            machines,
            rack_size: random.random_range(2..25),
            sites: random.random_range(1..4),
            has_switches: random.random_bool(0.5),
            domain_numbers: HashMap::new(),
            shift: 0,
            domains: Arc::new(Domains::new(&Arc::default(), |_| None)),
            conditions: vec![HostCondition::Unknown; count],
        }
    }

    /// Lets anything happen to any hosts.
    pub fn disturb(&mut self, random: &mut SmallRng) {
        let first = random.random_range(0..self.hosts.len());
        let level = *[0, 1, 2, 2, 2, 3, 4].choose(random).unwrap();
        let share = *[0.0, 0.0, 0.0, 0.1, 0.3, 0.55, 1.0, 1.0].choose(random).unwrap();
        let event = random.random_range(0..20);
        let share = if (7..12).contains(&event) { 0.9 } else { share };
        let mut chosen: Vec<_> = (0..self.hosts.len()).collect();
        chosen.retain(|&index| {
            self.hosts[index].domains[level] == self.hosts[first].domains[level]
                && (index == first || random.random_bool(share))
        });
        let now = self.now;
        let group = random.random_range(0..7);
        let spread = *[1, 1, 1, 20, 200].choose(random).unwrap();
        let kind = IncidentKind::ALL[*[0, 0, 0, 0, 1, 2].choose(random).unwrap()];
        let crash_loop = [now + 1_500, random.random_range(5..400), random.random_range(14..130)];
        println!("{now}: event {event} {kind:?} {chosen:?}");
        for index in chosen {
            let host = &mut self.hosts[index];
            let machine = &mut self.machines[index];
            let before = (host.is_listed, machine.name, machine.group);
            match event {
                0..6 => {
                    machine.fault.get_or_insert((kind, now + random.random_range(0..spread))).0 =
                        kind;
                }
                6 => machine.crash_loop = crash_loop,
                7..10 => (machine.fault, machine.crash_loop) = (None, [0; 3]),
                10 => host.is_in_maintenance = false,
                11 | 12 => host.is_listed = true,
                13 => host.is_in_maintenance = true,
                14 => host.is_listed = false,
                15 | 16 => host.is_listed &= machine.fault.is_none(),
                17 => host.is_listed = !host.is_listed,
                18 if host.is_listed => machine.name += 1_000,
                _ if host.is_listed => machine.group = group,
                _ => {}
            }
            if before != (host.is_listed, machine.name, machine.group) {
                machine.pinged = now;
                machine.has_answered = false;
            }
        }
        if event > 10 {
            self.reload();
        }
    }

    /// Lets hosts all over the fleet die within a few seconds.
    pub fn kill_fraction(&mut self, random: &mut SmallRng, fraction: f64) {
        for machine in &mut self.machines {
            if random.random_bool(fraction) {
                let time = self.now + random.random_range(0..4);
                machine.fault.get_or_insert((IncidentKind::Down, time));
            }
        }
    }

    /// Forgets all verdicts, as a lone monitor without its storage does.
    pub fn forget(&mut self) {
        for machine in &mut self.machines {
            machine.pinged = self.now;
            machine.has_answered = false;
        }
    }

    pub fn reload(&mut self) {
        self.shift = (self.shift + 1) % 3;
        let mut fleet = Fleet::default();
        let mut sets = LabelSets::default();
        fleet.groups = (0..7).map(|group| Group::named(&format!("g{group}"))).collect();
        fleet.targets = vec![None; self.shift].into();
        let id = |machine: &Machine| TargetId {
            group: format!("g{}", machine.group).into(),
            target: machine.name.to_string().into(),
        };
        for (number, machine) in self.machines.iter().enumerate() {
            let rack = number / self.rack_size;
            let switch = number - number % self.rack_size;
            let has_parent = self.has_switches && self.hosts[switch].is_listed;
            let parent = has_parent.then(|| id(&self.machines[switch]));
            let host = &mut self.hosts[number];
            let site = rack % self.sites;
            // The names of racks repeat in each site.
            let labels = [
                ("site", site),
                ("rack", rack / self.sites),
                ("kernel", number % 4),
                ("critical", host.is_critical.into()),
            ];
            let mut labels = labels.map(|(name, value)| (name, value.to_string())).to_vec();
            labels.extend(host.owner.clone().map(|owner| ("team", owner)));
            let group = format!("group=g{}", machine.group);
            let network = number / 256;
            let behind = parent.as_ref().map(|id| format!("parent={}/{}", id.group, id.target));
            if host.is_listed || host.domains.is_empty() {
                host.labels =
                    labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
                host.labels.extend([
                    group.clone(),
                    format!("network=10.0.{network}.0/24"),
                    "network=10.0.0.0/16".into(),
                ]);
                host.labels.extend(behind.clone());
                let domains = [
                    group.clone(),
                    format!("site {site}"),
                    format!("rack {rack}"),
                    format!("{group} {site}"),
                    "fleet".into(),
                ];
                host.domains.clear();
                for domain in domains.into_iter().chain(behind.filter(|_| number != switch)) {
                    let next = self.domain_numbers.len();
                    host.domains.push(*self.domain_numbers.entry(domain).or_insert(next));
                }
            }
            self.keys.insert(id(machine).key(), number);
            fleet.classes.push(Class {
                group: machine.group as u32,
                parents: parent.filter(|_| number != switch).into_iter().collect(),
                incident_after: Duration::from_secs(host.incident_after + self.extra_waits[0]),
                incident_backoff: Duration::from_secs(host.incident_backoff + self.extra_waits[1]),
                ..Class::default()
            });
            let labels = labels.into_iter().map(|(name, value)| (name.into(), value.into()));
            fleet.targets.push(host.is_listed.then(|| Target {
                name: Name::Given(machine.name.to_string().into()),
                address: Some((Ipv4Addr::from_bits(0x0a00_0000 + number as u32), 4862).into()),
                labels: sets.number(&labels.collect()),
                class: ClassIndex(number as u16),
                origin: Origin::Listed,
            }));
        }
        fleet.labels = sets.into_sets();
        let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
        let app = |(host, _)| Some(Service::new(host, "app".into(), [1, 2], policy));
        fleet.services = fleet.iter().map(app).collect();
        self.domains = Arc::new(Domains::new(&fleet.into(), |_| None));
    }

    /// Advances by a second. A host is silent after two missed pings, and dead after three.
    pub fn tick(&mut self) {
        self.now += 1;
        for (number, (host, machine)) in self.hosts.iter_mut().zip(&mut self.machines).enumerate() {
            let now = self.now;
            let phase = number as u64 * 3 % 5;
            let [end, up, down] = machine.crash_loop;
            if now < end {
                let is_down = (now + 37 * number as u64) % (up + down) < down;
                machine.fault =
                    machine.fault.or(Some((IncidentKind::Down, now))).filter(|_| is_down);
            }
            let fault = machine.fault.filter(|fault| fault.1 <= now);
            let missed = fault.map(|(kind, since)| (kind, since.max(machine.pinged) + phase));
            let condition = match missed {
                _ if !host.is_listed => HostCondition::Unknown,
                Some((kind, missed)) if now >= missed + 11 => HostCondition::Symptom(Symptom {
                    kind,
                    service: (kind == IncidentKind::Service).then(|| "app".into()),
                    since: (missed + 11) * 1_000,
                }),
                Some((IncidentKind::Down, missed)) if now >= missed + 6 => HostCondition::Silent,
                _ if machine.has_answered => HostCondition::Well,
                None if now > machine.pinged + phase => HostCondition::Well,
                _ => HostCondition::Unknown,
            };
            host.is_up = condition == HostCondition::Well;
            machine.has_answered |= host.is_up;
            host.silent_since =
                host.silent_since.filter(|_| !host.is_up).or(fault.map(|fault| fault.1));
            let has_verdict = matches!(condition, HostCondition::Symptom(_));
            host.outage = fault.filter(|_| has_verdict).map(|fault| fault.0.name());
            self.conditions[number] =
                if host.is_in_maintenance { HostCondition::Maintenance } else { condition };
        }
    }
}

impl FleetView for RandomFleet {
    fn fleet(&self) -> &Arc<Fleet> {
        self.domains.fleet()
    }

    fn domains(&self) -> Arc<Domains> {
        self.domains.clone()
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        let hosts = self.fleet().iter().map(|(host, _)| host);
        hosts
            .filter(|host| self.conditions[host.get() - self.shift] != HostCondition::Well)
            .collect()
    }

    fn has_ever_answered(&self, host: TargetIndex) -> bool {
        self.machines[host.get() - self.shift].has_answered
    }

    fn condition(&self, host: TargetIndex) -> HostCondition {
        readings(self.conditions[host.get() - self.shift].clone()).0
    }

    fn service_faults(&self, host: TargetIndex) -> Vec<ServiceFault> {
        readings(self.conditions[host.get() - self.shift].clone()).1
    }

    fn is_unannounced_elsewhere(&self, host: TargetIndex) -> bool {
        self.unannounced.iter().any(|key| self.keys[key] == host.get() - self.shift)
    }

    fn cause(&self, _: TargetIndex) -> Option<Cause> {
        None
    }

    fn measure(&self, _: IncidentKind, _: &[TargetIndex]) -> Option<Measurement> {
        None
    }
}
