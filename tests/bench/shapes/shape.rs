//! The dimensions of a fleet, and its configuration.

use std::{fmt, fs, net::Ipv4Addr, ops::Range, path::Path, time::Duration};

use heartprobe_rig::agents::service_name;
use serde_json::{Value, json};

use crate::production::inventory::{FIRST_ADDRESS, SITE_ADDRESSES};

/// The hosts are numbered. Each group, rack and site has consecutive numbers.
#[derive(Clone, Copy, Default)]
pub struct Shape {
    pub hosts: u32,
    /// The size of a site. The first site dies.
    pub dying: u32,
    pub groups: u32,
    /// Whether each group has a list for discovery. Only lists have racks.
    pub is_listed: bool,
    /// Whether it has `mass_failure: hold`.
    pub is_held: bool,
    pub racks: u32,
    /// Whether the first host of each rack is the parent of the others.
    pub has_parents: bool,
    /// On each host.
    pub services: u32,
    /// Each covers one rack.
    pub windows: u32,
    pub actions: u32,
    /// If there are any, each host also has a label with a unique value, as in a cloud.
    pub replacements: u32,
}

impl Shape {
    pub fn plain(hosts: u32) -> Self {
        Self {
            hosts,
            dying: hosts / 4,
            groups: 1,
            is_listed: true,
            racks: hosts.div_ceil(40),
            ..Self::default()
        }
    }

    /// Returns a host's address after a number of replacements, which the surviving hosts take
    /// in turn.
    pub fn address(self, host: u32, replaced: u32) -> Ipv4Addr {
        let survivors = self.hosts - self.dying;
        let offset = host.checked_sub(self.dying).map_or(host, |place| {
            SITE_ADDRESSES + place + replaced.saturating_sub(place).next_multiple_of(survivors)
        });
        Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + offset)
    }

    /// Returns the hosts of one of so many equal parts.
    fn part(self, number: u32, parts: u32) -> Range<u32> {
        let first =
            |number| (u64::from(number) * u64::from(self.hosts)).div_ceil(parts.into()) as u32;
        first(number)..first(number + 1)
    }

    /// Hosts are replaced much faster than in real life, and must be up before they leave.
    pub const fn interval(self) -> Duration {
        Duration::from_millis(if self.replacements > 0 { 500 } else { 5_000 })
    }

    /// Returns how many hosts are in each state when the outage is judged.
    pub fn verdicts(self) -> [(&'static str, u32); 2] {
        let dead = if self.has_parents {
            self.rack(self.dying - 1) + 1
        } else if self.is_held {
            0
        } else {
            self.dying
        };
        // A group that only partly dies is not held.
        let partial = if self.is_held { self.dying % (self.hosts / self.groups) } else { 0 };
        [("dead", dead), ("unknown", self.dying - dead - partial)]
    }

    fn rack(self, host: u32) -> u32 {
        (u64::from(host) * u64::from(self.racks) / u64::from(self.hosts)) as u32
    }

    fn site(self, host: u32) -> String {
        format!("s{}", host / self.dying)
    }

    pub fn config(self, lists: &Path) -> String {
        let windows = (0..self.windows).map(|window| {
            let hosts = format!("rack=r{}", window * self.racks / self.windows);
            json!({"name": format!("w{window}"), "hosts": hosts, "cron": "@hourly", "duration": "2h"})
        });
        let actions = (0..self.actions).map(|action| {
            // Each rule starts once, and then nothing changes for a minute.
            json!({
                "name": format!("a{action}"), "states": ["dead"], "per_minute": 1,
                "command": {"start": ["/bin/true"]},
            })
        });
        let groups = (0..self.groups).map(|group| format!("- {}\n", self.group(group, lists)));
        format!(
            "defaults: {{interval: {:?}, timeout: {:?}}}\ntopology: [site, rack]\n\
             maintenance: {}\nactions: {}\ngroups:\n{}",
            self.interval(),
            (self.interval() * 4 / 5).min(Duration::from_secs(1)),
            windows.collect::<Value>(),
            actions.collect::<Value>(),
            groups.collect::<String>()
        )
    }

    fn group(self, number: u32, lists: &Path) -> Value {
        let services: Vec<_> = (0..self.services).map(service_name).collect();
        let mut group = json!({"name": format!("g{number}"), "services": services});
        if self.is_listed {
            group["file_sd_configs"] = json!([{"files": [lists.join(format!("{number}.json"))]}]);
        } else {
            let hosts = self.part(number, self.groups);
            group["labels"] = json!({"site": self.site(hosts.start)});
            group["targets"] = hosts.map(|host| self.address(host, 0).to_string()).collect();
        }
        if self.is_held {
            group["mass_failure"] = "hold".into();
        }
        if self.has_parents {
            group["parents"] = json!(["{{ labels.switch }}"]);
        }
        group
    }

    /// Writes the lists as they are after a number of replacements.
    pub fn write_lists(self, folder: &Path, replaced: u32) {
        for group in (0..self.groups).filter(|_| self.is_listed) {
            let items = self.part(group, self.groups).map(|host| self.item(host, replaced));
            let [draft, list] = ["tmp", "json"].map(|end| folder.join(format!("{group}.{end}")));
            fs::write(&draft, items.collect::<Value>().to_string()).expect("the folder is ours");
            fs::rename(draft, list).expect("the folder is ours");
        }
    }

    fn item(self, host: u32, replaced: u32) -> Value {
        let rack = self.rack(host);
        let address = self.address(host, replaced);
        let switch = self.part(rack, self.racks).start;
        let mut labels = json!({"site": self.site(host), "rack": format!("r{rack}")});
        if self.has_parents && host != switch {
            labels["switch"] = json!(self.address(switch, replaced));
        }
        if self.replacements > 0 {
            labels["instance_id"] = format!("i-{:017x}", address.to_bits()).into();
        }
        json!({"targets": [address], "labels": labels})
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} hosts, of which {} die", self.hosts, self.dying)
    }
}
