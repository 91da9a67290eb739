//! The state of hosts that were failing when they left the fleet, or when the last run ended.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::{AUTO_GROUP, Fleet, Target};
use serde::{Deserialize, Serialize};

use crate::{
    register::{Entry, MAX_UNLISTED, Marks, RETENTION},
    tracker::{
        thresholds::MEMORY,
        values::{Clock, History, Past, RemovedHost, ServiceClocks},
    },
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostRecord {
    /// Its [`Marks`] `exact` and `endpoint`.
    pub aliases: [u64; 2],
    /// Its marks `name` and `address`, unless both equal `endpoint` or an older release saved it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub marks: Option<[u64; 2]>,
    /// The key of its group; zero if an older release saved it.
    pub group: u64,
    #[serde(skip_serializing_if = "ServiceClocks::is_empty")]
    pub services: ServiceClocks,
    /// `None`: the last run listed it until its end, and its list may be unread now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left: Option<Clock>,
    pub history: History,
    pub is_announced: bool,
    /// Whether it was out of service without having announced a restart, even within an allowance.
    /// Not set for announced hosts, whose saved form stays short.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_failed: bool,
    /// Present while it counts for rule 3, or for the page that it caused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed: Option<Box<RemovedHost>>,
}

impl HostRecord {
    /// Returns the empty record of a target in the group with this key.
    pub fn of(target: &Target, group: u64) -> Self {
        let marks = Marks::of(target);
        Self {
            aliases: [marks.exact, marks.endpoint],
            marks: Some([marks.name, marks.address]).filter(|&pair| pair != [marks.endpoint; 2]),
            group,
            ..Self::default()
        }
    }

    pub fn entry(&self, key: u64) -> Entry {
        let [exact, endpoint] = self.aliases;
        let implied = if self.group == 0 { 0 } else { endpoint };
        let [name, address] = self.marks.unwrap_or([implied; 2]);
        Entry {
            key,
            marks: Marks { exact, endpoint, name, address },
            left: self.left.unwrap_or_default().as_secs() as u32,
            is_down: self.history.downtime.since().is_some(),
            has_answered: self.history.past == Past::Answered,
        }
    }

    /// Returns whether it says no more than the register does.
    pub fn is_empty(&self) -> bool {
        self.history == History::default()
            && self.removed.is_none()
            && !self.is_announced
            && self.services.is_empty()
    }
}

/// What removed hosts leave behind. A healthy host leaves only its entry for the register.
#[derive(Default)]
pub struct Departures {
    pub entries: Vec<Entry>,
    pub records: Vec<(u64, HostRecord)>,
}

impl FromIterator<(u64, HostRecord)> for Departures {
    fn from_iter<I: IntoIterator<Item = (u64, HostRecord)>>(hosts: I) -> Self {
        let mut all = Self::default();
        for (key, record) in hosts {
            all.entries.push(record.entry(key));
            all.records.extend((!record.is_empty()).then_some((key, record)));
        }
        all
    }
}

/// By the keys of the hosts.
#[derive(Debug, Default)]
pub struct Records(pub BTreeMap<u64, HostRecord>);

impl Records {
    /// Returns the removed hosts that count for rule 3.
    pub fn unannounced(&self) -> impl Iterator<Item = (u64, &RemovedHost)> {
        let left = self.0.iter();
        let left = left.filter(|(_, record)| record.left.is_some() && !record.is_announced);
        left.filter_map(|(&key, record)| Some((key, record.removed.as_deref()?)))
    }

    /// Returns when each group last lost a failing host, by the key of the group.
    pub fn last_failures(&self, clock: Clock) -> HashMap<u64, Clock> {
        let mut groups: HashMap<_, Clock> = HashMap::default();
        for record in self.0.values() {
            if record.has_failed || record.is_announced || record.removed.is_some() {
                let last = groups.entry(record.group).or_default();
                *last = record.left.unwrap_or(clock).max(*last);
            }
        }
        groups
    }

    /// Lets new hosts take the place of removed ones, the oldest first. `new` counts them by group.
    pub fn replace(&mut self, mut new: HashMap<&str, usize>) {
        let removed = self.0.values_mut().filter(|record| record.removed.is_some());
        let mut removed: Vec<_> = removed.collect();
        removed.sort_by_key(|record| record.left);
        for record in removed {
            record.removed.take_if(|host| {
                let count = new.get_mut(&*host.id.group).filter(|count| **count > 0);
                count.map(|count| *count -= 1).is_some()
            });
        }
    }

    /// Stops counting the removed hosts of groups that have left the configuration. Without its
    /// healthy hosts, such a group would seem to be all down, and no new host can replace them.
    pub fn retain_groups(&mut self, fleet: &Fleet) {
        let groups = fleet.groups.iter().filter(|group| !group.gone);
        // The group of adopted hosts also vanishes when all of them have died.
        let names = groups.map(|group| &*group.name).chain([AUTO_GROUP]);
        let names: HashSet<_> = names.collect();
        for HostRecord { removed, .. } in self.0.values_mut() {
            removed.take_if(|host| !names.contains(&*host.id.group));
        }
    }

    /// Forgets what is too old or too much, and returns when the next removed host expires.
    /// The announced hosts of a group that `is_short` stay, because they keep its page open.
    pub fn expire(&mut self, clock: Clock, is_short: impl Fn(u64) -> bool) -> Option<Clock> {
        let mut excess = self.0.len().saturating_sub(MAX_UNLISTED);
        self.0.retain(|_, record| {
            let age = clock.saturating_sub(record.left.unwrap_or(clock));
            record.removed.take_if(|_| age >= MEMORY);
            let is_excess = excess > 0 && record.history.downtime.since().is_none();
            excess -= usize::from(is_excess);
            !is_excess
                && (age < MEMORY
                    || record.is_announced && (age < RETENTION || is_short(record.group)))
        });
        let removed = self.0.values().filter(|record| record.removed.is_some());
        removed.filter_map(|record| Some(record.left? + MEMORY)).min()
    }
}

#[test]
fn omitted_marks_are_restored_unless_an_older_release_saved_them() {
    use heartprobe_fleet::Name;

    let marks = |json: &str| serde_json::from_str::<HostRecord>(json).unwrap().entry(1).marks;
    for name in [Name::Address, Name::Given("db-1".into())] {
        for address in ["192.0.2.1:4862", "192.0.2.1:80", ""] {
            let target =
                Target { name: name.clone(), address: address.parse().ok(), ..Target::default() };
            let json = serde_json::to_string(&HostRecord::of(&target, 7)).unwrap();
            assert_eq!(marks(&json), Marks::of(&target), "{json}");
        }
    }
    let unnamed = Target { address: "192.0.2.1:4862".parse().ok(), ..Target::default() };
    assert_eq!(HostRecord::of(&unnamed, 7).marks, None);
    let older = marks(r#"{"aliases": [2, 3]}"#);
    assert_eq!((older.endpoint, older.name, older.address), (3, 0, 0));
}
