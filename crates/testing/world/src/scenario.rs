//! A scenario: the settings of the monitors, and the faults that befall the world.

mod dice;
mod fault;
mod generate;
mod service_stories;
mod stories;
mod text;

pub use self::{fault::Fault, text::clock_time};
use crate::fleet::{self, Set};

/// Seconds since the beginning of a scenario, or a duration.
pub type Seconds = u32;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scenario {
    /// Decides the order of threads, the delays of disks and the monitors' random numbers.
    pub seed: u64,
    pub settings: Settings,
    pub events: Vec<Event>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches")]
pub struct Settings {
    pub monitors: usize,
    /// How many monitors probe each host; `None`: all.
    pub observers: Option<usize>,
    pub incident_after: Option<Seconds>,
    pub resolve_after: Seconds,
    /// Whether each team is paged for its own hosts.
    pub owners: bool,
    /// How long a restarted monitor finds no lists, as if another program had to write them first.
    pub lists_late: Seconds,
    pub min_up: Option<MinUp>,
    /// Whether two commands get the pages too: `failover` for the group `db`, and `sms` for all.
    pub commands: bool,
    /// Whether the switches run agents, as hypervisors do.
    pub parent_agents: bool,
    /// Whether each monitor steers a load balancer for the hosts of the team `data`.
    pub balancer: bool,
    /// How the agents report a failed check. `None`: they run no checks, and give no reasons.
    pub report: Option<Report>,
    /// Whether the agents restart a service whose check has failed for a minute.
    pub on_failure: bool,
    /// Whether postgres has the two rules of `docs/guides/services.md`: `drain` and `revive`.
    pub service_rules: bool,
}

/// The agent's key `report`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    AfterTimeout,
    AtOnce,
}

impl Report {
    pub const ALL: [Self; 2] = [Self::AfterTimeout, Self::AtOnce];

    pub const fn name(self) -> &'static str {
        match self {
            Self::AfterTimeout => "after-timeout",
            Self::AtOnce => "at-once",
        }
    }

    /// Returns the `interval` and the `timeout` of checks: the defaults, or those of the guide.
    pub const fn check_times(self) -> (Seconds, Seconds) {
        match self {
            Self::AfterTimeout => (5, 2),
            Self::AtOnce => (1, 1),
        }
    }
}

/// Makes groups elastic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MinUp {
    /// Indexes into [`fleet::GROUPS`].
    pub groups: Set,
    pub hosts: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            monitors: 1,
            observers: None,
            incident_after: None,
            resolve_after: 300,
            owners: false,
            lists_late: 0,
            min_up: None,
            commands: false,
            parent_agents: false,
            balancer: false,
            report: None,
            on_failure: false,
            service_rules: false,
        }
    }
}

impl Settings {
    /// For how long checks fail before `on_failure` restarts their service, and its `wait`.
    pub const RESTART_AFTER: Seconds = 60;

    /// Returns the length of the restart that an agent announces for a failed check, or 0.
    pub const fn announced_time(&self) -> Seconds {
        match self.report {
            Some(report @ Report::AfterTimeout) if self.on_failure => {
                let (interval, timeout) = report.check_times();
                Self::RESTART_AFTER / interval * (interval + timeout) + Self::RESTART_AFTER
            }
            _ => 0,
        }
    }

    pub const fn all_monitors(&self) -> Set {
        (1 << self.monitors) - 1
    }

    /// Returns the hosts that run an agent.
    pub fn agents(&self) -> Set {
        *fleet::DATABASES | if self.parent_agents { *fleet::SWITCHES } else { 0 }
    }

    /// Returns the hosts of the elastic groups.
    pub fn elastic(&self) -> Set {
        let groups = fleet::members(self.min_up.map_or(0, |min| min.groups));
        groups.map(|group| fleet::IN_GROUP[group]).sum()
    }

    pub fn min_up_of(&self, group: usize) -> Option<u32> {
        Some(self.min_up.filter(|min| fleet::has(min.groups, group))?.hosts)
    }

    pub const fn is_majority(&self, monitors: Set) -> bool {
        monitors.count_ones() as usize > self.monitors / 2
    }
}

/// A fault that begins, ends and may repeat. Any subset of a scenario's events is a scenario too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub fault: Fault,
    /// See [`fleet::select`]. Empty for a fault of monitors.
    pub selector: String,
    pub hosts: Set,
    /// The monitors that have the fault, or see it.
    pub monitors: Set,
    pub start: Seconds,
    pub length: Seconds,
    pub times: u32,
    /// The time between the end of one occurrence and the start of the next.
    pub gap: Seconds,
}

impl Event {
    /// The value of `monitors` for all of them, however many there are.
    pub const EVERYWHERE: Set = Set::MAX;

    fn new(fault: Fault, selector: &str, start: Seconds) -> Self {
        let event = Self {
            fault,
            selector: String::new(),
            hosts: 0,
            monitors: Self::EVERYWHERE,
            start,
            length: 0,
            times: 1,
            gap: 0,
        };
        event.on_hosts(selector)
    }

    pub fn on_hosts(&self, selector: &str) -> Self {
        Self {
            selector: selector.to_owned(),
            hosts: self.fault.affected(fleet::select(selector)),
            ..self.clone()
        }
    }

    /// Returns the start of the occurrence that holds at `now`, or ended less than `linger` before.
    pub fn began(&self, now: Seconds, linger: Seconds) -> Option<Seconds> {
        let period = self.length + self.gap;
        let occurrence = (now.checked_sub(self.start)? / period).min(self.times - 1);
        let began = self.start + occurrence * period;
        (now < began + self.length + linger).then_some(began)
    }

    pub fn is_active(&self, now: Seconds) -> bool {
        self.began(now, 0).is_some()
    }

    pub const fn end(&self) -> Seconds {
        self.start + self.times * (self.length + self.gap) - self.gap
    }
}

impl Scenario {
    /// Returns when the last fault ends.
    pub fn healed(&self) -> Seconds {
        self.events.iter().map(Event::end).max().unwrap_or(0) + self.settings.lists_late
    }

    /// Returns the hosts that change their address at any time.
    pub fn readdressed_hosts(&self) -> Set {
        self.hosts_with(Fault::Readdress) | fleet::heirs(self.hosts_with(Fault::ReuseAddress))
    }

    /// Returns the hosts that have a fault at any time.
    pub fn hosts_with(&self, fault: Fault) -> Set {
        let events = self.events.iter().filter(|event| event.fault == fault);
        events.fold(0, |hosts, event| hosts | event.hosts)
    }
}
