//! The targets by number, and the configuration that lists them in the same order.

use std::fmt::Write as _;

use crate::{hosts::Hosts, judge::Rules};

/// How many targets a file lists at most.
const FOUND: usize = 200;

/// How many targets are called by a name that DNS resolves.
const NAMES: usize = 10;

/// How many agents there are.
pub const AGENTS: usize = 3;

/// How many hosts and targets there are. First come the hosts that the configuration lists, then those that a file may list, the
/// names, and the agents.
#[derive(Clone, Copy, Debug)]
pub struct Targets {
    listed: usize,
}

/// What changes in the configuration.
#[derive(Clone, Debug)]
pub struct Version {
    /// The files of the keys: the current and the previous one.
    pub keys: [String; 2],
    /// A label of all hosts.
    pub label: u32,
}

impl Targets {
    /// The group whose targets come from a file.
    pub const FOUND: &str = "found";

    /// So many are listed.
    pub const fn new(listed: usize) -> Self {
        Self { listed }
    }

    /// Returns how many the configuration lists as hosts.
    pub const fn listed(self) -> usize {
        self.listed
    }

    /// Returns how many there are.
    pub const fn count(self) -> usize {
        self.agent(AGENTS)
    }

    /// Returns how many hosts live and die by lot: those that are listed, and those in the file.
    pub const fn mortals(self) -> usize {
        self.listed + FOUND
    }

    /// Returns the number of an agent.
    pub const fn agent(self, agent: usize) -> usize {
        self.mortals() + NAMES + agent
    }

    /// Returns how many hosts there are: each name has two.
    pub const fn hosts(self) -> usize {
        self.mortals() + 2 * NAMES
    }

    /// Returns the names, each with its two hosts.
    pub fn names(self) -> impl Iterator<Item = (String, [usize; 2])> {
        (0..NAMES).map(move |name| {
            let first = self.mortals() + 2 * name;
            (format!("host-{name}.example.org"), [first, first + 1])
        })
    }

    /// Returns the hosts that the file may list.
    pub fn findable(self) -> std::ops::Range<usize> {
        self.listed..self.mortals()
    }

    /// Returns the number of the target that the file lists by this name.
    pub fn found(name: &str) -> Option<usize> {
        Hosts::number(name.parse().ok()?)
    }

    /// Returns the number of the first target of a group; `None` for the one with a file.
    pub fn first_of(self, group: &str) -> Option<usize> {
        match group {
            "listed" => Some(0),
            "named" => Some(self.mortals()),
            "agents" => Some(self.agent(0)),
            _ => None,
        }
    }

    /// Returns the number of the target with this name.
    pub fn number(self, group: &str, name: &str) -> Option<usize> {
        match group {
            "named" => self
                .names()
                .position(|(known, _)| known == name)
                .map(|place| self.mortals() + place),
            "agents" => Some(self.agent(name.strip_prefix("agent-")?.parse().ok()?)),
            _ => Self::found(name),
        }
    }

    /// Returns the configuration.
    pub fn configuration(self, rules: Rules, version: &Version) -> String {
        let [interval, timeout, session] =
            [rules.interval, rules.timeout, rules.interval * 3 + rules.timeout]
                .map(|time| time.as_millis());
        let [current, previous] = &version.keys;
        let label = version.label;
        let found = Self::FOUND;
        let names: Vec<_> = self.names().map(|(name, _)| name).collect();
        let agents: Vec<_> = (0..AGENTS).map(|agent| format!("agent-{agent}")).collect();
        let mut config = format!(
            "keys: {{current: {current}, previous: {previous}}}
source_port: 40000
defaults: {{interval: {interval}ms, timeout: {timeout}ms, late_after: {timeout}ms}}
groups:
- {{name: {found}, file_sd_configs: [{{files: [found.json]}}]}}
- {{name: named, targets: [{}]}}
- name: agents
  pings: off
  services: [agent]
  session_timeout: {session}ms
  beat_interval: {interval}ms
  targets: [{}]
- name: listed
  labels: {{version: \"{label}\"}}
  targets:
",
            names.join(", "),
            agents.join(", ")
        );
        for host in 0..self.listed {
            let _ = writeln!(config, "  - {}", Hosts::address(host));
        }
        config
    }
}
