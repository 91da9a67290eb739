//! Chooses the peers of a host: a fifth in its own leaf, and the rest evenly at each level of the topology.
//!
//! The hosts of a leaf share their partner leaves, so that a pair of leaves has enough pairs of hosts to be judged. The partners
//! change with each turn until all pairs have been covered. Inside a leaf a peer is found by consistent hashing.
//!
//! A host's peers have the same address family as the host.
//!
//! The racks that a rack is paired with change every 300 intervals, unless the path between them is
//! in trouble. Adding or removing a host changes about 30 pairs of hosts.

use std::hint::black_box;

use heartprobe_fleet::mix;

use crate::{
    hosts::{HostId, Hosts, Participation, ZoneId},
    zones::{ROOT, Zones},
};

/// The length of a turn in rounds. Peers rotate after each turn.
pub(crate) const TURN: u64 = 300;

/// From this size on, the two halves of a leaf have different partners.
const SPLIT: usize = 16;

/// A host gets at most so many further peers for paths in trouble.
const MAX_PINNED: usize = 2;

/// The choice of peers for one host.
pub(crate) struct PeerChoice<'a> {
    zones: &'a Zones,
    hosts: &'a Hosts,
    host: HostId,
    /// The peers that are still to be chosen.
    draws: Vec<Draw>,
    peers: Vec<HostId>,
}

/// The choice of one peer in a leaf.
#[derive(Clone, Copy)]
struct Draw {
    /// The zone of the pinging host, and the one that it is to ping.
    ends: [ZoneId; 2],
    leaf: ZoneId,
    salt: u64,
}

impl<'a> PeerChoice<'a> {
    /// Returns about `count` peers for a turn. Each of `pins` has the hosts of its first zone ping its second one in every turn.
    pub fn choose(
        (zones, hosts): (&'a Zones, &'a Hosts),
        host: HostId,
        count: u32,
        turn: u64,
        pins: &[[ZoneId; 2]],
    ) -> Vec<HostId> {
        let mut choice = Self {
            zones,
            hosts,
            host,
            draws: Vec::with_capacity(count as usize),
            peers: Vec::with_capacity(count as usize + MAX_PINNED),
        };
        let leaf = hosts[host].zone;
        let has_siblings =
            |&zone: &ZoneId| zone != ROOT && zones[zones[zone].parent].children.len() > 1;
        let levels: Vec<_> = zones.upwards(leaf).filter(has_siblings).collect();
        let local = (count / 5).max(1).min(zones.members(leaf).len() as u32 - 1);
        for (at, &zone) in (0..).zip(&levels) {
            let slots = (count - local + at) / levels.len() as u32;
            choice.add_level(zone, slots.into(), turn);
        }
        choice.resolve();
        // Successors on the ring, so that every host is pinged.
        for next in zones.ring_after(leaf, hosts[host].hash).take(8 * count as usize) {
            if choice.peers.len() >= count as usize {
                break;
            }
            if choice.is_eligible(next) {
                choice.peers.push(next);
            }
        }
        let pinned = pins.iter().filter(|[from, _]| zones.contains(*from, leaf));
        for &[from, to] in pinned.take(MAX_PINNED) {
            choice.add_in(from, to, u64::from(leaf - zones[from].leaves.start), 0);
        }
        choice.resolve();
        choice.peers
    }

    /// Adds peers in the siblings of `zone`.
    fn add_level(&mut self, zone: ZoneId, slots: u64, turn: u64) {
        let zones = self.zones;
        let own = &self.hosts[self.host];
        let parent = &zones[zones[zone].parent];
        let halves = if zones.members(own.zone).len() < SPLIT { 1 } else { 2 };
        let siblings = parent.children.len() as u64 - 1;
        let partners = (parent.leaves.len() - zones[zone].leaves.len()) as u64;
        let turn = if partners <= slots * halves { 0 } else { turn };
        let first = (turn * halves + u64::from(own.hash) % halves) * slots;
        // Each leaf of the zone begins elsewhere, so together they cover more siblings.
        let rank = u64::from(own.zone - zones[zone].leaves.start);
        for step in first..first + slots {
            let offset =
                u64::from(zone - parent.children.start) + 1 + (step + rank * slots) % siblings;
            let sibling = parent.children.start + (offset % (siblings + 1)) as ZoneId;
            self.add_in(zone, sibling, rank + step / siblings, step);
        }
    }

    /// Adds a peer in the `nth` leaf of `to`, counted in a circle.
    fn add_in(&mut self, from: ZoneId, to: ZoneId, nth: u64, salt: u64) {
        let leaves = &self.zones[to].leaves;
        self.draws.push(Draw {
            ends: [from, to],
            leaf: leaves.start + (nth % leaves.len() as u64) as ZoneId,
            salt,
        });
    }

    /// Returns the seed of a draw; `None` if this host is left out. A large zone must not flood a small one, so only a sample of its
    /// hosts pings there.
    fn seed(&self, Draw { ends, leaf, salt }: Draw) -> Option<u64> {
        let zones = self.zones;
        let seed = mix(u64::from(self.hosts[self.host].hash) ^ zones[leaf].key ^ salt << 32);
        let leaves = ends.map(|zone| zones[zone].leaves.len());
        let room = 2 * zones.members(leaf).len() * leaves[0].min(leaves[1]);
        (((seed >> 32) * zones.members(ends[0]).len() as u64) >> 32 < room as u64).then_some(seed)
    }

    /// Chooses the peers of all draws. Zone, ring and host of each are cache misses, so each step is taken for all draws at once.
    fn resolve(&mut self) {
        let zones = self.zones;
        let draws = std::mem::take(&mut self.draws);
        black_box(draws.iter().fold(0, |all, draw| all ^ zones[draw.leaf].key));
        for draw in &draws {
            zones.prefetch(draw.leaf);
        }
        let favourites = draws.iter().filter_map(|&draw| {
            let seed = self.seed(draw)?;
            Some((draw.leaf, seed, zones.best(draw.leaf, seed, |_| true)?))
        });
        let favourites: Vec<_> = favourites.collect();
        self.hosts.prefetch(favourites.iter().map(|&(.., host)| host));
        for (leaf, seed, favourite) in favourites {
            let peer = Some(favourite).filter(|&other| self.is_eligible(other));
            let peer = peer.or_else(|| zones.best(leaf, seed, |other| self.is_eligible(other)));
            self.peers.extend(peer);
        }
    }

    fn is_eligible(&self, other: HostId) -> bool {
        let peer = &self.hosts[other];
        other != self.host
            && peer.is_ipv6 == self.hosts[self.host].is_ipv6
            && peer.participation != Participation::Refuser
            && !self.peers.contains(&other)
    }
}
