//! The routes, and which one a packet takes.
//!
//! The route of a target is the one with the longest prefix in the main and local routing tables.
//! For multipath routes, a hash of the address chooses the path, weighted as the route says. The
//! kernel's own hash contains a secret, so raw frames and sockets may use different paths to one
//! target.
//!
//! Nexthop objects with `net.ipv4.nexthop_compat_mode` off are not followed. Sockets send the
//! pings, and the monitor is unfit until the first reply proves a link.
//!
//! Where policy routing or a VRF may decide instead, the monitor asks the kernel for the interface,
//! see [`Netlink::interfaces`](super::Netlink::interfaces).

use std::{net::IpAddr, ops::Range};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use prefix_trie::PrefixMap;
use probe_common::index::InterfaceIndex;
use rtnetlink::packet_route::{
    AddressFamily,
    route::{
        RouteAddress, RouteAttribute, RouteFlags, RouteMessage, RouteNextHop,
        RouteNextHopAttribute, RouteNextHopFlags, RouteType, RouteVia,
    },
};

use super::link::LOOPBACK;

/// `RT_TABLE_MAIN` and `RT_TABLE_LOCAL` of linux/rtnetlink.h.
pub(super) const MAIN_TABLE: u32 = 254;
pub(super) const LOCAL_TABLE: u32 = 255;

/// The routes of the main and the local table. Other tables, rules, routes for a type of service or a source, and nexthop objects
/// with `net.ipv4.nexthop_compat_mode` off are not followed, see [`Diversions`](super::Diversions).
#[derive(Debug, Default)]
pub struct Routes {
    v4: PrefixMap<Ipv4Net, Route>,
    v6: PrefixMap<Ipv6Net, Route>,
    paths: Vec<RoutePath>,
    local: Vec<IpNet>,
}

/// One path of a route. Most routes have only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoutePath {
    /// The interface.
    pub interface: InterfaceIndex,
    /// The gateway; `None`: packets are sent directly to their destination.
    pub gateway: Option<IpAddr>,
    /// Its weight among the paths of the route.
    weight: u32,
}

#[derive(Clone, Debug)]
struct Route {
    /// Of two routes with the same prefix, the lower rank wins: first the local table, then by metric.
    rank: (bool, u32),
    /// Its paths; if there are none, packets are dropped.
    paths: Range<u32>,
    /// The total weight of its paths.
    weight: u32,
}

impl Routes {
    pub(super) fn read(messages: &[RouteMessage]) -> Self {
        let mut routes = Self::default();
        for message in messages {
            routes.add(message);
        }
        routes
    }

    /// Returns routes by which everything leaves through one interface.
    pub(super) fn all_by(interface: InterfaceIndex) -> Self {
        let path = RoutePath { interface, gateway: None, weight: 1 };
        let route = Route { rank: (true, 0), paths: 0..1, weight: 1 };
        Self {
            v4: [(Ipv4Net::default(), route.clone())].into_iter().collect(),
            v6: [(Ipv6Net::default(), route)].into_iter().collect(),
            paths: vec![path],
            local: Vec::new(),
        }
    }

    /// Returns the number of the path to `address`, by the longest prefix and the lowest metric; `None` without a usable route.
    /// If a route has several paths, a hash of the address selects one by weight. The kernel does the same, but its hash contains
    /// a secret.
    pub fn path_to(&self, address: IpAddr) -> Option<u32> {
        let route = self.route_to(address)?;
        let mut first = route.paths.clone();
        if first.len() < 2 {
            return first.next();
        }
        let mut share = ((u64::from(hash(address)) * u64::from(route.weight)) >> u32::BITS) as u32;
        first.find(|&number| {
            let weight = self.paths[number as usize].weight;
            let is_chosen = share < weight;
            share = share.saturating_sub(weight);
            is_chosen
        })
    }

    /// Returns the path with this number.
    pub fn path(&self, number: u32) -> &RoutePath {
        &self.paths[number as usize]
    }

    /// Returns the distinct gateways of all routes.
    pub fn gateways(&self) -> Vec<IpAddr> {
        let mut gateways: Vec<_> = self.paths.iter().filter_map(|path| path.gateway).collect();
        gateways.sort_unstable();
        gateways.dedup();
        gateways
    }

    /// Returns this machine's addresses, and the prefixes with a route of the type `local`.
    pub fn local(&self) -> impl Iterator<Item = IpNet> {
        self.local.iter().copied()
    }

    /// Returns all paths of the route to `address`.
    pub(super) fn siblings(&self, address: IpAddr) -> &[RoutePath] {
        self.route_to(address)
            .map_or(&[], |route| &self.paths[route.paths.start as usize..route.paths.end as usize])
    }

    fn route_to(&self, address: IpAddr) -> Option<&Route> {
        match address {
            IpAddr::V4(v4) => self.v4.get_lpm(&v4.into()).map(|(_, route)| route),
            IpAddr::V6(v6) => self.v6.get_lpm(&v6.into()).map(|(_, route)| route),
        }
    }

