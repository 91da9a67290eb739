//! The next hops of all pings: the number of each target's next hop, and the meaning of each number for the engines that
//! send raw frames.
//!
//! Numbers below `capacity` belong to a [`NextHop`] for as long as a target uses it. If the neighbour's Ethernet address changes,
//! only the number's [`Hop`] is updated, and no row. Numbers from `capacity` on mean nothing to the kernel, which leaves their
//! targets to the sockets. Each interface has one of them, for targets that need sockets; it tells the prober which interface
//! they use.
//!
//! The source address comes from the kernel (`RTM_GETROUTE`), asked for one target of each path in
//! use. If the answer differs from the route (as with a lightweight tunnel), the targets of that
//! route use sockets, and the log says so.
//!
//! The neighbour comes from the kernel's table. A change updates one entry of the map and no row.
//! While a neighbour is not resolved, its entry has no interface: its targets use sockets, whose
//! pings make the kernel resolve it.
//!
//! Neighbours in use are checked every five seconds, at most 200 a second, by a request that the
//! kernel sends (`NUD_PROBE`). The neighbour table does not see raw frames, and would otherwise
//! drop the entry. If a gateway silently changes its Ethernet address, it is lost after these five
//! seconds and three requests a second apart; then the sockets find it again.
//!
//! When a host falls silent, its neighbour is checked at once, also if sockets send the pings: the
//! kernel trusts an Ethernet address for up to a minute.
//!
//! Sockets are also used for the monitor's own addresses, interfaces that are not Ethernet, VLANs
//! in VLANs, VLANs by IEEE 802.1ad, VLANs on a bridge that filters them, an MTU that is too small
//! for a ping, and everything beyond 65,535 next hops.

mod on_link;
mod routing;

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_net::network::{Exit, Neighbour, NeighbourUpdate, Network, NextHop, Sources};
use probe_common::{
    index::{HopIndex, InterfaceIndex, TargetIndex},
    maps::Hop,
};

use self::routing::TargetRoute;
pub use self::{
    on_link::OnLinkTargets,
    routing::{ChangedTargets, Routing},
};

/// The time to live of pings, the same as that of most packets.
const TTL: u8 = 64;

/// Time between two checks of a neighbour. The kernel does not see that the program uses it, and could take up to a minute to
/// notice that a gateway has another Ethernet address.
const CHECK: Duration = Duration::from_secs(5);

/// The maximum number of checks at a time.
pub const CHECKS: usize = 50;

/// The size of a ping as an IP packet, bytes.
const IPV4_PING: u32 = 92;
const IPV6_PING: u32 = 112;

/// The next hops in use.
#[derive(Debug)]
pub struct Hops {
    /// The first number that is not in the kernel's map; 1 if the kernel sends nothing.
    capacity: u32,
    traffic_class: u8,
    exits: BTreeMap<InterfaceIndex, Exit>,
    neighbours: HashMap<(InterfaceIndex, IpAddr), Neighbour>,
    ways: BTreeMap<NextHop, HopIndex>,
    /// By number, less one.
    slots: Vec<HopSlot>,
    free: Vec<HopIndex>,
    /// The interfaces of the numbers from `capacity` on.
    interfaces: Vec<InterfaceIndex>,
    /// When to check which neighbour, in order.
    checks: VecDeque<(Instant, HopIndex)>,
    /// Whether there were too few numbers, and whether the log has said so.
    is_full: bool,
    told_full: bool,
}

#[derive(Debug)]
struct HopSlot {
    way: NextHop,
    /// Its meaning in the kernel's map.
    hop: Hop,
    /// How many targets use it.
    users: u32,
    has_check: bool,
}

/// Everything that decides on the next hop of a target.
#[derive(Clone, Copy)]
pub struct HopInputs<'a> {
    pub network: &'a Network,
    pub routing: &'a Routing,
    pub sources: &'a Sources,
}

/// New next hops for the rows.
#[derive(Debug)]
pub struct HopAssignment {
    /// Targets that are not listed keep their number.
    pub numbers: Vec<(TargetIndex, HopIndex)>,
    /// The interface of each next hop.
    pub interfaces: Arc<[InterfaceIndex]>,
    /// Whether some targets got no number, and another call will have more: numbers become free when the rows are updated.
    pub is_short: bool,
}

/// How the pings of a target leave.
#[derive(Clone, Copy, Debug)]
enum Next {
    Nowhere,
    Sockets(InterfaceIndex),
    RawFrames(NextHop),
}

impl Hops {
    /// Creates it without next hops. The kernel's map has `capacity` entries, including the unused number 0; with 1 it sends nothing.
    pub fn new(capacity: u32) -> Self {
        Self {
            capacity,
            traffic_class: 0,
            exits: BTreeMap::new(),
            neighbours: HashMap::new(),
            ways: BTreeMap::new(),
            slots: Vec::new(),
            free: Vec::new(),
            interfaces: Vec::new(),
            checks: VecDeque::new(),
            is_full: false,
            told_full: false,
        }
    }

