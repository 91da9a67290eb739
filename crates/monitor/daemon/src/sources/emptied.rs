//! Notices the lists of a source that have lost all their targets. Pure.

use std::{collections::BTreeMap, time::SystemTime};

use serde::{Deserialize, Serialize};

/// The lists that have ever had targets, each with the time since which it has none. It is saved,
/// because a deployment that empties a list often restarts the monitor too.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmptiedLists(BTreeMap<String, Option<SystemTime>>);

impl EmptiedLists {
    /// Starts with the lists that are known to have had targets.
    pub fn with_targets(lists: impl Iterator<Item = String>) -> Self {
        Self(lists.map(|list| (list, None)).collect())
    }

    /// Takes the number of entries of each list that exists `now`, or `None` if that is unknown.
    /// Returns whether anything has changed.
    pub fn update(&mut self, mut lists: BTreeMap<String, Option<usize>>, now: SystemTime) -> bool {
        // Deleting one of several files is the usual way to retire or move its hosts.
        if lists.is_empty() {
            lists.extend(self.0.keys().map(|list| (list.clone(), Some(0))));
        }
        let next = lists.into_iter().filter_map(|(list, entries)| {
            let since = match entries {
                Some(1..) => None,
                Some(0) => self.0.get(&list)?.or(Some(now)),
                None => *self.0.get(&list)?,
            };
            Some((list, since))
        });
        let next = Self(next.collect());
        std::mem::replace(self, next) != *self
    }

    /// Gives a list another name.
    pub fn rename(&mut self, old: &str, new: String) {
        if let Some(since) = self.0.remove(old) {
            self.0.insert(new, since);
        }
    }

    /// Returns when each list lost its targets.
    pub fn times(&self) -> Vec<(SystemTime, String)> {
        let lists = self.0.iter();
        lists.filter_map(|(list, &since)| Some((since?, list.clone()))).collect()
    }
}

#[test]
fn only_a_list_that_had_targets_is_emptied() {
    let at = |second| SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(second);
    let mut emptied = EmptiedLists::default();
    for (second, lists, expected) in [
        (1, &[("fra", Some(3)), ("lon", Some(0))][..], None),
        (2, &[("fra", None), ("lon", Some(2))], None),
        (3, &[("fra", Some(0)), ("lon", Some(1))], Some(3)),
        (4, &[("fra", Some(0)), ("lon", Some(1))], Some(3)),
        (5, &[("fra", Some(3))], None),
        (6, &[], Some(6)),
        (7, &[("ams", Some(3))], None),
    ] {
        let lists = lists.iter().map(|&(list, count)| (list.to_owned(), count));
        assert_eq!(emptied.update(lists.collect(), at(second)), second != 4);
        let expected = expected.map(|since| (at(since), "fra".to_owned()));
        assert_eq!(emptied.times(), Vec::from_iter(expected), "{second}");
    }
}
