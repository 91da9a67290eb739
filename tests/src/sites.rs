//! Real agents in racks behind routers: a namespace for each rack, a router for each site, and the fleet's side as the backbone.
//!
//! Host H of rack R in site S has the address 10.S.R.H, and the name `hR-H`. Racks are numbered through all sites, from 1.

use std::{fmt::Write as _, fs, path::Path};

use tempfile::TempDir;

use crate::{
    daemon::{folder, heartprobe},
    net::{Namespace, Net, WIRE},
    process::Process,
};

const SITES: [&str; 3] = ["ams", "fra", "lon"];
const RACKS_OF_SITE: usize = 3;
const HOSTS_OF_RACK: usize = 4;

/// The number of agents.
pub const HOSTS: usize = SITES.len() * RACKS_OF_SITE * HOSTS_OF_RACK;

/// Three sites with three racks of four hosts.
#[derive(Debug)]
pub struct Sites<'net> {
    /// The agents, rack by rack.
    pub agents: Vec<Process>,
    racks: Vec<Namespace>,
    routers: Vec<Namespace>,
    net: &'net Net,
    folder: TempDir,
}

const fn site_of(rack: usize) -> usize {
    (rack - 1) / RACKS_OF_SITE
}

/// Returns the prefix of a site.
pub fn site(name: &str) -> String {
    format!("10.{}.0.0/16", SITES.iter().position(|site| *site == name).expect("a site"))
}

/// Returns the prefix of a rack.
pub fn rack(rack: usize) -> String {
    format!("10.{}.{rack}.0/24", site_of(rack))
}

/// Returns the address of a host. The first one is 1.
pub fn host(rack: usize, number: usize) -> String {
    format!("10.{}.{rack}.{number}", site_of(rack))
}

/// Writes the fleet's key into a folder, as `key`.
pub fn write_key(folder: &Path) {
    fs::write(folder.join("key"), "5".repeat(32)).expect("the folder is ours");
}

/// Connects a new namespace to `above` by the network `link`.0/24, and routes `prefix` to it.
fn hang(above: &Namespace, interface: &str, link: &str, prefix: &str) -> Namespace {
    let below = above.attach(interface);
    above.sysctl("net/ipv4/ip_forward", "1");
    above.ip(&format!("addr add {link}.1/24 dev {interface}"));
    below.ip(&format!("addr add {link}.2/24 dev {WIRE}"));
    above.ip(&format!("route add {prefix} via {link}.2"));
    for routed in ["10.0.0.0/8", "198.18.0.0/16"] {
        below.ip(&format!("route add {routed} via {link}.1"));
    }
    below
}

impl<'net> Sites<'net> {
    /// Starts all agents. `reflect` returns further keys of `reflect` for the address of a host.
    pub fn start(net: &'net Net, reflect: impl Fn(&str) -> &'static str) -> Self {
        net.monitor.ip("route add 10.0.0.0/8 via 198.18.0.2");
        let routers = SITES.iter().enumerate();
        let routers: Vec<_> = routers
            .map(|(number, name)| hang(&net.fleet, name, &format!("172.16.{number}"), &site(name)))
            .collect();
        let mut sites =
            Self { agents: Vec::new(), racks: Vec::new(), routers, net, folder: folder() };
        write_key(sites.folder.path());
        for number in 1..=SITES.len() * RACKS_OF_SITE {
            let namespace = hang(
                &sites.routers[site_of(number)],
                &format!("r{number}"),
                &format!("172.17.{number}"),
                &rack(number),
            );
            namespace.ip(&format!("route add local {} dev lo", rack(number)));
            for address in (1..=HOSTS_OF_RACK).map(|nth| host(number, nth)) {
                let file = sites.folder.path().join(format!("{address}.yml"));
                let config = format!(
                    "keys: {{current: key}}\nmonitors: [198.18.0.1]\nsocket: {address}.sock\nreflect: {{listen: ['{address}:4862'], {}}}\n",
                    reflect(&address)
                );
                fs::write(&file, config).expect("the folder is ours");
                sites.agents.push(Process::start(
                    &namespace,
                    heartprobe().arg("agent").arg("--config.file").arg(&file),
                ));
            }
            sites.racks.push(namespace);
        }
        sites
    }

    /// Returns the part of a monitor's configuration that names the hosts and their key.
    pub fn config() -> String {
        let mut config =
            "keys: {current: key}\ntopology: [site, rack]\ngroups:\n- name: web\n  targets:\n"
                .to_owned();
        for rack in 1..=SITES.len() * RACKS_OF_SITE {
            for nth in 1..=HOSTS_OF_RACK {
                let address = host(rack, nth);
                let site = SITES[site_of(rack)];
                let _ = writeln!(
                    config,
                    "  - {{name: h{rack}-{nth}, address: {address}, labels: {{site: {site}, rack: r{rack}}}}}"
                );
            }
        }
        config
    }

    /// Has every router drop the packets that match any of these rules of nftables, and no others.
    pub fn drop_packets(&self, rules: &[String]) {
        let mut script = "add table inet fault; flush table inet fault; add chain inet fault through { type filter hook forward priority 0; }".to_owned();
        for rule in rules {
            let _ = write!(script, "; add rule inet fault through {rule} drop");
        }
        for router in self.routers.iter().chain([&self.net.fleet]) {
            router.run("nft", &[&script]);
        }
    }
}
