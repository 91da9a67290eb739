//! Which certificate each target has, from what all monitors see. No I/O and no clock.
//!
//! Silence changes nothing here: a certificate stays with its target until another one has been seen in its place for a while.
//!
//! A certificate's incidents end when no target has the certificate any more. A certificate counts
//! as replaced when, for 12 intervals (one minute by default), the target has shown only
//! certificates that expire later. If the old certificate comes back meanwhile, as from one of
//! several servers behind a load balancer, it must stay away for 240 intervals. Both times are at
//! least 12 s and at most an hour.

use std::{cmp::Ordering, collections::HashMap, sync::Arc, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_time::Moment;
use heartprobe_verdicts::connection::{Certificate, ChainOwner};
use probe_common::index::TargetIndex;

use crate::compat::lacks_lifetime;

/// For how many intervals a target must show a later certificate before the earlier one counts as replaced.
const RENEWAL_INTERVALS: u32 = 12;

/// The same once the earlier one has come back, as it does if only some servers behind a load balancer were renewed.
const MIXED_INTERVALS: u32 = 240;

/// The limits of an interval in these times, and of the whole time. Certificates are collected once a second.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_RENEWAL: Duration = Duration::from_hours(1);

/// A new certificate waits one interval for its other targets, because the labels of an incident are fixed when it opens. It waits
/// at most the first of these times, and then the second one for the other monitors.
const MAX_WAIT: Duration = Duration::from_secs(30);
const CLUSTER_WAIT: Duration = Duration::from_secs(3);

/// Returns the key under which one chain of a target is watched, like a target of its own.
pub const fn chain_key(target: u64, owner: ChainOwner) -> u64 {
    match owner {
        ChainOwner::Site => target,
        ChainOwner::Redirects => !target,
    }
}

/// What one monitor sees, by the keys of the targets; `None`: the target answers without TLS.
pub type Sightings = HashMap<u64, Option<Arc<Certificate>>>;

/// The interval of each target that may use TLS, by its key.
pub type Intervals = HashMap<u64, Duration>;

/// A certificate with its targets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServedCertificate {
    pub certificate: Arc<Certificate>,
    /// The [keys](chain_key) of the chains that have it, sorted.
    pub targets: Vec<u64>,
    /// Whether some monitor still sees it, and its other targets have had time to show it. Only then may an incident open.
    pub is_confirmed: bool,
}

impl ServedCertificate {
    /// Returns one key for each target, even if both of its chains have the certificate.
    fn distinct_keys(&self) -> impl Iterator<Item = u64> {
        let keys = self.targets.iter().copied();
        keys.filter(|&key| key < !key || self.targets.binary_search(&!key).is_err())
    }

    pub fn target_count(&self) -> usize {
        self.distinct_keys().count()
    }

    pub fn targets_in(&self, fleet: &Fleet) -> impl Iterator<Item = TargetIndex> {
        self.distinct_keys().filter_map(|key| fleet.find_key(key).or_else(|| fleet.find_key(!key)))
    }
}

#[derive(Debug, Default)]
pub struct Inventory {
    targets: HashMap<u64, Entry>,
}

#[derive(Debug)]
struct Entry {
    certificate: Arc<Certificate>,
    /// From when on it can confirm its certificate.
    settled: Moment,
    is_seen: bool,
    /// Since when only later certificates have been seen.
    replaced: Option<Moment>,
    has_come_back: bool,
}

impl Entry {
    const fn new(certificate: Arc<Certificate>, settled: Moment, is_seen: bool) -> Self {
        Self { certificate, settled, is_seen, replaced: None, has_come_back: false }
    }

