//! How a shop differs from the guide.

use std::time::Duration;

use super::{files::HOSTS, guide};

/// How many requests a host with a limited capacity serves in a second.
const CAPACITY: u32 = 10;

/// The address of the switch in front of the last three hosts.
pub const RACK_SWITCH: &str = "192.0.2.2";

/// The default is the guide's set-up, with 20 requests a second.
#[derive(Clone, Copy, Debug, Default)]
pub struct ShopPlan {
    /// Whether there are only two hosts.
    pub is_pair: bool,
    /// The load as a percentage of the capacity. `None`: the capacity has no limit.
    pub load: Option<u32>,
    /// Whether each host also runs the service `logship`.
    pub ships_logs: bool,
    /// Whether the last three hosts have a parent.
    pub has_rack: bool,
}

impl ShopPlan {
    pub(super) fn hosts(&self) -> &'static [&'static str] {
        &HOSTS[..if self.is_pair { 2 } else { HOSTS.len() }]
    }

    pub(super) fn services(&self) -> usize {
        self.hosts().len() * (2 + usize::from(self.ships_logs))
    }

    pub(super) fn requests_per_second(&self) -> u32 {
        let capacity = CAPACITY * self.hosts().len() as u32;
        self.load.map_or(20, |load| capacity * load / 100)
    }

    /// Returns how long a host works on a request.
    pub(super) fn work(&self) -> Duration {
        Duration::from_secs(self.load.is_some().into()) / CAPACITY
    }

    /// Removes the lines about the guide's other hosts.
    pub(super) fn without_other_hosts(&self, text: &str) -> String {
        let others = &HOSTS[self.hosts().len()..];
        let lines = text.split_inclusive('\n');
        lines.filter(|line| !others.iter().any(|host| line.contains(host))).collect()
    }

    /// Returns the monitor's configuration, which ends with its rules.
    pub(super) fn config(&self) -> String {
        let mut config = self.without_other_hosts(&guide::block("services", "actions:"));
        if self.ships_logs {
            config = config.replace("[agent, app]", "[agent, app, logship]");
        }
        if self.has_rack {
            for host in &HOSTS[3..] {
                config = config.replace(host, &format!("{host}, labels: {{rack: b}}"));
            }
            let parents = "    parents: ['switch-{{ labels.rack }}']\n    targets:";
            let switch = format!("{{name: switch-b, address: {RACK_SWITCH}}}");
            let switches =
                format!("  - {{name: switches, probe: icmp, targets: [{switch}]}}\nactions:");
            config = config.replace("    targets:", parents).replace("actions:", &switches);
        }
        config
    }
}
