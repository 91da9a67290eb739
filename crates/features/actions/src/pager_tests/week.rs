//! What happens to a fleet in one week, and why. Times are in seconds.

use std::ops::Range;

use heartprobe_incidents::{IncidentKind, replay::Outage};
use probe_common::index::TargetIndex;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng, seq::SliceRandom as _};

use super::fleet::{Layout, RACK, ROLES};

const DAY: u64 = 86_400;

/// The standing failures accumulate before the week begins.
const BEGIN: u64 = 4 * DAY;
pub const END: u64 = BEGIN + 8 * DAY;

/// As in InfiniteHBD: failures per host and day, and the fraction of hosts that are down.
const FAILURE_RATE: f64 = 0.004;
const DOWN: f64 = 0.023;

const STALE: f64 = 0.03;

/// Shared faults and rolling reboots in a week.
const FAULTS: usize = 30;
const REBOOTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sort {
    Single,
    /// The host that a rolling reboot leaves down.
    Stuck,
    Rack,
    Site,
    /// Other hosts that fail at once.
    Burst,
    Steps,
    /// One rack after another. By the contract, three page by name before their site does.
    Racks,
    Reboot,
}

/// A true cause.
#[derive(Debug)]
pub struct Cause {
    pub sort: Sort,
    pub start: u64,
    /// When it struck, and the hosts that were still well then.
    pub strikes: Vec<(u64, Vec<u32>)>,
    /// The hosts that it struck while they were down, and keeps down.
    pub kept_down: Vec<u32>,
    pub end: u64,
}

/// Hosts that go down at a time, and when they are back.
struct Strike {
    time: u64,
    cause: usize,
    hosts: Vec<u32>,
    end: u64,
    service: bool,
}

pub struct Week {
    pub layout: Layout,
    pub causes: Vec<Cause>,
    /// In the order of their starts.
    pub outages: Vec<Outage>,
    /// From which time on the autoscaler lists which hosts.
    pub reloads: Vec<(u64, Vec<u32>)>,
    random: SmallRng,
    strikes: Vec<Strike>,
}

impl Week {
    pub fn new(hosts: u32, seed: u64) -> Self {
        let mut week = Self {
            layout: Layout::new(hosts),
            causes: Vec::new(),
            outages: Vec::new(),
            reloads: Vec::new(),
            random: SmallRng::seed_from_u64(seed),
            strikes: Vec::new(),
        };
        week.single_failures(hosts);
        let mut last = BEGIN;
        for number in 0..FAULTS + REBOOTS {
            // A third of them overlap the one before.
            last = if week.random.random_bool(1.0 / 3.0) {
                last + week.random.random_range(30..900)
            } else {
                week.random.random_range(BEGIN..END - DAY)
            };
            if number % 11 == 0 {
                week.reboot(last);
            } else {
                week.fault(last);
            }
        }
        week.autoscale();
        week.strike_in_order();
        week
    }

    /// Returns the servers that are `wanted`, in random order.
    fn servers(&mut self, wanted: impl Fn(&Layout, u32) -> bool) -> Vec<u32> {
        let hosts = (0..self.layout.router(0)).filter(|host| host % RACK != 0);
        let mut hosts: Vec<_> = hosts.filter(|&host| wanted(&self.layout, host)).collect();
        hosts.shuffle(&mut self.random);
        hosts
    }

    fn cause(&mut self, sort: Sort, steps: Vec<(u64, Vec<u32>)>, end: u64, service: bool) {
        let cause = self.causes.len();
        self.causes.push(Cause {
            sort,
            start: END,
            strikes: Vec::new(),
            kept_down: Vec::new(),
            end,
        });
        for (time, hosts) in steps {
            self.strikes.push(Strike { time, cause, hosts, end, service });
        }
    }

