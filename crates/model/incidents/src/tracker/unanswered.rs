//! Applies rule 3 to unwatched hosts that are not known to have answered. A lost disk, or a new
//! name during a restart, erases that knowledge and must not turn a lost site into a ticket.

use std::{collections::HashSet, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_time::Moment;
use heartprobe_verdicts::availability::BOOT_TIME;
use probe_common::index::TargetIndex;

use super::{
    contract::{Census, Standing},
    thresholds::MIN_GROUP_HOSTS,
};

/// A count reads the whole fleet, so it takes along the hosts that become due this soon.
const ALONG: Duration = Duration::from_mins(1);

/// The unwatched hosts that page although they have never answered.
#[derive(Debug, Default)]
pub struct UnansweredEmergencies {
    keys: HashSet<u64>,
    /// The hosts of the last count. Only a further host causes another.
    counted: HashSet<u64>,
}

impl UnansweredEmergencies {
    /// How long such hosts have to boot.
    pub const AFTER: Duration = Duration::from_millis(BOOT_TIME);

    /// Takes the unwatched hosts without an answer, each with the moment since which it is
    /// unwatched. `excused` hosts do not count towards the size of a domain.
    pub fn update(
        &mut self,
        fleet: &Fleet,
        topology: &[String],
        hosts: impl Iterator<Item = (TargetIndex, Moment)>,
        excused: impl FnOnce() -> Vec<TargetIndex>,
        now: Moment,
    ) {
        let mut has_news = false;
        let mut due = Vec::new();
        for (host, since) in hosts.filter(|&(_, since)| now + ALONG >= since + Self::AFTER) {
            if let Some(key) = fleet.target(host).map(|target| fleet.key_of(target)) {
                has_news |= now >= since + Self::AFTER && !self.counted.contains(&key);
                due.push((host, key));
            }
        }
        let keys: HashSet<_> = due.iter().map(|&(_, key)| key).collect();
        self.keys.retain(|key| keys.contains(key));
        self.counted.retain(|key| keys.contains(key));
        if !has_news || due.len() < MIN_GROUP_HOSTS as usize {
            return;
        }
        self.counted = keys;
        let mut census = Census::new(fleet, topology);
        for host in excused() {
            census.set(host, Standing::Pending);
        }
        for &(host, _) in &due {
            census.set(host, Standing::Unannounced);
        }
        for (host, key) in due {
            let mut domains = census.domains_of(host).iter();
            if domains.any(|&domain| census[domain].is_emergency_with(&[])) {
                self.keys.insert(key);
            }
        }
    }

    /// Returns whether a host pages.
    pub fn contains(&self, fleet: &Fleet, host: TargetIndex) -> bool {
        let target = fleet.target(host).filter(|_| !self.keys.is_empty());
        target.is_some_and(|target| self.keys.contains(&fleet.key_of(target)))
    }
}