    /// Notes what its target shows, and returns whether it keeps its certificate.
    fn keeps(&mut self, shown: Option<&Certificate>, interval: Duration, now: Moment) -> bool {
        let order = rank(shown).cmp(&rank(Some(&self.certificate)));
        self.is_seen = order.is_eq();
        match order {
            Ordering::Less => false,
            Ordering::Equal => {
                self.has_come_back |= self.replaced.take().is_some();
                if let Some(shown) = shown
                    && lacks_lifetime(&self.certificate)
                    && !lacks_lifetime(shown)
                {
                    self.certificate = shown.clone().into();
                }
                true
            }
            Ordering::Greater => {
                let intervals =
                    if self.has_come_back { MIXED_INTERVALS } else { RENEWAL_INTERVALS };
                let wait = (interval.max(MIN_INTERVAL) * intervals).min(MAX_RENEWAL);
                now < *self.replaced.get_or_insert(now) + wait
            }
        }
    }
}

/// Orders certificates by their expiry, in the same way on all monitors. The absence of one comes last.
fn rank(certificate: Option<&Certificate>) -> (u64, u64) {
    certificate.map_or((u64::MAX, 0), |one| (one.expiry, one.fingerprint))
}

impl Inventory {
    /// Continues with the list of the last run.
    pub fn restore(list: &[ServedCertificate], now: Moment) -> Self {
        let entries = list.iter().flat_map(|served| {
            let entry =
                |&key| (key, Entry::new(served.certificate.clone(), now + CLUSTER_WAIT, false));
            served.targets.iter().map(entry).collect::<Vec<_>>()
        });
        Self { targets: entries.collect() }
    }

    /// Adds the certificates of the targets that have shown none in this run.
    pub fn add_earlier(&mut self, earlier: Self) {
        for (key, entry) in earlier.targets {
            self.targets.entry(key).or_insert(entry);
        }
    }

    /// Forgets the targets that are not among these.
    pub fn retain(&mut self, targets: &Intervals) {
        self.targets.retain(|key, _| targets.contains_key(key));
    }

    /// Takes in what the monitors see now. If they differ, the certificate that expires first counts.
    pub fn update(&mut self, targets: &Intervals, monitors: &[Arc<Sightings>], now: Moment) {
        for (&key, &interval) in targets {
            let shown = monitors.iter().filter_map(|sightings| sightings.get(&key));
            let entry = self.targets.get_mut(&key);
            let first = shown.min_by_key(|shown| {
                (rank(shown.as_deref()), shown.as_deref().is_some_and(lacks_lifetime))
            });
            let Some(shown) = first else {
                if let Some(entry) = entry {
                    entry.is_seen = false;
                }
                continue;
            };
            if entry.is_some_and(|entry| entry.keeps(shown.as_deref(), interval, now)) {
                continue;
            }
            let settled = now + interval.min(MAX_WAIT) + CLUSTER_WAIT;
            match shown {
                Some(shown) => self.targets.insert(key, Entry::new(shown.clone(), settled, true)),
                None => self.targets.remove(&key),
            };
        }
    }

