//! A scenario: a fleet and what is done to it and to its monitor, all of it drawn from one seed.

use std::{fmt, net::Ipv4Addr, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, ExpectedService, Fleet, Group, Name, Probe, Target, TargetId};
use heartprobe_verdicts::{
    session::SessionPolicy,
    verdict::{Overload, Policy},
};
use probe_common::index::ClassIndex;

pub const MILLISECOND: u64 = 1_000_000;
pub const SECOND: u64 = 1_000 * MILLISECOND;

/// Interfaces of the monitor's box.
pub const LINKS: usize = 2;

/// The prober relies on an interface again 2 s after it has come up; so much later its verdicts do, ns.
pub const SETTLED: u64 = 3 * SECOND;

/// The longest time for which the monitor stands still, ns.
pub const LONGEST_STALL: u64 = 10 * SECOND;

/// Random numbers from a seed: `SplitMix64` (Steele, Lea and Flood, OOPSLA 2014).
#[derive(Clone, Copy, Debug)]
pub struct Draws(pub u64);

impl Draws {
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        heartprobe_fleet::mix(self.0)
    }

    pub fn below(&mut self, end: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(end)) >> 64) as u64
    }

    pub fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.below(of.len() as u64) as usize].clone()
    }

    /// Returns one of a range over many orders of magnitude, each as likely as the others.
    fn magnitude(&mut self, least: u64, most: u64) -> u64 {
        let exponent = self.below(1 << 20) as f64 / (1 << 20) as f64;
        (least as f64 * (most as f64 / least as f64).powf(exponent)) as u64
    }
}

/// What is done, and to whom. Hosts are numbers; a service is its host's first or second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The host is off, and its services with it. It boots again after that.
    Off(u32),
    /// Pings do not reach the host; its beats come.
    Blocked(u32),
    /// Nothing gets from the monitor to the host or back. Other hosts reach it.
    Cut(u32),
    /// Pongs take so many ns longer.
    Delay(u32, u64),
    /// So many percent of all messages are lost.
    Loss(u32, u64),
    /// So many percent of pings are lost, in bursts that last so many ns on average (Gilbert-Elliott).
    Bursts(u32, u64, u64),
    /// At most one ping is answered in so many ns.
    RateLimit(u32, u64),
    /// Each message comes twice.
    Twice(u32),
    /// The host tells of a load above its policy's.
    Load(u32),
    /// The service does not run.
    ServiceOff(u32, usize),
    /// The service does not work, and its sender reports that.
    ServiceFails(u32, usize),
    /// The service is restarted, and its sender announces that this takes so many ms.
    ServiceRestarts(u32, usize, u32),
    /// Somebody sends a beat again that was recorded when this began.
    Replay(u32, usize),
    /// The host is not configured.
    Absent(u32),
    /// The host has another address.
    Moved(u32),
    /// The group has its other settings.
    Retuned(u8),
    /// The monitor stands still, from so many looks at the clock after the beginning on.
    Stall(u32),
    /// The monitor's machine is suspended: its monotonic clock stands still for so many ns when this begins.
    Suspended(u64),
    /// An interface has no carrier. Sending by it fails, or the pings are lost.
    LinkDown { link: usize, fails: bool },
    /// The buffer of the socket at one of the ports is full: those of pings by number, then that of beats.
    Flood(u16),
}

impl Trouble {
    /// Returns whom it concerns; `None`: not one host alone.
    pub fn host(self) -> Option<u32> {
        match self {
            Self::Off(host)
            | Self::Blocked(host)
            | Self::Cut(host)
            | Self::Delay(host, _)
            | Self::Loss(host, _)
            | Self::Bursts(host, _, _)
            | Self::RateLimit(host, _)
            | Self::Twice(host)
            | Self::Load(host)
            | Self::ServiceOff(host, _)
            | Self::ServiceFails(host, _)
            | Self::ServiceRestarts(host, _, _)
            | Self::Replay(host, _)
            | Self::Absent(host)
            | Self::Moved(host) => Some(host),
            _ => None,
        }
    }

    /// Returns whether the monitor's configuration changes by it, or what DNS tells.
    pub fn is_configuration(self) -> bool {
        matches!(self, Self::Absent(_) | Self::Moved(_) | Self::Retuned(_))
    }
}

/// The port of beats in [`Trouble::Flood`].
pub const BEATS: u16 = probe_common::ports::PORTS;

/// The host that others are reached through, in scenarios that have one.
const SWITCH: u32 = 1;

/// A cause with its time, ns. Scenarios begin at [`SECOND`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incident {
    pub from: u64,
    pub until: u64,
    pub cause: Trouble,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostPlan {
    pub number: u32,
    pub group: u8,
}

