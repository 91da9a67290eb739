//! The hosts of the fleet by site and rack, as lists for `file_sd_configs`.

use std::{fs, net::Ipv4Addr, path::Path};

use serde_json::{Value, json};

/// Each site has a /15. The addresses beyond its hosts are for replacements.
pub const SITE_ADDRESSES: u32 = 1 << 17;
pub const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 0);

/// A rack has four roles with ten hosts each.
const RACK: u32 = 40;
const ROLE: u32 = 10;

/// Each change replaces one host of so many.
const REPLACED: u32 = 1_000;

/// The size of the fleet.
#[derive(Clone, Copy)]
pub struct Inventory {
    pub hosts: u32,
}

impl Inventory {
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
            let [draft, list] = ["tmp", "json"].map(|end| folder.join(format!("s{site}.{end}")));
            fs::write(&draft, self.list(site, changes).to_string()).expect("the folder is ours");
            fs::rename(draft, list).expect("the folder is ours");
        }
    }

    fn list(self, site: u32, changes: u32) -> Value {
        let size = self.site_size().min(self.hosts - site * self.site_size());
        let address = |host: u32| {
            let (turn, place) = (host % REPLACED, host / REPLACED);
            let replacement = size + turn * size.div_ceil(REPLACED) + place;
            let host = if turn < changes { replacement } else { host };
            Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + site * SITE_ADDRESSES + host).to_string()
        };
        let items = (0..size).step_by(ROLE as usize).map(|first| {
            let rack = first / RACK;
            let labels = json!({
                "site": format!("s{site}"), "row": format!("s{site}w{}", rack / 25), "rack": format!("s{site}r{rack}"),
                "role": format!("role{}", first % RACK / ROLE), "kernel": format!("6.{}", rack % 3),
            });
            let targets: Vec<_> = (first..size.min(first + ROLE)).map(address).collect();
            json!({"targets": targets, "labels": labels})
        });
        items.collect()
    }
}