    /// Sets the type of service or traffic class of pings. It takes effect with the next [`Self::assign`].
    pub fn set_traffic_class(&mut self, traffic_class: u8) {
        self.traffic_class = traffic_class;
    }

    /// Returns the next hop of each target, and calls `tell` with those whose meaning has changed. Numbers that are no longer
    /// used become free with the next call: until then the rows must be updated.
    pub fn assign(
        &mut self,
        fleet: &Fleet,
        inputs: HopInputs<'_>,
        tell: impl FnMut(HopIndex, &Hop),
    ) -> HopAssignment {
        let network = inputs.network;
        let exit = |index| Some((index, network.raw_exit(index)?));
        self.exits = network.links.iter().filter_map(|link| exit(link.index)).collect();
        for slot in &mut self.slots {
            slot.users = 0;
        }
        self.is_full = false;
        self.add(fleet.iter(), inputs, tell)
    }

    /// Works like [`Self::assign`] for the changed targets, with the same network and sources as
    /// before. Returns `None` if targets lack a number, because they may get one now.
    pub fn patch(
        &mut self,
        change: ChangedTargets<'_>,
        inputs: HopInputs<'_>,
        tell: impl FnMut(HopIndex, &Hop),
    ) -> Option<HopAssignment> {
        if self.is_full {
            return None;
        }
        for target in change.removed() {
            if let Next::RawFrames(way) = self.next(target, inputs) {
                self.slots[self.ways.get(&way)?.get() - 1].users -= 1;
            }
        }
        Some(self.add(change.added(), inputs, tell))
    }

    /// Gives these targets their numbers, and then frees the numbers without users.
    fn add<'a>(
        &mut self,
        targets: impl Iterator<Item = (TargetIndex, &'a Target)>,
        inputs: HopInputs<'_>,
        mut tell: impl FnMut(HopIndex, &Hop),
    ) -> HopAssignment {
        let numbers = targets.map(|(index, target)| match self.next(target, inputs) {
            Next::Nowhere => (index, HopIndex::default()),
            Next::Sockets(interface) => (index, self.for_sockets(interface)),
            Next::RawFrames(way) => (index, self.number(way)),
        });
        let numbers = numbers.collect();
        let free = self.free.len();
        for number in (1..).map(HopIndex).take(self.slots.len()) {
            let slot = &self.slots[number.get() - 1];
            if slot.users > 0 {
                self.write(number, &mut tell);
            } else if self.ways.get(&slot.way) == Some(&number) {
                // A slot that is already free may name a next hop that has returned with another number.
                self.ways.remove(&slot.way);
                self.free.push(number);
            }
        }
        let is_short = self.is_full && self.free.len() > free;
        if self.is_full && !is_short && !std::mem::replace(&mut self.told_full, true) {
            tracing::warn!(
                "more than {} next hops: pings to the others are sent through sockets",
                self.capacity - 1
            );
        }
        HopAssignment { numbers, interfaces: self.interfaces(), is_short }
    }

    /// Updates neighbours, and calls `tell` with the next hops whose meaning has changed.
    pub fn update_neighbours(
        &mut self,
        update: NeighbourUpdate,
        mut tell: impl FnMut(HopIndex, &Hop),
    ) {
        match update {
            NeighbourUpdate::All(neighbours) => {
                self.neighbours.clear();
                for neighbour in neighbours {
                    self.store(neighbour);
                }
                for number in (1..).map(HopIndex).take(self.slots.len()) {
                    if self.slots[number.get() - 1].users > 0 {
                        self.write(number, &mut tell);
                    }
                }
            }
            NeighbourUpdate::One(neighbour) => {
                self.store(neighbour);
                let Neighbour { interface, address, .. } = neighbour;
                let first = NextHop {
                    interface,
                    neighbour: address,
                    // The lowest address.
                    source: Ipv4Addr::UNSPECIFIED.into(),
                };
                let is_same =
                    |way: &NextHop| (way.interface, way.neighbour) == (interface, address);
                let ways = self.ways.range(first..);
                let numbers: Vec<HopIndex> =
                    ways.take_while(|(way, _)| is_same(way)).map(|(_, number)| *number).collect();
                for number in numbers {
                    self.write(number, &mut tell);
                }
            }
        }
    }

    /// Calls `check` with the neighbours (interface and address) that the kernel should check now, a few at a time.
    pub fn check(&mut self, now: Instant, mut check: impl FnMut(InterfaceIndex, IpAddr)) {
        let mut asked = 0;
        while asked < CHECKS
            && let Some((_, number)) = self.checks.pop_front_if(|(due, _)| *due <= now)
        {
            let slot = &mut self.slots[number.get() - 1];
            slot.has_check = slot.users > 0;
            if slot.users == 0 {
                continue;
            }
            let NextHop { interface, neighbour, .. } = slot.way;
            if self.can_check(interface, neighbour) {
                check(interface, neighbour);
                asked += 1;
            }
            self.checks.push_back((now + CHECK, number));
        }
    }

