//! A patched fleet equals a rebuilt one.

use std::{cell::Cell, sync::Arc};

use heartprobe_fleet::{Fleet, NameHolders, Target, difference};
use probe_common::index::TargetIndex;
use proptest::{collection::vec, prelude::*, test_runner::TestRunner};

use super::read;
use crate::{Listing, TargetSource, add_listed, patch_listed};

const CONFIG: &str = "groups:
- name: a
  targets: [10.0.0.4, 10.9.0.0/25]
  file_sd_configs: [{files: ['a*.json']}]
  overrides:
  - {match: {rack: r1}, interval: 7s, services: [{name: web}]}
  - {match: {rack: r2}, parents: [a/10.0.0.8]}
- {name: b, file_sd_configs: [{files: [b.json]}], services: [{name: web}]}";

/// A file, a host, a way to write the host, and a rack.
type Line = (usize, u8, bool, u8);
type Lists = Vec<(Arc<TargetSource>, Arc<Listing>)>;

fn item(&(_, host, is_odd, rack): &Line) -> serde_json::Value {
    let target = match (host % 4, is_odd) {
        (0, true) => format!("10.0.0.{host}/31"),
        (1, false) => format!("h{host}.example"),
        (1, true) => format!("h{host}.example."),
        (2, false) => format!("2001:db8::{host}"),
        (2, true) => format!("2001:db8:0::{host}"),
        _ => format!("10.0.0.{host}"),
    };
    let rack = (rack > 0).then(|| format!("r{rack}"));
    serde_json::json!({"targets": [target], "labels": {"rack": rack}})
}

fn lists(sources: &[Arc<TargetSource>], lines: &[Line]) -> Lists {
    let list = |file: usize| {
        let items: Vec<_> = lines.iter().filter(|line| line.0 == file).map(item).collect();
        let source = &sources[file / 2];
        let name = format!("{file}.json");
        let listing = source.read(name.as_ref(), &Ok(serde_json::to_vec(&items).unwrap().into()));
        (!items.is_empty()).then(|| (source.clone(), Arc::new(listing.unwrap())))
    };
    (0..3).filter_map(list).collect()
}

/// Returns all that a reader can learn about a number.
fn describe(fleet: &Fleet, number: u32) -> Option<impl PartialEq + std::fmt::Debug> {
    let target = fleet.target(TargetIndex(number))?;
    let Target { name, address, origin, class, .. } = target;
    assert_eq!(fleet.find(&fleet.id_of(target)), Some(TargetIndex(number)));
    let settings = (fleet.class_of(target), fleet.parents(*class));
    Some((name, address, origin, settings, fleet.labels_of(target)))
}

#[test]
fn patched_fleet_equals_rebuilt_fleet() {
    let mut config = read(CONFIG).unwrap();
    let configured = config.take_fleet(|_| None);
    let resolve = |name: &str| name.len().is_multiple_of(2).then(|| [192, 0, 2, 1].into());
    let rebuild = |old: &Fleet, lists: &Lists| {
        let mut fleet = configured.clone();
        add_listed(&mut fleet, lists, None, None, NameHolders::default(), resolve).unwrap();
        fleet.succeed(old, &[])
    };
    let line = || (0..3_usize, 1..40_u8, any::<bool>(), 0..4_u8);
    let edit = (0..4_u8, 0..99_usize, 0..99_usize, line());
    let cases = (vec(line(), 1..14), vec(vec(edit, 1..4), 8));
    let patches = Cell::new(0);
    let rebuilds = Cell::new(0);
    let result =
        TestRunner::new(ProptestConfig::with_cases(96)).run(&cases, |(mut lines, steps)| {
            let mut before = lists(&config.sources, &lines);
            let mut old = rebuild(&Fleet::default(), &before);
            for edits in steps {
                for (kind, at, other, line) in edits {
                    let at = at % lines.len();
                    let other = other % lines.len();
                    match kind {
                        0 if lines.len() > 1 => drop(lines.remove(at)),
                        1 => lines.swap(at, other),
                        2 => lines[at] = (line.0, lines[at].1, line.2, line.3),
                        _ => lines.insert(at, line),
                    }
                }
                let now = lists(&config.sources, &lines);
                let rebuilt = rebuild(&old, &now);
                let patched = patch_listed(&old, [&before, &now], None, None, resolve);
                if patched.is_some() { &patches } else { &rebuilds }.update(|count| count + 1);
                let new = patched.unwrap_or_else(|| rebuilt.clone());
                prop_assert_eq!(&new.services, &rebuilt.services);
                prop_assert_eq!(new.targets.len(), rebuilt.targets.len());
                prop_assert_eq!(difference(&old, &new), difference(&old, &rebuilt));
                let changed: Vec<_> = new.changed_targets(&old).map(|index| index.0).collect();
                for number in 0..new.targets.len() as u32 {
                    let now = describe(&new, number);
                    prop_assert_eq!(&now, &describe(&rebuilt, number));
                    prop_assert!(changed.contains(&number) || now == describe(&old, number));
                }
                old = new;
                before = now;
            }
            Ok(())
        });
    result.unwrap();
    assert!(patches > rebuilds && rebuilds.get() > 0, "{patches:?} {rebuilds:?}");
}

#[test]
fn one_replaced_host_changes_two_numbers() {
    let mut config = read(CONFIG).unwrap();
    let [before, now] = [7, 11].map(|host| {
        lists(&config.sources, &[(0, 3, false, 3), (0, host, false, 3), (0, 15, false, 3)])
    });
    let mut old = config.take_fleet(|_| None);
    add_listed(&mut old, &before, None, None, NameHolders::default(), |_| None).unwrap();
    let old = old.succeed(&Fleet::default(), &[]);
    let new = patch_listed(&old, [&before, &now], None, None, |_| None).unwrap();
    let expected = [old.named("10.0.0.7"), new.named("10.0.0.11")].concat();
    assert_eq!(new.changes_since(&old), Some(expected));
    assert_eq!(new.labels.len(), old.labels.len());
}

#[test]
fn difference_has_only_the_entries_that_moved() {
    let config = read(CONFIG).unwrap();
    let mut lines: Vec<_> = (1..200).map(|host| (0, host, false, 3)).collect();
    let before = lists(&config.sources, &lines).remove(0).1;
    lines.rotate_right(10);
    let now = lists(&config.sources, &lines).remove(0).1;
    for difference in [now.difference(&before), before.difference(&now)] {
        assert_eq!(difference.map(|entries| entries.len()), [10, 10]);
    }
}