    /// Returns the certificates in the order of their expiry.
    pub fn list(&self, now: Moment) -> Vec<ServedCertificate> {
        let order = |entry: &Entry| rank(Some(&entry.certificate));
        let mut entries: Vec<_> = self.targets.iter().collect();
        entries.sort_unstable_by_key(|&(&key, entry)| (order(entry), key));
        let alike = entries.chunk_by(|one, other| order(one.1) == order(other.1));
        let served = alike.map(|entries| ServedCertificate {
            certificate: entries
                .iter()
                .map(|(_, entry)| &entry.certificate)
                .find(|copy| !lacks_lifetime(copy))
                .unwrap_or(&entries[0].1.certificate)
                .clone(),
            targets: entries.iter().map(|&(&key, _)| key).collect(),
            is_confirmed: entries.iter().any(|(_, entry)| entry.is_seen && entry.settled <= now),
        });
        served.collect()
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    const OLD: u64 = 1_000;
    const NEW: u64 = 2_000;

    pub fn certificate(expiry: u64) -> Arc<Certificate> {
        Arc::new(Certificate {
            fingerprint: u64::MAX - expiry,
            subject: "shop.test".into(),
            issuer: "Test CA".into(),
            expiry,
            is_intermediate: false,
            is_root: false,
            lifetime: None,
        })
    }

    /// Makes a step in which each monitor sees some of the targets 1 and 2, with an expiry each; 0 stands for plain HTTP.
    fn step(
        inventory: &mut Inventory,
        second: u64,
        monitors: &[&[(u64, u64)]],
    ) -> Vec<(u64, Vec<u64>, bool)> {
        let sighting =
            |&(key, expiry): &(u64, u64)| (key, (expiry > 0).then(|| certificate(expiry)));
        let monitors: Vec<_> =
            monitors.iter().map(|seen| Arc::new(seen.iter().map(sighting).collect())).collect();
        let now = Moment(0) + Duration::from_secs(second);
        inventory.update(&[1, 2].map(|key| (key, Duration::from_secs(5))).into(), &monitors, now);
        let list = inventory.list(now).into_iter();
        list.map(|served| (served.certificate.expiry, served.targets, served.is_confirmed))
            .collect()
    }

    #[test]
    fn shards_are_joined_and_the_earliest_certificate_of_a_target_counts() {
        let mut inventory = Inventory::default();
        assert_eq!(step(&mut inventory, 0, &[&[(1, OLD)]]), [(OLD, vec![1], false)]);
        let monitors = [&[(1, OLD), (2, NEW)][..], &[(2, OLD)]];
        assert_eq!(step(&mut inventory, 8, &monitors), [(OLD, vec![1, 2], true)]);
    }

    #[test]
    fn certificate_outlasts_silence_and_a_restart_but_is_not_confirmed() {
        let mut inventory = Inventory::default();
        step(&mut inventory, 0, &[&[(1, OLD)]]);
        assert_eq!(step(&mut inventory, 9_000, &[&[]]), [(OLD, vec![1], false)]);
        let mut inventory = Inventory::restore(&inventory.list(Moment(0)), Moment(0));
        assert_eq!(step(&mut inventory, 9_000, &[]), [(OLD, vec![1], false)]);
        assert_eq!(step(&mut inventory, 9_001, &[&[(1, OLD)]]), [(OLD, vec![1], true)]);
        inventory.retain(&Intervals::new());
        assert_eq!(inventory.list(Moment(0)), []);
    }

    #[test]
    fn renewal_and_the_end_of_tls_count_after_12_intervals() {
        let mut inventory = Inventory::default();
        step(&mut inventory, 0, &[&[(1, OLD), (2, OLD)]]);
        for second in [10, 69] {
            assert_eq!(
                step(&mut inventory, second, &[&[(1, NEW), (2, 0)]]),
                [(OLD, vec![1, 2], false)]
            );
        }
        assert_eq!(step(&mut inventory, 70, &[&[(1, NEW), (2, 0)]]), [(NEW, vec![1], false)]);
    }

    #[test]
    fn one_old_server_behind_a_load_balancer_keeps_its_certificate_listed() {
        let mut inventory = Inventory::default();
        for (second, expiry) in [(0, OLD), (5, NEW), (10, OLD), (15, NEW), (1_200, NEW)] {
            assert_eq!(step(&mut inventory, second, &[&[(1, expiry)]])[0].0, OLD);
        }
        assert_eq!(step(&mut inventory, 1_215, &[&[(1, NEW)]])[0].0, NEW);
    }

    #[test]
    fn certificate_of_version_0_3_0_gets_its_lifetime_from_the_next_probe() {
        let saved =
            r#"{"fingerprint":7,"subject":"a","issuer":"b","expiry":9,"is_intermediate":false}"#;
        let old: Certificate = serde_json::from_str(saved).unwrap();
        let new = Certificate { lifetime: Some(5), ..old.clone() };
        let sees =
            |key, one: &Certificate| Arc::new(Sightings::from([(key, Some(one.clone().into()))]));
        let mut inventory = Inventory::default();
        let targets = [1, 2].map(|key| (key, Duration::ZERO)).into();
        inventory.update(&targets, &[sees(1, &old), sees(2, &old)], Moment(0));
        inventory.update(&targets, &[sees(2, &old), sees(2, &new)], Moment(1));
        assert_eq!(*inventory.list(Moment(1))[0].certificate, new);
    }
}