#[derive(Clone, PartialEq)]
pub struct Scenario {
    pub seed: u64,
    /// Whether XDP takes in what comes by each interface.
    pub xdp: [bool; LINKS],
    /// Datagrams that one turn reads.
    pub reads: usize,
    /// The time between two beats of every sender, ns; `None`: as the monitor expects.
    pub beat_interval: Option<u64>,
    /// Each group's settings, and its other ones.
    pub groups: Vec<[Class; 2]>,
    pub hosts: Vec<HostPlan>,
    pub events: Vec<Incident>,
    /// ns.
    pub end: u64,
}

impl Scenario {
    /// Returns one host, with these settings and other ones, to which this happens.
    pub fn history(groups: [Class; 2], events: &[Incident]) -> Self {
        let last = events.iter().map(|event| event.until).max();
        Self {
            seed: 0,
            xdp: [true; LINKS],
            reads: 4096,
            beat_interval: None,
            groups: vec![groups],
            hosts: vec![HostPlan { number: 0, group: 0 }],
            events: events.to_vec(),
            end: last.unwrap_or(0),
        }
    }

    /// Returns a few hosts that have a hard time for some minutes or hours.
    pub fn busy(seed: u64) -> Self {
        let mut draws = Draws(seed);
        let groups: Vec<_> = (0..=draws.below(2) as u32)
            .map(|group| {
                let first = settings(group, &mut draws);
                let other = settings(group, &mut draws);
                [first, other]
            })
            .collect();
        let hosts: Vec<_> = (0..draws.magnitude(1, 20) as u32)
            .map(|number| HostPlan { number, group: draws.below(groups.len() as u64) as u8 })
            .collect();
        let longest = groups.as_flattened().iter().map(|class| class.interval);
        let interval = longest.max().unwrap_or_default().as_nanos() as u64;
        let end = (interval * (20 + draws.below(200))).min(3600 * SECOND);
        let mut scenario = Self {
            seed,
            xdp: [(); LINKS].map(|()| draws.below(2) == 0),
            reads: draws.pick(&[4096, 4096, 4096, 2]),
            beat_interval: None,
            groups,
            hosts,
            events: Vec::new(),
            end,
        };
        for _ in 0..draws.magnitude(1, 40) {
            let event = scenario.event(interval, &mut draws);
            scenario.events.push(event);
        }
        // Drawn last: what a seed did before, it still does.
        for _ in 0..draws.below(4) {
            let host = draws.pick(&scenario.hosts).number;
            let announced = draws.magnitude(SECOND, 50 * interval) / MILLISECOND;
            let from = SECOND + draws.below(end);
            scenario.events.push(Incident {
                from,
                until: from + draws.magnitude(MILLISECOND, 50 * interval),
                cause: Trouble::ServiceRestarts(host, draws.below(2) as usize, announced as u32),
            });
        }
        scenario
    }

    /// Returns the same, where some hosts are reached through another one, which is off at times.
    pub fn behind_a_switch(seed: u64) -> Self {
        let mut scenario = Self::busy(seed);
        let mut draws = Draws(!seed);
        if scenario.hosts.len() == 1 {
            let number = SWITCH;
            scenario.hosts.push(HostPlan { number, group: 0 });
        }
        let behind = scenario.groups.len() as u8;
        let parent = TargetId {
            group: format!("g{}", scenario.group_of(SWITCH)).into(),
            target: format!("h{SWITCH}").into(),
        };
        let classes = [(); 2].map(|()| Class {
            parents: [parent.clone()].into(),
            ..settings(behind.into(), &mut draws)
        });
        let interval = classes[0].interval.as_nanos() as u64;
        scenario.end = scenario.end.max(50 * interval);
        scenario.groups.push(classes);
        let hosts = scenario.hosts.iter_mut();
        for host in hosts.filter(|host| host.number != SWITCH) {
            if draws.below(3) > 0 {
                host.group = behind;
            }
        }
        for _ in 0..=draws.below(3) {
            let from = SECOND + draws.below(scenario.end);
            scenario.events.push(Incident {
                from,
                until: from + draws.magnitude(SECOND, 50 * interval),
                cause: Trouble::Off(SWITCH),
            });
        }
        scenario
    }

    /// The same with retries for silent hosts.
    pub fn with_retries(mut self) -> Self {
        for class in self.groups.as_flattened_mut() {
            class.retries = true;
        }
        self
    }

    /// The same with hosts that have no reflector.
    pub fn by_icmp(mut self) -> Self {
        for class in self.groups.as_flattened_mut() {
            class.probe = Probe::Icmp;
            class.witnesses = 0;
        }
        self
    }