    fn single_failures(&mut self, hosts: u32) {
        let servers = self.servers(|_, _| true);
        let (stale, servers) = servers.split_at((STALE * f64::from(hosts)) as usize);
        for &host in stale {
            self.outage(host, 0..END * 2, false);
        }
        let standing = (DOWN * f64::from(hosts)) as usize;
        let weekly = (7.0 * FAILURE_RATE * f64::from(hosts)) as usize;
        for number in 0..standing + weekly {
            let time = self.random.random_range(if number < standing {
                60..BEGIN
            } else {
                BEGIN..END - DAY
            });
            let days = -(1.0 - self.random.random::<f64>()).ln() * DOWN / FAILURE_RATE;
            let host = servers[self.random.random_range(0..servers.len())];
            let end = time.max(BEGIN) + 1_200 + (days * DAY as f64) as u64;
            self.cause(Sort::Single, vec![(time, vec![host])], end, false);
        }
    }

    fn fault(&mut self, time: u64) {
        let rack = self.random.random_range(0..self.layout.racks);
        let site = self.random.random_range(0..self.layout.sites);
        let role = ROLES[self.random.random_range(0..ROLES.len())];
        let pause = self.random.random_range(20..90);
        let length = self.random.random_range(900..6 * 3_600);
        let whole = |rack: u32| (rack * RACK..(rack + 1) * RACK).collect::<Vec<_>>();
        let in_steps = |hosts: &[u32], ends: &[usize]| {
            let ends: Vec<_> = ends.iter().map(|&end| end.min(hosts.len())).collect();
            let steps = (0..).zip(ends.windows(2));
            steps
                .map(|(step, ends)| (time + step * pause, hosts[ends[0]..ends[1]].to_vec()))
                .collect::<Vec<_>>()
        };
        let choice = self.random.random_range(0..10);
        let (sort, steps) = match choice {
            0 | 1 => (Sort::Rack, vec![(time, whole(rack))]),
            2 => {
                let hosts = (0..self.layout.scaled().start)
                    .filter(|&host| self.layout.site_of(host) == site);
                (Sort::Site, vec![(time, hosts.collect())])
            }
            3 => (Sort::Burst, in_steps(&self.servers(|_, host| host / RACK == rack), &[0, 16])),
            // A power cut takes hosts that share nothing.
            4 => {
                let count = self.random.random_range(6..30);
                (Sort::Burst, in_steps(&self.servers(|_, _| true), &[0, count]))
            }
            5 => {
                let has = |layout: &Layout, host| {
                    layout.site_of(host) == site && layout.labels_of(host).contains(&("kernel", 1))
                };
                let hosts = self.servers(has);
                (Sort::Burst, in_steps(&hosts, &[0, hosts.len() / 2]))
            }
            6 => {
                let first = self.servers(|_, host| host / RACK == rack)[..4].to_vec();
                (
                    Sort::Steps,
                    vec![(time, first), (time + self.random.random_range(20..600), whole(rack))],
                )
            }
            7 => {
                let sites = self.layout.sites;
                let racks = (0..self.random.random_range(2..6))
                    .map(|step| (rack + step * sites) % (self.layout.racks / sites * sites));
                (
                    Sort::Racks,
                    (0..)
                        .zip(racks)
                        .map(|(step, rack)| (time + step * pause.min(50), whole(rack)))
                        .collect(),
                )
            }
            // A bad kernel, or a bad deploy, reaches more hosts at each step.
            _ => {
                let hosts = self.servers(|layout, host| layout.group_of(host) == role);
                (Sort::Steps, in_steps(&hosts, &[0, 8, 40, 200]))
            }
        };
        self.cause(sort, steps, time + length, choice == 9);
    }

