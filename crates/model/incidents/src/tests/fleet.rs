//! A fleet with sites, rows, racks, kernels and roles.

use std::{net::Ipv4Addr, ops::Range, sync::Arc};

use heartprobe_fleet::{Class, Fleet, Group, LabelSets, Name, Target, TargetId};
use probe_common::index::{ClassIndex, TargetIndex};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

/// Hosts of a rack, racks of a row, and rows of a site.
pub const RACK: u32 = 20;
pub const ROW: u32 = 5;
const SITE: u32 = 10;

pub fn rack(number: u32) -> Range<u32> {
    number * RACK..(number + 1) * RACK
}

pub fn site(number: u32) -> Range<u32> {
    number * SITE * ROW * RACK..(number + 1) * SITE * ROW * RACK
}

/// Returns hosts named by their numbers. With `has_switches`, the first host of each rack is the parent of the others.
pub fn fleet(hosts: u32, has_switches: bool) -> Arc<Fleet> {
    let mut random = SmallRng::seed_from_u64(1);
    let mut fleet = Fleet {
        version: 1,
        groups: vec![Group::named("all")],
        classes: vec![Class::default()],
        ..Fleet::default()
    };
    let mut sets = LabelSets::default();
    for host in 0..hosts {
        let rack = host / RACK;
        let labels = [
            ("site", rack / ROW / SITE),
            ("row", rack / ROW),
            ("rack", rack),
            ("kernel", random.random_range(0..4)),
            ("role", random.random_range(0..8)),
        ];
        let labels = labels.map(|(name, value)| (name.into(), value.to_string().into()));
        if has_switches && host % RACK == 1 {
            let switch = TargetId { group: "all".into(), target: (host - 1).to_string().into() };
            fleet.classes.push(Class { parents: [switch].into(), ..Class::default() });
        }
        fleet.targets.push(Some(Target {
            name: Name::Given(host.to_string().into()),
            address: Some((Ipv4Addr::from_bits(0x0a00_0000 + host), 4862).into()),
            labels: sets.number(&labels.into()),
            class: ClassIndex(if host % RACK == 0 { 0 } else { fleet.classes.len() as u16 - 1 }),
            ..Target::default()
        }));
    }
    fleet.labels = sets.into_sets();
    Arc::new(fleet)
}

pub fn has_label(fleet: &Fleet, host: u32, name: &str, value: u32) -> bool {
    let mut labels = fleet.labels_of(fleet.target(TargetIndex(host)).unwrap()).iter();
    labels.any(|label| *label.0 == *name && *label.1 == value.to_string())
}
