//! An endless series of fleets, for the indexes that patch themselves.

use std::{iter, sync::Arc};

use heartprobe_fleet::{Class, Fleet, LabelSet, Name, Target, TargetId};
use probe_common::index::ClassIndex;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

/// Each fleet adds, removes or changes two hosts, which may be parents or the last of their rack.
pub fn fleets() -> impl Iterator<Item = Arc<Fleet>> {
    let mut random = SmallRng::seed_from_u64(1);
    let mut fleet = Fleet::of_group("web", vec![None; 100]);
    iter::repeat_with(move || {
        if random.random_bool(0.02) {
            let group = "web".into();
            let target = fleet.classes.len().to_string().into();
            let parents = [TargetId { group, target }].into();
            fleet.classes.push(Class { parents, ..Class::default() });
        }
        for _ in 0..2 {
            let host = random.random_range(0..100_u8);
            let rack = random.random_range(0..16_u8);
            let labels = [("site", rack / 4), ("rack", rack), ("id", host)];
            let labels = labels.map(|(name, value)| (name.into(), value.to_string().into()));
            fleet.labels.push(LabelSet::from(labels));
            let target = Target {
                name: Name::Given(host.to_string().into()),
                address: Some(([10, rack, host / 30, host], 1).into()),
                labels: fleet.labels.len() as u32,
                class: ClassIndex(random.random_range(0..fleet.classes.len() as u16)),
                ..Target::default()
            };
            fleet.targets[host.into()] = random.random_bool(0.8).then_some(target);
        }
        Arc::new(fleet.clone())
    })
}
