//! A scenario: the settings of the monitors, and the faults that befall the world.

mod dice;
mod fault;
mod generate;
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
        }
    }
}

impl Settings {
    pub const fn all_monitors(&self) -> Set {
        (1 << self.monitors) - 1
    }

    /// Returns the hosts that run an agent.
    pub fn agents(&self) -> Set {
        *fleet::DATABASES
            | if self.parent_agents {
                *fleet::SWITCHES
            } else {
                0
            }
    }

    /// Returns the hosts of the elastic groups.
    pub fn elastic(&self) -> Set {
        let groups = fleet::members(self.min_up.map_or(0, |min| min.groups));
        groups.map(|group| fleet::IN_GROUP[group]).sum()
    }

    pub fn min_up_of(&self, group: usize) -> Option<u32> {
        Some(
            self.min_up
                .filter(|min| fleet::has(min.groups, group))?
                .hosts,
        )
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
