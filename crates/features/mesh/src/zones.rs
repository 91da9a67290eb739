//! The tree of zones: the whole mesh at the root, a level for each label of `topology`, and the hosts in the leaves.
//!
//! Zones and hosts are ordered by hashes of labels and addresses, so all monitors of a cluster build the same tree.

use std::{hint::black_box, iter, net::IpAddr, ops::Range};

use foldhash::{HashMap, HashMapExt as _};
use heartprobe_fleet::{Fleet, Target, mix};
use probe_common::{index::TargetIndex, siphash::identity};

use crate::{
    MeshSettings,
    hosts::{Host, HostId, Hosts, ZoneId, hash_of},
};

/// The key and the value of each zone above a host, from coarse to fine.
type ZonePath = Vec<(u64, Box<str>)>;

pub(crate) const ROOT: ZoneId = 0;

/// A peer is the best of so many neighbours on the ring, which evens out how often each host is chosen.
const CHOICES: usize = 48;

#[derive(Debug, Default)]
pub(crate) struct Zone {
    pub parent: ZoneId,
    pub depth: usize,
    /// The value of the zone's label; empty for hosts without that label.
    pub value: Box<str>,
    /// Identifies it in every fleet.
    pub key: u64,
    pub children: Range<ZoneId>,
    pub leaves: Range<ZoneId>,
    /// Its part of the ring.
    members: Range<u32>,
}

#[derive(Debug)]
pub(crate) struct Zones {
    pub topology: Vec<String>,
    all: Vec<Zone>,
    /// The hosts, by leaf and hash.
    ring: Vec<HostId>,
    /// Their hashes, side by side for the choice of peers.
    hashes: Vec<u32>,
    /// The leaves by the low half of their keys, which pings carry.
    by_tag: HashMap<u32, ZoneId>,
}

/// Returns the hosts that take part. A host that is in several groups counts once.
fn members(fleet: &Fleet, settings: &MeshSettings) -> Vec<(IpAddr, TargetIndex)> {
    if let Some(selector) = &settings.selector {
        selector.restart();
    }
    let members = fleet.iter().take(Hosts::MOST).filter_map(|(index, target)| {
        let takes_part = settings.includes(fleet, target);
        Some((target.address.filter(|_| takes_part)?.ip(), index))
    });
    let mut members: Vec<_> = members.collect();
    let key = |index| fleet.target(index).map(|target| fleet.key_of(target));
    members.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| key(a.1).cmp(&key(b.1))));
    members.dedup_by_key(|(ip, _)| *ip);
    members
}

impl Zones {
    /// Arranges a fleet. Hosts keep their state if they keep their number and address; the state of the others is reset.
    pub fn new(
        fleet: &Fleet,
        settings: &MeshSettings,
        topology: &[String],
        hosts: &mut Hosts,
    ) -> Self {
        let path_of = |target: &Target| -> ZonePath {
            let values =
                topology.iter().map(|level| fleet.label_of(target, level).unwrap_or_default());
            let steps = values.scan(0, |key, value| {
                *key = mix(*key ^ identity(value));
                Some((*key, value.into()))
            });
            steps.collect()
        };
        let mut paths: HashMap<_, u32> = HashMap::new();
        let mut of_labels = HashMap::new();
        let mut placed = Vec::new();
        for (ip, index) in members(fleet, settings) {
            let Some(target) = fleet.target(index) else {
                continue;
            };
            let path = *of_labels.entry((target.class, target.labels)).or_insert_with(|| {
                let next = paths.len() as u32;
                *paths.entry(path_of(target)).or_insert(next)
            });
            placed.push((path, hash_of(ip), index.0));
        }
        drop(of_labels);
        let mut paths: Vec<_> = paths.into_iter().collect();
        paths.sort_unstable();
        let mut zones = Self::of_paths(topology, &paths);

        let mut leaf_of_path = vec![ROOT; paths.len()];
        for ((_, path), leaf) in paths.iter().zip(zones[ROOT].leaves.clone()) {
            leaf_of_path[*path as usize] = leaf;
        }
        for (path, ..) in &mut placed {
            *path = leaf_of_path[*path as usize];
        }
        placed.sort_unstable();
        zones.place(&placed, fleet, hosts);
        zones
    }

