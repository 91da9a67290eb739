//! Remembers the hosts that have left the fleet, and recognises them under another name. A restart
//! is treated alike: all hosts leave with the last run, and return with the first fleet.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::{Fleet, Target, TargetId};
use probe_common::{index::TargetIndex, siphash::identity};
use serde::{Deserialize, Serialize};

use super::troubles::History;
use crate::{
    IncidentScope,
    tracker::{
        Clock,
        contract::Audience,
        thresholds::{MAX_DEPARTED, MAX_SKEW, MEMORY, RELISTING},
    },
};

/// Hashes of what identifies a target besides its key: its name with its endpoint, and its endpoint.
pub(super) fn aliases(target: &Target) -> [u64; 2] {
    let has_endpoint = target.address.is_some() || target.host_name().is_some();
    let name = identity(&target.label().to_string());
    // The endpoint of a target without a name is its label.
    let endpoint =
        (has_endpoint && target.name.text().is_some()).then(|| identity(&target.endpoint()));
    let endpoint = endpoint.unwrap_or(name);
    [name.rotate_left(1) ^ endpoint, endpoint]
}

/// A host that was removed while it was unannounced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RemovedHost {
    pub id: TargetId,
    /// With `group`.
    pub labels: BTreeMap<String, String>,
    pub domains: Vec<IncidentScope>,
    pub audience: Audience,
    /// When it failed, ms since the Unix epoch.
    pub since: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Departure {
    pub aliases: [u64; 2],
    /// `None`: the last run listed it until its end, and its list may be unread now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left: Option<Clock>,
    pub history: History,
    pub is_announced: bool,
    /// Present while it counts for rule 3, or for the page that it caused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed: Option<Box<RemovedHost>>,
}

impl Departure {
    /// Returns whether the host continues as it was if it is listed at `clock`. Otherwise it may
    /// have been stopped on purpose, and gets time to boot.
    pub fn continues(&self, target: &Target, clock: Clock) -> bool {
        let had_trouble = self.history != History::default() || self.removed.is_some();
        self.left.is_none_or(|left| {
            let is_glitch = clock <= left + MAX_SKEW && self.aliases[1] == aliases(target)[1];
            is_glitch || self.is_announced || had_trouble && clock < left + MEMORY
        })
    }
}

/// By the keys of the hosts.
#[derive(Debug, Default)]
pub(super) struct Departed(pub BTreeMap<u64, Departure>);

impl Departed {
    /// Takes out the hosts that a fleet has again: under their key, or as one of `candidates`.
    pub fn recognise(
        &mut self,
        fleet: &Fleet,
        candidates: &[TargetIndex],
        clock: Clock,
    ) -> Vec<(u64, TargetIndex, Departure)> {
        let mut found = Vec::new();
        self.take(&mut found, |key, _| fleet.find_key(key));
        for alias in 0..2 {
            if self.0.is_empty() {
                break;
            }
            let taken: HashSet<_> = found.iter().map(|&(_, host, _)| host).collect();
            let mut hosts: HashMap<_, Vec<_>> = HashMap::default();
            for &host in candidates.iter().filter(|host| !taken.contains(host)) {
                if let Some(target) = fleet.target(host) {
                    hosts.entry(aliases(target)[alias]).or_default().push(host);
                }
            }
            self.take(&mut found, |_, own| {
                // After a while, another name at a known address is another host.
                let is_recent = own.left.is_none_or(|left| clock <= left + MAX_SKEW);
                let hosts = hosts.get_mut(&own.aliases[alias]);
                hosts.filter(|_| alias == 0 || is_recent)?.pop()
            });
        }
        found
    }

    fn take(
        &mut self,
        found: &mut Vec<(u64, TargetIndex, Departure)>,
        mut find: impl FnMut(u64, &Departure) -> Option<TargetIndex>,
    ) {
        self.0.retain(|&key, own| {
            let host = find(key, own);
            found.extend(host.map(|host| (key, host, std::mem::take(own))));
            host.is_none()
        });
    }

    /// Returns the removed hosts that count for rule 3.
    pub fn unannounced(&self) -> impl Iterator<Item = (u64, &RemovedHost)> {
        let left = self.0.iter();
        let left = left.filter(|(_, own)| own.left.is_some() && !own.is_announced);
        left.filter_map(|(&key, own)| Some((key, own.removed.as_deref()?)))
    }

    /// Lets new hosts take the place of removed ones, the oldest first. `new` counts them by group.
    pub fn replace(&mut self, mut new: HashMap<&str, usize>) {
        let removed = self.0.values_mut().filter(|own| own.removed.is_some());
        let mut removed: Vec<_> = removed.collect();
        removed.sort_by_key(|own| own.left);
        for own in removed {
            own.removed.take_if(|host| {
                let count = new.get_mut(&*host.id.group).filter(|count| **count > 0);
                count.map(|count| *count -= 1).is_some()
            });
        }
    }

    /// Forgets what is too old or too much, and returns when the next removed host expires.
    pub fn expire(&mut self, clock: Clock) -> Option<Clock> {
        let mut excess = self.0.len().saturating_sub(MAX_DEPARTED);
        self.0.retain(|_, own| {
            let age = clock.saturating_sub(own.left.unwrap_or(clock));
            own.removed.take_if(|_| age >= MEMORY);
            let is_excess = excess > 0 && own.history.downtime.since().is_none();
            excess -= usize::from(is_excess);
            age < RELISTING && !is_excess
        });
        let removed = self.0.values().filter(|own| own.removed.is_some());
        removed.filter_map(|own| Some(own.left? + MEMORY)).min()
    }
}
