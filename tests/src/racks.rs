//! A fleet with sites and racks, as an inventory lists it. One reflector answers for all hosts.

use std::{fmt::Write as _, fs, path::Path};

use serde_json::json;

use crate::{daemon::reflect, net::Net, process::Process};

const SITES: [&str; 3] = ["fra", "ams", "lon"];
const ROLES: [&str; 4] = ["web", "db", "cache", "batch"];

/// Racks that are dealt to the sites in turn. Each has a switch, and each site a router.
#[derive(Debug)]
pub struct Racks<'net> {
    net: &'net Net,
    count: u32,
    hosts_per_rack: u32,
    _reflector: Process,
}

/// Returns the third byte of a rack's addresses. Each site has a /20.
const fn subnet(rack: u32) -> u32 {
    (rack + 1) % 3 * 16 + rack / 3
}

/// Returns the prefix of a rack.
pub fn rack(number: u32) -> String {
    format!("198.19.{}.0/24", subnet(number))
}

/// Returns the address of a host, which is also its name. The first one is 1.
pub fn host(rack: u32, number: u32) -> String {
    format!("198.19.{}.{number}", subnet(rack))
}

/// The prefix of the site fra, which has the racks 2, 5, 8 and so on.
pub const FRA: &str = "198.19.0.0/20";

impl<'net> Racks<'net> {
    /// Starts up to 45 racks of up to 200 hosts.
    pub fn start(net: &'net Net, racks: u32, hosts_per_rack: u32) -> Self {
        Self { net, count: racks, hosts_per_rack, _reflector: reflect(&net.fleet) }
    }

    /// Writes a list for each role into `folder`, and returns the part of the configuration that probes the fleet.
    pub fn configure(&self, folder: &Path) -> String {
        let labels = |rack: u32| json!({"site": SITES[subnet(rack) as usize / 16], "rack": format!("r{rack:02}")});
        let switches = (0..self.count).map(|rack| json!({"name": format!("tor-r{rack:02}"), "address": host(rack, 250), "labels": labels(rack)}));
        let routers = (0..).zip(SITES).map(|(number, site)| json!({"name": site, "address": format!("198.19.{}.1", number * 16 + 15), "labels": {"site": site}}));
        let mut config = format!(
            "topology: [site, rack]\ngroups:\n\
             - {{name: router, targets: {}}}\n\
             - {{name: switch, parents: ['router/{{{{ labels.site }}}}'], targets: {}}}\n",
            json!(routers.collect::<Vec<_>>()),
            json!(switches.collect::<Vec<_>>()),
        );
        for (first, role) in (1..).zip(ROLES) {
            let list = (0..self.count).map(|rack| {
                let hosts = (first..=self.hosts_per_rack)
                    .step_by(ROLES.len())
                    .map(|number| host(rack, number));
                json!({"targets": hosts.collect::<Vec<_>>(), "labels": labels(rack)})
            });
            fs::write(
                folder.join(format!("{role}.json")),
                json!(list.collect::<Vec<_>>()).to_string(),
            )
            .expect("the folder is ours");
            let _ = writeln!(
                config,
                "- {{name: {role}, parents: ['tor-{{{{ labels.rack }}}}'], file_sd_configs: [{{files: [{role}.json]}}]}}"
            );
        }
        config
    }

    /// Returns the number of targets.
    pub const fn targets(&self) -> u32 {
        self.count * (self.hosts_per_rack + 1) + SITES.len() as u32
    }

    /// Silences an address or a prefix.
    pub fn kill(&self, hosts: &str) {
        self.net.fleet.ip(&format!("route add blackhole {hosts} table local"));
    }

    /// Drops at random so many percent of the packets from the monitor that match, such as `ip daddr 198.19.0.0/24`. Needs `nft`.
    pub fn lose(&self, matching: &str, percent: u8) {
        let rules = format!(
            "add table inet loss; add chain inet loss in {{ type filter hook input priority 0; }}; \
             add rule inet loss in {matching} numgen random mod 100 <= {} drop",
            percent - 1
        );
        self.net.fleet.run("nft", &[&rules]);
    }

    /// Undoes every [`Racks::lose`].
    pub fn stop_losing(&self) {
        self.net.fleet.run("nft", &["delete table inet loss"]);
    }

    /// Undoes [`Racks::kill`].
    pub fn revive(&self, hosts: &str) {
        self.net.fleet.ip(&format!("route del blackhole {hosts} table local"));
    }
}