    /// Builds the tree, level by level, from the sorted paths of its leaves.
    fn of_paths(topology: &[String], paths: &[(ZonePath, u32)]) -> Self {
        let mut all = vec![Zone::default()];
        let mut zone_of_path = vec![ROOT; paths.len()];
        for depth in 0..topology.len() {
            for ((path, _), zone) in paths.iter().zip(&mut zone_of_path) {
                let parent = *zone;
                let (key, value) = &path[depth];
                let last = &all[all.len() - 1];
                if last.depth <= depth || last.key != *key {
                    all.push(Zone {
                        parent,
                        depth: depth + 1,
                        value: value.clone(),
                        key: *key,
                        ..Zone::default()
                    });
                }
                *zone = all.len() as ZoneId - 1;
                extend(&mut all[parent as usize].children, *zone);
            }
        }
        let mut zones = Self {
            topology: topology.to_vec(),
            all,
            ring: Vec::new(),
            hashes: Vec::new(),
            by_tag: HashMap::new(),
        };
        for leaf in zone_of_path {
            zones.by_tag.insert(zones.tag(leaf), leaf);
            for zone in zones.upwards(leaf).collect::<Vec<_>>() {
                extend(&mut zones.all[zone as usize].leaves, leaf);
            }
        }
        zones
    }

    /// Fills the ring and `hosts` from the sorted leaves, hashes and numbers of all members.
    fn place(&mut self, placed: &[(ZoneId, u32, HostId)], fleet: &Fleet, hosts: &mut Hosts) {
        let slots = fleet.targets.len().min(Hosts::MOST);
        hosts.0.resize(slots, Host::default());
        hosts.0.shrink_to_fit();
        let mut is_member = vec![false; slots];
        self.ring = placed.iter().map(|&(.., host)| host).collect();
        self.hashes = placed.iter().map(|&(_, hash, _)| hash).collect();
        for (at, &(leaf, hash, host)) in (0..).zip(placed) {
            let address = fleet.target(TargetIndex(host)).and_then(|target| target.address);
            if let Some(address) = address.filter(|_| hosts[host].hash != hash) {
                hosts[host] = Host::new(address.ip(), leaf);
            }
            hosts[host].zone = leaf;
            is_member[host as usize] = true;
            let mut zone = leaf;
            for _ in 0..=self.topology.len() {
                extend(&mut self.all[zone as usize].members, at);
                zone = self[zone].parent;
            }
        }
        for (host, _) in hosts.0.iter_mut().zip(is_member).filter(|(_, stays)| !stays) {
            *host = Host::default();
        }
    }

    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns a zone and all above it, the root last.
    pub fn upwards(&self, zone: ZoneId) -> impl Iterator<Item = ZoneId> + Clone {
        iter::successors(Some(zone), |&zone| (zone != ROOT).then(|| self[zone].parent))
    }

    pub fn contains(&self, zone: ZoneId, leaf: ZoneId) -> bool {
        self[zone].leaves.contains(&leaf)
    }

    /// Returns the smallest zone with both leaves.
    pub fn common(&self, mut one: ZoneId, mut other: ZoneId) -> ZoneId {
        while one != other {
            one = self[one].parent;
            other = self[other].parent;
        }
        one
    }

    /// Returns the zone of a leaf at a depth.
    pub fn above(&self, leaf: ZoneId, depth: usize) -> ZoneId {
        let mut upwards = self.upwards(leaf);
        upwards.find(|&zone| self[zone].depth <= depth).unwrap_or(ROOT)
    }

    /// Returns the hosts of a zone; those of a leaf are ordered by their hashes.
    pub fn members(&self, zone: ZoneId) -> &[HostId] {
        let Range { start, end } = self[zone].members;
        &self.ring[start as usize..end as usize]
    }

    /// Returns the hosts of a leaf once round the ring, beginning after a hash.
    pub fn ring_after(&self, leaf: ZoneId, hash: u32) -> impl Iterator<Item = HostId> {
        let hosts = self.members(leaf);
        let hashes = self.hashes(leaf);
        let next = hashes.partition_point(|&other| other <= hash);
        (next..hosts.len()).chain(0..next).map(|at| hosts[at])
    }