    /// Thousands of hosts for days, most of them well: how monitors spend their time.
    pub fn calm(seed: u64, hosts: u32, hours: u64) -> Self {
        let mut draws = Draws(seed);
        let class = Class {
            interval: Duration::from_mins(1),
            pinged: true,
            services: Arc::default(),
            ..settings(0, &mut draws)
        };
        let mut scenario = Self {
            seed,
            xdp: [true; LINKS],
            reads: 4096,
            beat_interval: None,
            groups: vec![[class.clone(), class]],
            hosts: (0..hosts).map(|number| HostPlan { number, group: 0 }).collect(),
            events: Vec::new(),
            end: hours * 3600 * SECOND,
        };
        // One in a hundred hosts has trouble each day, and the monitor itself each few days.
        for _ in 0..u64::from(hosts) * hours / 2400 {
            let event = scenario.event(60 * SECOND, &mut draws);
            let is_hosts = event.cause.host().is_some() && !event.cause.is_configuration();
            if is_hosts || draws.below(50) == 0 {
                scenario.events.push(event);
            }
        }
        scenario
    }

    fn event(&self, interval: u64, draws: &mut Draws) -> Incident {
        // What happens to one host at a time tells the most.
        let host = if draws.below(2) == 0 { self.hosts[0] } else { draws.pick(&self.hosts) };
        let [class, _] = &self.groups[usize::from(host.group)];
        let timeout = class.timeout.as_nanos() as u64;
        let number = host.number;
        let service = draws.below(2) as usize;
        let cause = match draws.below(26) {
            0..=4 => Trouble::Off(number),
            5 => Trouble::Blocked(number),
            6 | 7 => Trouble::Delay(number, draws.magnitude(timeout / 50, timeout * 2)),
            8 | 9 => Trouble::Loss(number, 1 + draws.below(99)),
            10 => Trouble::Twice(number),
            11 => Trouble::Load(number),
            12 => Trouble::ServiceOff(number, service),
            13 => Trouble::ServiceFails(number, service),
            14 => Trouble::Replay(number, service),
            15 => Trouble::Absent(number),
            16 => Trouble::Moved(number),
            17 => Trouble::Retuned(host.group),
            18 | 19 => Trouble::Stall(draws.below(12) as u32),
            20 => Trouble::Suspended(draws.magnitude(SECOND, 10_000 * SECOND)),
            21 | 22 => Trouble::LinkDown {
                link: draws.below(LINKS as u64) as usize,
                fails: draws.below(2) == 0,
            },
            23 | 24 => Trouble::Cut(number),
            _ => Trouble::Flood(draws.pick(&[0, 0, 1, 2, BEATS])),
        };
        let from = SECOND + draws.below(self.end);
        let most = match cause {
            Trouble::Stall(_) => LONGEST_STALL,
            _ => 50 * interval,
        };
        Incident { from, until: from + draws.magnitude(MILLISECOND, most), cause }
    }

    /// Returns the settings of a host's group at a moment.
    pub fn class_at(&self, group: u8, at: u64) -> &Class {
        let is_retuned = self.is(Trouble::Retuned(group), at);
        &self.groups[usize::from(group)][usize::from(is_retuned)]
    }

    /// Returns the settings that a host's group had at some time between two moments.
    pub fn classes_between(&self, group: u8, from: u64, until: u64) -> Vec<&Class> {
        let retuned = Trouble::Retuned(group);
        let is_between = |event: &&Incident| event.from <= until && event.until >= from;
        let mut events = self.events.iter().filter(is_between);
        if events.any(|event| event.cause == retuned) {
            self.groups[usize::from(group)].iter().collect()
        } else {
            vec![self.class_at(group, until)]
        }
    }

    pub fn group_of(&self, host: u32) -> u8 {
        // Mostly all are there, in order.
        let at = self.hosts.get(host as usize).filter(|known| known.number == host);
        let mut hosts = self.hosts.iter();
        let known = at.or_else(|| hosts.find(|known| known.number == host));
        known.map_or(0, |known| known.group)
    }

    /// Returns the host through which another one is reached, if it is there.
    pub fn switch_of(&self, host: u32) -> Option<u32> {
        let [class, _] = &self.groups[usize::from(self.group_of(host))];
        let mut hosts = self.hosts.iter();
        let has_switch = !class.parents.is_empty() && hosts.any(|host| host.number == SWITCH);
        has_switch.then_some(SWITCH)
    }

    /// Returns where a host is at a moment.
    pub fn address_at(&self, host: u32, at: u64) -> Ipv4Addr {
        address(host, self.is(Trouble::Moved(host), at))
    }

    /// Leaves out what is done to hosts that are not there.
    pub fn forget_events_of_nobody(&mut self) {
        let hosts = &self.hosts;
        self.events.retain(|event| {
            let host = event.cause.host();
            host.is_none_or(|number| hosts.iter().any(|host| host.number == number))
        });
    }

    /// Returns whether this is the case at a moment.
    pub fn is(&self, cause: Trouble, at: u64) -> bool {
        let mut events = self.events.iter();
        events.any(|event| event.cause == cause && (event.from..event.until).contains(&at))
    }