    /// Returns whether the kernel can be asked to check a neighbour. It resolves unknown ones when sockets send pings through them.
    pub fn can_check(&self, interface: InterfaceIndex, neighbour: IpAddr) -> bool {
        let known = self.neighbours.get(&(interface, neighbour));
        known.is_some_and(|known| known.at_rest)
    }

    fn store(&mut self, neighbour: Neighbour) {
        let key = (neighbour.interface, neighbour.address);
        if neighbour.mac.is_some() {
            self.neighbours.insert(key, neighbour);
        } else {
            self.neighbours.remove(&key);
        }
    }

    fn next(&self, target: &Target, inputs: HopInputs<'_>) -> Next {
        let routes = &inputs.network.routes;
        let kind = inputs.routing.kind(target, inputs.network);
        let TargetRoute::Path(number) = kind.route else {
            let interface = inputs.routing.interface(&kind, inputs.network);
            return interface.map_or(Next::Nowhere, Next::Sockets);
        };
        let path = routes.path(number);
        match (inputs.sources.by_path.get(&number), target.address) {
            (Some(&source), Some(address)) if self.exits.contains_key(&path.interface) => {
                Next::RawFrames(NextHop {
                    interface: path.interface,
                    neighbour: path.gateway.unwrap_or(address.ip()),
                    source,
                })
            }
            _ => Next::Sockets(path.interface),
        }
    }

    /// Returns the number of a next hop, or that of its interface if all numbers are used.
    fn number(&mut self, way: NextHop) -> HopIndex {
        if let Some(&number) = self.ways.get(&way) {
            self.slots[number.get() - 1].users += 1;
            return number;
        }
        let next = HopIndex(self.slots.len() as u32 + 1);
        let fresh = (next.0 < self.capacity).then_some(next);
        let Some(number) = self.free.pop().or(fresh) else {
            self.is_full = true;
            return self.for_sockets(way.interface);
        };
        self.ways.insert(way, number);
        if number == next {
            self.slots.push(HopSlot { way, hop: Hop::default(), users: 1, has_check: false });
        }
        let slot = &mut self.slots[number.get() - 1];
        slot.way = way;
        slot.users = 1;
        if !std::mem::replace(&mut slot.has_check, true) {
            self.checks.push_back((Instant::now() + CHECK, number));
        }
        number
    }

    /// Returns the number for targets that need sockets and are reached through this interface.
    fn for_sockets(&mut self, interface: InterfaceIndex) -> HopIndex {
        let mut known = self.interfaces.iter();
        let at = known.position(|&index| index == interface);
        let at = at.unwrap_or_else(|| {
            self.interfaces.push(interface);
            self.interfaces.len() - 1
        });
        HopIndex(self.capacity + at as u32)
    }

    /// Calls `tell` if the meaning of a number has changed.
    fn write(&mut self, number: HopIndex, tell: &mut impl FnMut(HopIndex, &Hop)) {
        let hop = self.hop(&self.slots[number.get() - 1].way);
        let slot = &mut self.slots[number.get() - 1];
        if slot.hop != hop {
            slot.hop = hop;
            tell(number, &hop);
        }
    }

    /// Returns how frames to a next hop look. Without an interface if that is not known yet.
    fn hop(&self, way: &NextHop) -> Hop {
        let neighbour = self.neighbours.get(&(way.interface, way.neighbour));
        let mac = neighbour.and_then(|neighbour| neighbour.mac);
        let least = if way.source.is_ipv4() { IPV4_PING } else { IPV6_PING };
        // If the MTU is too small, the sockets report it.
        let exit = self.exits.get(&way.interface).filter(|exit| exit.mtu >= least);
        let (Some(mac), Some(exit)) = (mac, exit) else {
            return Hop::default();
        };
        Hop {
            source: way.source.into(),
            macs: [mac, exit.mac],
            interface: exit.interface,
            vlan: exit.tag,
            ttl: TTL,
            traffic_class: self.traffic_class,
            reserved: 0,
        }
    }

    /// Returns the interface of each number. Free numbers keep theirs until they are used again, because pings in flight may
    /// still refer to them.
    fn interfaces(&self) -> Arc<[InterfaceIndex]> {
        let mut interfaces = vec![InterfaceIndex::default(); self.capacity as usize];
        for (to, slot) in interfaces.iter_mut().skip(1).zip(&self.slots) {
            *to = slot.way.interface;
        }
        interfaces.extend(&self.interfaces);
        interfaces.into()
    }
}

#[cfg(test)]
mod tests;
