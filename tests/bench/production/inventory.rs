//! The hosts of the fleet by site and rack, as lists for `file_sd_configs`.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr},
    path::Path,
};

use heartprobe_fleet::mix;
use serde_json::{Value, json};

use crate::{Plan, fleet::MOST};

/// Each site has a /15. The addresses beyond its hosts are for replacements.
pub const SITE_ADDRESSES: u32 = 1 << 17;
pub const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 0);

/// This host has a group of its own, so that the backoff of the others does not delay its page.
pub const SINGLE_HOST: &str = "198.19.0.1";

/// A rack has four roles with ten hosts each.
const RACK: u32 = 40;
const ROLE: u32 = 10;

/// Each change replaces one host of so many.
const REPLACED: u32 = 1_000;

/// The site in which single hosts are replaced. It outlives the first one.
const LIVE_SITE: u32 = 1;

/// The size and the labels of the fleet.
#[derive(Clone, Copy)]
pub struct Inventory {
    pub hosts: u32,
    pub has_unique_label: bool,
    /// Whether each host has the service `agent`.
    pub has_services: bool,
}

impl Inventory {
    /// Returns the largest fleet of a plan, with at least two sites.
    pub fn of(plan: &Plan) -> Self {
        Self {
            hosts: plan.largest(MOST).max(2 * RACK),
            has_unique_label: false,
            has_services: false,
        }
    }

    /// Returns the number of hosts in a site: a tenth of the fleet in whole racks, and at most 100,000.
    pub fn site_size(self) -> u32 {
        self.hosts.div_ceil(10).next_multiple_of(RACK).min(100_000)
    }

    pub fn sites(self) -> u32 {
        self.hosts.div_ceil(self.site_size())
    }

    /// Writes a list for each site, as it is after so many changes.
    pub fn write(self, folder: &Path, changes: u32) {
        for site in 0..self.sites() {
            write_list(folder, site, &self.list(site, changes).to_string());
        }
    }

    /// Returns unused addresses for [`Self::replace_host`].
    pub fn spares() -> impl Iterator<Item = Ipv4Addr> {
        (2..REPLACED).map(|from_end| address(LIVE_SITE, SITE_ADDRESSES - from_end))
    }

    /// Replaces one host, another in each turn, and rewrites only the list of its site.
    pub fn replace_host(folder: &Path, turn: u32, new: Ipv4Addr) {
        let list = fs::read_to_string(folder.join(format!("s{LIVE_SITE}.json")));
        let [old, new] = [address(LIVE_SITE, ROLE + turn), new].map(|ip| format!("\"{ip}\""));
        write_list(folder, LIVE_SITE, &list.expect("it was written").replacen(&old, &new, 1));
    }

    /// Returns the listed hosts before any change, site by site.
    pub fn addresses(self) -> impl Iterator<Item = IpAddr> {
        (0..self.sites()).flat_map(move |site| {
            (0..self.size_of(site)).map(move |host| address(site, host).into())
        })
    }

    fn size_of(self, site: u32) -> u32 {
        // The single host counts, because the fleet may be at the limit of targets.
        self.site_size().min(self.hosts - 1 - site * self.site_size())
    }

    fn list(self, site: u32, changes: u32) -> Value {
        let size = self.size_of(site);
        let target = |host: u32| {
            let turn = host % REPLACED;
            let place = host / REPLACED;
            let replacement = size + turn * size.div_ceil(REPLACED) + place;
            let host = if turn < changes { replacement } else { host };
            address(site, host).to_string()
        };
        let per_item = if self.has_unique_label { 1 } else { ROLE };
        let items = (0..size).step_by(per_item as usize).map(|first| {
            let rack = first / RACK;
            let mut labels = json!({
                "site": format!("s{site}"), "row": format!("s{site}w{}", rack / 25), "rack": format!("s{site}r{rack}"),
                "role": format!("role{}", first % RACK / ROLE), "kernel": format!("6.{}", rack % 3),
            });
            if self.has_unique_label {
                labels["instance_id"] = format!("i-{:017x}", mix(address(site, first).to_bits().into())).into();
            }
            let targets: Vec<_> = (first..size.min(first + per_item)).map(target).collect();
            json!({"targets": targets, "labels": labels})
        });
        items.collect()
    }
}

fn address(site: u32, host: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + site * SITE_ADDRESSES + host)
}

fn write_list(folder: &Path, site: u32, text: &str) {
    let [draft, list] = ["tmp", "json"].map(|end| folder.join(format!("s{site}.{end}")));
    fs::write(&draft, text).expect("the folder is ours");
    fs::rename(draft, list).expect("the folder is ours");
}