    /// Returns the accepted host with the highest score for a seed, of those that follow the seed on the ring of a leaf.
    pub fn best(
        &self,
        leaf: ZoneId,
        seed: u64,
        accepts: impl Fn(HostId) -> bool,
    ) -> Option<HostId> {
        let hosts = self.members(leaf);
        let hashes = self.hashes(leaf);
        let first = if hashes.len() > CHOICES {
            hashes.partition_point(|&other| other <= seed as u32)
        } else {
            0
        };
        let last = first + hashes.len().min(CHOICES);
        let places = (first..last.min(hashes.len())).chain(0..last.saturating_sub(hashes.len()));
        // Score and place in one word, whose maximum needs no branch.
        let scores = places
            .filter(|&at| accepts(hosts[at]))
            .map(|at| mix(seed ^ u64::from(hashes[at])) >> 24 << 24 | at as u64);
        Some(hosts[scores.max()? as usize % Hosts::MOST])
    }

    fn hashes(&self, leaf: ZoneId) -> &[u32] {
        let Range { start, end } = self[leaf].members;
        &self.hashes[start as usize..end as usize]
    }

    /// Loads the ring of a leaf into the CPU's cache, as far as a rack reaches.
    pub fn prefetch(&self, leaf: ZoneId) {
        for words in [self.members(leaf), self.hashes(leaf)] {
            let last = words.len().saturating_sub(1);
            black_box([0, 16, 32, CHOICES - 1].map(|at| words.get(at.min(last)).copied()));
        }
    }

    /// Returns what the pings of a leaf's hosts carry.
    pub fn tag(&self, leaf: ZoneId) -> u32 {
        self[leaf].key as u32
    }

    pub fn of_tag(&self, tag: u32) -> Option<ZoneId> {
        self.by_tag.get(&tag).copied()
    }

    /// Returns the labels of a zone, from coarse to fine.
    pub fn labels(&self, zone: ZoneId) -> Vec<(String, String)> {
        let zones = self.upwards(zone).filter(|&zone| zone != ROOT);
        let label =
            |zone| (self.topology[self[zone].depth - 1].clone(), self[zone].value.to_string());
        let mut labels: Vec<_> = zones.map(label).collect();
        labels.reverse();
        labels
    }

    /// Returns the labels that name a zone in a scope, sorted: its own if no other zone has it, else all.
    pub fn name(&self, zone: ZoneId) -> Vec<(String, String)> {
        let named = &self[zone];
        let is_alike = |other: &&Zone| other.depth == named.depth && other.value == named.value;
        let mut labels = self.labels(zone);
        if self.all.iter().filter(is_alike).count() == 1 {
            labels.drain(..labels.len().saturating_sub(1));
        }
        labels.sort_unstable();
        labels
    }

    /// Returns the coarsest zone that has all of these labels.
    pub fn find(&self, labels: &[(String, String)]) -> Option<ZoneId> {
        let depth_of =
            |name: &String| Some(self.topology.iter().position(|level| level == name)? + 1);
        let wanted: Vec<_> = labels
            .iter()
            .map(|(name, value)| Some((depth_of(name)?, value)))
            .collect::<Option<_>>()?;
        let depth = wanted.iter().map(|(depth, _)| *depth).max().unwrap_or(0);
        (0..self.len() as ZoneId).find(|&zone| {
            let has = |(depth, value): &(usize, &String)| {
                *self[self.above(zone, *depth)].value == ***value
            };
            self[zone].depth == depth && wanted.iter().all(has)
        })
    }

    /// Returns for each zone its number in the `next` tree, if it is still there.
    pub fn renumbering(&self, next: &Self) -> Vec<Option<ZoneId>> {
        let numbers: HashMap<_, _> =
            next.all.iter().map(|zone| (zone.depth, zone.key)).zip(0..).collect();
        let zones = self.all.iter();
        zones.map(|zone| numbers.get(&(zone.depth, zone.key)).copied()).collect()
    }
}

/// Adds the next number to a range that may be empty.
fn extend(range: &mut Range<u32>, number: u32) {
    if Range::is_empty(range) {
        range.start = number;
    }
    range.end = number + 1;
}

impl std::ops::Index<ZoneId> for Zones {
    type Output = Zone;

    fn index(&self, zone: ZoneId) -> &Zone {
        &self.all[zone as usize]
    }
}
