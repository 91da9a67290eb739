use std::{
    collections::{BTreeMap, HashMap, HashSet},
    time::Duration,
};

use heartprobe_verdicts::session::SessionPolicy;
use probe_common::index::{ClassIndex, TargetIndex};

use super::*;
use crate::{Class, ExpectedService, Group, LabelSets, Target};

/// Live targets and groups at the most; there is room for little more.
const TARGETS: u64 = 40;
const GROUPS: u64 = 8;
const CAPACITY: Capacity = Capacity { targets: 50, services: 100 };

/// Numbers that follow each other as if drawn (splitmix64).
struct Draw(u64);

impl Draw {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        crate::mix(self.0) % end
    }
}

/// What is wanted: the interval and the hosts of each group.
type DesiredGroups = BTreeMap<String, (u64, Vec<u8>)>;

/// Some groups stay, some change, some go, and some come that were never there before.
fn next(draw: &mut Draw, old: &DesiredGroups, step: u64) -> DesiredGroups {
    let mut groups = old.clone();
    groups.retain(|_, _| draw.below(4) > 0);
    while groups.is_empty() || (groups.len() as u64) < GROUPS && draw.below(3) > 0 {
        groups.insert(format!("{step}-{}", groups.len()), (1, Vec::new()));
    }
    let mut left = TARGETS;
    for (interval, hosts) in groups.values_mut() {
        *interval = 1 + draw.below(1000);
        let count = draw.below(left.min(20) + 1);
        left -= count;
        let first = draw.below(8) as u8;
        *hosts = (first..first + count as u8).collect();
    }
    groups
}

fn fleet(wanted: &DesiredGroups) -> Fleet {
    let mut fleet = Fleet::default();
    let mut labels = LabelSets::default();
    for (name, (interval, hosts)) in wanted {
        let number = fleet.classes.len() as u16;
        fleet.groups.push(Group::named(name.as_str()));
        let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
        let name = "web".into();
        fleet.classes.push(Class {
            group: number.into(),
            interval: Duration::from_secs(*interval),
            services: [ExpectedService { name, policy }].into(),
            ..Class::default()
        });
        let labels = labels.number(&[("interval".into(), interval.to_string().into())].into());
        fleet.targets.extend(hosts.iter().map(|&host| {
            Some(Target {
                address: Some(([192, 0, 2, host], 4862).into()),
                class: ClassIndex(number),
                labels,
                ..Target::default()
            })
        }));
    }
    fleet.labels = labels.into_sets();
    fleet
}

/// Each target by group and label, with its number, its interval and its own label, which is the same.
fn targets(fleet: &Fleet) -> HashMap<(String, String), u32> {
    let targets = fleet.iter().map(|(TargetIndex(number), target)| {
        let [(_, label)] = fleet.labels_of(target) else {
            panic!("{target:?} has lost its label");
        };
        assert_eq!(**label, fleet.class_of(target).interval.as_secs().to_string());
        let group = fleet.group_of(target);
        assert!(!group.gone);
        ((group.name.to_string(), target.label().to_string()), number)
    });
    targets.collect()
}

/// For months: new groups, settings and targets each time, in a table that is hardly larger than the fleet.
#[test]
fn changing_fleet_does_not_use_up_numbers() {
    let mut draw = Draw(7);
    let mut wanted = DesiredGroups::new();
    let mut current = Fleet::default();
    let mut staged = 0;
    for step in 0..5000 {
        wanted = next(&mut draw, &wanted, step);
        let stages = plan(&current, fleet(&wanted), &[], CAPACITY).unwrap();
        staged += usize::from(stages.len() > 1);
        let before = targets(&current);
        for stage in stages {
            let new = Arc::unwrap_or_clone(stage.fleet);
            assert!(new.version > current.version);
            assert!(
                new.targets.len() <= CAPACITY.targets && new.services.len() <= CAPACITY.services
            );
            assert_eq!(new.services().count(), new.len());
            // A number that was in use is now that of the same target or of nobody.
            let old = targets(&current);
            let numbers: HashSet<u32> = old.values().copied().collect();
            for (who, number) in targets(&new) {
                assert!(!numbers.contains(&number) || old.get(&who) == Some(&number), "{who:?}");
            }
            for (old, new) in current.groups.iter().zip(&new.groups) {
                assert!(old.name == new.name || old.gone, "{} made no room", old.name);
            }
            current = new;
        }
        let after = targets(&current);
        let count: usize = wanted.values().map(|(_, hosts)| hosts.len()).sum();
        assert_eq!(after.len(), count);
        for (name, (interval, hosts)) in &wanted {
            for host in hosts {
                let who = (name.clone(), format!("192.0.2.{host}"));
                let number = after[&who];
                let target = current.targets[number as usize].as_ref().unwrap();
                assert_eq!(current.class_of(target).interval.as_secs(), *interval);
                assert!(before.get(&who).is_none_or(|&known| known == number), "{who:?} moved");
            }
        }
        let groups = current.groups.len();
        let classes = current.classes.len();
        assert!(groups <= 3 * GROUPS as usize, "{groups} groups");
        assert!(classes <= 3 * GROUPS as usize, "{classes} classes");
    }
    assert!(staged > 100, "some had to wait for numbers: {staged}");
}

#[test]
fn fleet_that_does_not_fit_is_refused() {
    let wanted = |hosts| DesiredGroups::from([("a".into(), (1, (0..hosts).collect()))]);
    assert!(plan(&Fleet::default(), fleet(&wanted(50)), &[], CAPACITY).is_ok());
    let refusal = plan(&Fleet::default(), fleet(&wanted(51)), &[], CAPACITY).unwrap_err();
    assert_eq!(
        refusal.to_string().split(':').next().unwrap(),
        "51 targets exceed the limit of 50 that fit into this process's address space"
    );
}