    fn add(&mut self, message: &RouteMessage) {
        let Some(key) = RouteKey::read(message).filter(RouteKey::is_followed) else {
            return;
        };
        let prefix = key.prefix;
        let rank = (key.table != LOCAL_TABLE, key.metric);
        if message.header.kind == RouteType::Local {
            self.local.push(prefix);
        }
        let paths = match message.header.kind {
            // Packets to this machine's own addresses use the loopback interface.
            RouteType::Local => vec![RoutePath { interface: LOOPBACK, gateway: None, weight: 1 }],
            RouteType::Unicast => match paths(message) {
                // All paths are dead: the kernel uses the next best route.
                None => return,
                Some(paths) => paths,
            },
            _ => Vec::new(),
        };
        let first = self.paths.len() as u32;
        let weight = paths.iter().map(|path| path.weight).sum();
        self.paths.extend(paths);
        let route = Route { rank, paths: first..self.paths.len() as u32, weight };
        match prefix {
            IpNet::V4(prefix) => keep_better(&mut self.v4, prefix, route),
            IpNet::V6(prefix) => keep_better(&mut self.v6, prefix, route),
        }
    }
}

fn keep_better<P: prefix_trie::Prefix>(map: &mut PrefixMap<P, Route>, prefix: P, route: Route) {
    if map.get(&prefix).is_none_or(|known| route.rank < known.rank) {
        map.insert(prefix, route);
    }
}

/// Returns an evenly distributed hash of an address (the finalizer of MurmurHash3).
fn hash(address: IpAddr) -> u32 {
    let mut bits = match address {
        IpAddr::V4(v4) => u64::from(v4.to_bits()),
        IpAddr::V6(v6) => (v6.to_bits() >> 64) as u64 ^ (v6.to_bits() as u64).rotate_left(32),
    };
    for factor in [0xff51_afd7_ed55_8ccd, 0xc4ce_b9fe_1a85_ec53] {
        bits = (bits ^ bits >> 33).wrapping_mul(factor);
    }
    (bits >> 32) as u32
}

/// Which packets a route applies to.
pub(super) struct RouteKey {
    pub(super) table: u32,
    pub(super) prefix: IpNet,
    metric: u32,
    /// Whether the route applies regardless of a packet's source and type of service.
    is_for_all: bool,
}

impl RouteKey {
    /// Returns `None` for an entry of the kernel's cache.
    pub(super) fn read(message: &RouteMessage) -> Option<Self> {
        let header = &message.header;
        let mut table = u32::from(header.table);
        let mut metric = 0;
        let mut destination = None;
        for attribute in &message.attributes {
            match attribute {
                RouteAttribute::Table(number) => table = *number,
                RouteAttribute::Priority(priority) => metric = *priority,
                RouteAttribute::Destination(address) => destination = ip(address),
                _ => {}
            }
        }
        let destination = destination.unwrap_or(match header.address_family {
            AddressFamily::Inet6 => IpAddr::V6(std::net::Ipv6Addr::UNSPECIFIED),
            _ => IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED),
        });
        let key = Self {
            table,
            prefix: IpNet::new(destination, header.destination_prefix_length).ok()?,
            metric,
            is_for_all: header.tos == 0 && header.source_prefix_length == 0,
        };
        (!header.flags.contains(RouteFlags::Cloned)).then_some(key)
    }

    /// Returns whether the route belongs in [`Routes`].
    pub(super) fn is_followed(&self) -> bool {
        self.is_for_all && [MAIN_TABLE, LOCAL_TABLE].contains(&self.table)
    }
}

/// Returns the paths that are not dead; `None` if all are dead. A path without carrier is dead only with
/// `ignore_routes_with_linkdown`, which the kernel's flag includes.
fn paths(message: &RouteMessage) -> Option<Vec<RoutePath>> {
    let several = message.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::MultiPath(hops) => Some(hops),
        _ => None,
    });
    if let Some(hops) = several {
        let is_dead = |hop: &RouteNextHop| hop.flags.contains(RouteNextHopFlags::Dead);
        let alive = hops.iter().filter(|hop| !is_dead(hop)).map(|hop| RoutePath {
            interface: InterfaceIndex(hop.interface_index),
            gateway: gateway_of_hop(hop),
            weight: u32::from(hop.hops) + 1,
        });
        return Some(alive.collect()).filter(|alive: &Vec<_>| !alive.is_empty());
    }
    if message.header.flags.contains(RouteFlags::Dead) {
        return None;
    }
    let path = interface(&message.attributes).map(|interface| RoutePath {
        interface,
        gateway: gateway(&message.attributes),
        weight: 1,
    });
    Some(path.into_iter().collect())
}

pub(super) fn interface(attributes: &[RouteAttribute]) -> Option<InterfaceIndex> {
    attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Oif(index) => Some(InterfaceIndex(*index)),
        _ => None,
    })
}

/// Returns the gateway. An IPv4 route can have an IPv6 gateway (`RTA_VIA`, RFC 5549).
pub(super) fn gateway(attributes: &[RouteAttribute]) -> Option<IpAddr> {
    attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Gateway(address) => ip(address),
        RouteAttribute::Via(via) => ip_of_via(via),
        _ => None,
    })
}

fn gateway_of_hop(hop: &RouteNextHop) -> Option<IpAddr> {
    hop.attributes.iter().find_map(|attribute| match attribute {
        RouteNextHopAttribute::Gateway(address) => ip(address),
        RouteNextHopAttribute::Via(via) => ip_of_via(via),
        _ => None,
    })
}

const fn ip_of_via(via: &RouteVia) -> Option<IpAddr> {
    match via {
        RouteVia::Inet(v4) => Some(IpAddr::V4(*v4)),
        RouteVia::Inet6(v6) => Some(IpAddr::V6(*v6)),
        _ => None,
    }
}

pub(super) fn ip(address: &RouteAddress) -> Option<IpAddr> {
    match address {
        RouteAddress::Inet(v4) => Some(IpAddr::V4(*v4)),
        RouteAddress::Inet6(v6) => Some(IpAddr::V6(*v6)),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