    fn reboot(&mut self, time: u64) {
        let role = ROLES[self.random.random_range(0..ROLES.len())];
        let mut hosts = self.servers(|layout, host| layout.group_of(host) == role);
        hosts.truncate(200);
        if self.random.random_bool(0.5) {
            hosts.sort_unstable();
        }
        let at_once = [1, 5, 5, 10][self.random.random_range(0..4)];
        let length = self.random.random_range(45..240);
        let stuck = self.random.random_range(0..hosts.len());
        let period = length + self.random.random_range(10..60);
        let cause = self.causes.len();
        self.cause(
            Sort::Reboot,
            Vec::new(),
            time + (hosts.len() / at_once + 1) as u64 * period,
            false,
        );
        for (number, host) in hosts.into_iter().enumerate() {
            let time = time + (number / at_once) as u64 * period;
            let hosts = vec![host];
            if number == stuck {
                self.cause(Sort::Stuck, vec![(time, hosts)], time + DAY / 2, false);
            } else {
                let end = time + self.random.random_range(length * 3 / 4..length);
                self.strikes.push(Strike { time, cause, hosts, end, service: false });
            }
        }
    }

    /// Each day it lists hosts a minute before they answer, and removes them, two at a time, 20 s after they stop.
    fn autoscale(&mut self) {
        for day in (BEGIN..END - DAY).step_by(DAY as usize) {
            let mut time = day + self.random.random_range(0..DAY / 4);
            // A host that an outage has counted would get no time to boot on the next day.
            let hosts = self.layout.scaled().skip((day / DAY % 2) as usize * 6);
            let mut listed: Vec<_> = hosts.take(6).collect();
            self.reloads.push((time, listed.clone()));
            for host in listed.clone() {
                self.outage(host, time..time + 60, false);
            }
            while !listed.is_empty() {
                time += self.random.random_range(3_600..DAY / 6);
                for host in listed.split_off(listed.len() - 2) {
                    self.outage(host, time..time + 600, false);
                }
                self.reloads.push((time + 20, listed.clone()));
            }
        }
    }

    fn outage(&mut self, host: u32, time: Range<u64>, service: bool) {
        self.outages.push(Outage {
            host: TargetIndex(host),
            kind: if service { IncidentKind::Service } else { IncidentKind::Down },
            service: service.then(|| "app".into()),
            start: time.start * 1_000,
            end: Some(time.end * 1_000),
            is_judged: false,
        });
    }

    /// Turns the strikes into outages. A strike is visible only on the hosts that were well.
    fn strike_in_order(&mut self) {
        let mut back = vec![0; self.layout.scaled().end as usize];
        for outage in &self.outages {
            back[outage.host.get()] = END;
        }
        self.strikes.sort_by_key(|strike| strike.time);
        for Strike { time, cause, mut hosts, end, service } in std::mem::take(&mut self.strikes) {
            // A relapse within `resolve_after` is the same outage, and by design no new page.
            let is_well =
                |host: &u32| back[*host as usize] == 0 || back[*host as usize] + 330 < time;
            let Cause { sort, start, .. } = &mut self.causes[cause];
            *start = time.min(*start);
            if *sort == Sort::Reboot {
                // It goes on with the next host of its group that is up.
                let group =
                    (hosts[0]..).step_by(ROLES.len()).map(|host| host % self.layout.router(0));
                let mut group = group.take(250).filter(|host| host % RACK != 0);
                hosts = group.find(is_well).into_iter().collect();
            } else if matches!(sort, Sort::Single | Sort::Stuck) {
                hosts.retain(is_well);
            }
            let (visible, kept_down): (Vec<_>, Vec<_>) = hosts.iter().copied().partition(is_well);
            self.causes[cause].kept_down.extend(kept_down);
            for host in hosts {
                self.outage(host, time..end, service);
                back[host as usize] = back[host as usize].max(end);
            }
            let strikes = &mut self.causes[cause].strikes;
            match strikes.last_mut() {
                Some((last, hosts)) if *last == time => hosts.extend(visible),
                _ if visible.is_empty() => {}
                _ => strikes.push((time, visible)),
            }
        }
        self.outages.sort_by_key(|outage| outage.start);
    }
}
