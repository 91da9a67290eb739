//! Real agents and a real monitor on a simulated network, in virtual time.

mod agent;
mod faults;
mod incidents;
mod peers;
mod suspects;
mod world;

use std::{net::Ipv4Addr, sync::Arc};

use heartprobe_fleet::{Class, Fleet, Group, LabelSets, Name, Target};
use probe_common::siphash::Key;

const KEYS: [Key; 2] = [Key::from_bytes([7; 16]); 2];

const FIRST_ADDRESS: u32 = 0x0a00_0000;

/// The size of a fleet. Hosts and racks are numbered through all sites.
#[derive(Clone, Copy, Debug)]
struct Shape {
    sites: u32,
    racks_of_site: u32,
    hosts_of_rack: u32,
}

impl Shape {
    const fn new(sites: u32, racks_of_site: u32, hosts_of_rack: u32) -> Self {
        Self { sites, racks_of_site, hosts_of_rack }
    }

    const fn racks(self) -> u32 {
        self.sites * self.racks_of_site
    }

    const fn hosts(self) -> u32 {
        self.racks() * self.hosts_of_rack
    }

    const fn rack(self, host: u32) -> u32 {
        host / self.hosts_of_rack
    }

    const fn site(self, host: u32) -> u32 {
        self.rack(host) / self.racks_of_site
    }

    fn fleet(self) -> Arc<Fleet> {
        fleet((0..self.hosts()).map(|host| [self.site(host), self.rack(host)]))
    }
}

/// Returns hosts `h0`, `h1` and so on in these sites and racks.
fn fleet(places: impl Iterator<Item = [u32; 2]>) -> Arc<Fleet> {
    let mut sets = LabelSets::default();
    let targets = (0..).zip(places).map(|(host, [site, rack])| {
        let labels = [("site", format!("s{site}")), ("rack", format!("r{rack}"))];
        Some(Target {
            name: Name::Given(format!("h{host}").into()),
            address: Some((Ipv4Addr::from_bits(FIRST_ADDRESS + host), 4862).into()),
            labels: sets.number(&labels.map(|(name, value)| (name.into(), value.into())).into()),
            ..Target::default()
        })
    });
    Arc::new(Fleet {
        version: 1,
        groups: vec![Group { name: "all".into(), labels: [].into(), gone: false, min_up: None }],
        classes: vec![Class::default()],
        targets: targets.collect(),
        labels: sets.into_sets(),
        ..Fleet::default()
    })
}