    /// Returns until when an interface has no carrier or is not relied on yet, ns, if one is so at a moment.
    pub fn link_down_until(&self, at: u64) -> Option<u64> {
        let links = self.events.iter().filter(|event| {
            let is_link = matches!(event.cause, Trouble::LinkDown { .. });
            is_link && (event.from..event.until + SETTLED).contains(&at)
        });
        links.map(|event| event.until + SETTLED).max()
    }

    /// Returns what is configured at a moment, with the addresses that DNS tells then.
    pub fn fleet(&self, at: u64) -> Fleet {
        let group = |number: usize| Group::named(&format!("g{number}"));
        let groups = 0..self.groups.len();
        let hosts = self.hosts.iter();
        let target = |host: &HostPlan| Target {
            // Others are members of a block.
            name: if is_named(host.number) {
                Name::Dns(format!("h{}", host.number).into())
            } else {
                Name::Address
            },
            address: Some((self.address_at(host.number, at), 4862).into()),
            class: ClassIndex(host.group.into()),
            ..Target::default()
        };
        Fleet {
            groups: groups.clone().map(group).collect(),
            classes: groups.map(|group| self.class_at(group as u8, at).clone()).collect(),
            targets: hosts
                .filter(|host| !self.is(Trouble::Absent(host.number), at))
                .map(|host| Some(target(host)))
                .collect(),
            ..Fleet::default()
        }
    }
}

/// Returns whether a host is configured by name.
pub fn is_named(host: u32) -> bool {
    !host.is_multiple_of(3)
}

/// Returns where a host is, and where it is while it has moved.
pub fn address(host: u32, moved: bool) -> Ipv4Addr {
    Ipv4Addr::from_bits(0x0a00_0000 + 2 * host + u32::from(moved))
}

/// Returns the host at an address.
pub fn host_at(address: Ipv4Addr) -> u32 {
    (address.to_bits() - 0x0a00_0000) / 2
}

/// Returns the defaults of the configuration, with a service that ends after so many seconds of silence.
pub fn usual_settings(session_timeout: u64) -> Class {
    let policy =
        SessionPolicy { timeout: session_timeout * SECOND, interval: 0, critical_after: 2 };
    let name = "s0".into();
    Class { services: [ExpectedService { name, policy }].into(), ..Class::default() }
}

fn settings(group: u32, draws: &mut Draws) -> Class {
    let interval = draws.pick(&[1, 2, 5, 10, 60]) * SECOND;
    let timeout = draws.pick(&[100, 250, 500, 1_000, 1_000, 4_000]) * MILLISECOND;
    let timeout = timeout.min(interval);
    let critical_after = 2 + draws.below(2) as u8;
    let confirm = draws.pick(&[100, 500, 1_000, 1_500]) * MILLISECOND;
    let confirm = confirm.max(timeout / 32).min(interval);
    let pinged = draws.below(8) != 0;
    let names = draws.pick(&[0, 0, 0, 1, 2]).max(usize::from(!pinged));
    let session = draws.pick(&[1, 3, 15, 60]) * SECOND;
    let service = |number: usize| ExpectedService {
        name: format!("s{number}").into(),
        policy: SessionPolicy { timeout: session, interval: 0, critical_after },
    };
    Class {
        group,
        interval: Duration::from_nanos(interval),
        timeout: Duration::from_nanos(timeout),
        late_after: Duration::from_nanos(timeout / draws.pick(&[2, 4, 10])),
        allows_for_distance: false,
        policy: Policy {
            critical_after,
            dead_after: u32::from(critical_after) + draws.below(4) as u32,
            up_after: 1 + draws.below(3) as u8,
            overload: Overload { cpu: 5_000, memory: u16::MAX },
        },
        pinged,
        services: (0..names).map(service).collect(),
        confirm_interval: (draws.below(2) == 0).then(|| Duration::from_nanos(confirm)),
        witnesses: draws.pick(&[0, 1, 3]),
        retries: false,
        ..Class::default()
    }
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, until] = [self.from, self.until].map(Duration::from_nanos);
        write!(f, "{from:?} to {until:?}: {:?}", self.cause)
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "XDP {:?}, {} reads a turn, until {:?}",
            self.xdp,
            self.reads,
            Duration::from_nanos(self.end)
        )?;
        for host in &self.hosts {
            writeln!(f, "host {} in group {}", host.number, host.group)?;
        }
        for (number, [class, other]) in self.groups.iter().enumerate() {
            writeln!(f, "group {number}: {class:?}")?;
            if self.events.iter().any(|event| event.cause == Trouble::Retuned(number as u8)) {
                writeln!(f, "  retuned: {other:?}")?;
            }
        }
        self.events.iter().try_for_each(|event| writeln!(f, "{event}"))
    }
}
