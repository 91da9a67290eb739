//! A fleet with sites, racks, roles and kernels. The labels of a host follow from its number, which is also its name.

use std::{net::Ipv4Addr, ops::Range, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, Group, LabelSets, Name, Origin, Target, TargetId};
use probe_common::index::ClassIndex;

/// The targets of a rack. The first is its switch.
pub const RACK: u32 = 40;

pub const ROLES: [&str; 4] = ["web", "db", "cache", "batch"];

/// How many hosts an autoscaler can add.
const SCALED: u32 = 20;

/// The racks come first, then the routers of the sites, and then the autoscaler's hosts.
#[derive(Debug)]
pub struct Layout {
    pub racks: u32,
    pub sites: u32,
    whole: Fleet,
}

impl Layout {
    pub fn new(hosts: u32) -> Self {
        let mut layout =
            Self { racks: hosts / RACK, sites: (hosts / 10_000).max(3), whole: Fleet::default() };
        layout.whole = layout.build();
        layout
    }

    pub const fn router(&self, site: u32) -> u32 {
        self.racks * RACK + site
    }

    pub const fn scaled(&self) -> Range<u32> {
        self.router(self.sites)..self.router(self.sites) + SCALED
    }

    pub fn site_of(&self, host: u32) -> u32 {
        match host.checked_sub(self.router(0)) {
            None => host / RACK % self.sites,
            Some(rest) => rest % self.sites,
        }
    }

    pub fn group_of(&self, host: u32) -> &'static str {
        match host {
            _ if self.scaled().contains(&host) => "scaled",
            _ if host >= self.router(0) => "router",
            _ if host.is_multiple_of(RACK) => "switch",
            _ => ROLES[host as usize % ROLES.len()],
        }
    }

    /// Returns the labels of a host, without its group.
    pub fn labels_of(&self, host: u32) -> Vec<(&'static str, u32)> {
        let mut labels = vec![("site", self.site_of(host))];
        if host < self.router(0) {
            labels.push(("rack", host / RACK));
            labels.extend(
                (!host.is_multiple_of(RACK))
                    .then_some(("kernel", host.wrapping_mul(0x9e37_79b9) >> 30)),
            );
        }
        labels
    }

    /// Each rack has a /24, and each site a /16.
    pub fn address_of(&self, host: u32) -> Ipv4Addr {
        let (subnet, last) = match host.checked_sub(self.router(0)) {
            None => (host / RACK / self.sites, host % RACK),
            Some(rest) => (255, rest),
        };
        Ipv4Addr::new(10, self.site_of(host) as u8, subnet as u8, last as u8)
    }

    pub fn parent_of(&self, host: u32) -> Option<u32> {
        match self.group_of(host) {
            "scaled" | "router" => None,
            "switch" => Some(self.router(self.site_of(host))),
            _ => Some(host - host % RACK),
        }
    }

    fn build(&self) -> Fleet {
        let names = || ROLES.into_iter().chain(["switch", "router", "scaled"]);
        let group =
            |name: &str| Group { name: name.into(), labels: [].into(), gone: false, min_up: None };
        let mut fleet = Fleet { groups: names().map(group).collect(), ..Fleet::default() };
        let mut sets = LabelSets::default();
        let mut classes = std::collections::HashMap::new();
        for host in 0..self.scaled().end {
            let group = self.group_of(host);
            let parent = self.parent_of(host);
            let class = *classes.entry((group, parent)).or_insert_with(|| {
                let id = |parent: u32| TargetId {
                    group: self.group_of(parent).into(),
                    target: parent.to_string().into(),
                };
                fleet.classes.push(Class {
                    group: names().position(|name| name == group).unwrap() as u32,
                    parents: parent.map(id).into_iter().collect(),
                    incident_after: Duration::from_mins((group == "scaled").into()),
                    ..Class::default()
                });
                ClassIndex(fleet.classes.len() as u16 - 1)
            });
            let labels = self.labels_of(host).into_iter();
            fleet.targets.push(Some(Target {
                name: Name::Given(host.to_string().into()),
                address: Some((self.address_of(host), 4862).into()),
                labels: sets.number(
                    &labels.map(|(name, value)| (name.into(), value.to_string().into())).collect(),
                ),
                class,
                origin: Origin::Listed,
            }));
        }
        fleet.labels = sets.into_sets();
        fleet
    }

    /// Returns the fleet with these hosts of the autoscaler, whose last eight are always listed.
    pub fn fleet(&self, extra: &[u32]) -> Arc<Fleet> {
        let mut fleet = self.whole.clone();
        for host in self.scaled().take(12).filter(|host| !extra.contains(host)) {
            fleet.targets[host as usize] = None;
        }
        fleet.into()
    }
}
