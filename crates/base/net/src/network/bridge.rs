//! Finds the uplink of a bridge. The guests' ports keep a bridge up when its uplink has failed.
//!
//! Usually one port is a NIC, a bond or a VLAN, and that is the uplink. Among several such ports,
//! or among veths if there is none, the forwarding table decides. A port that leads to a single
//! host is not an uplink: its failure is the death of that host.

use std::{collections::HashMap, io, iter, net::IpAddr};

use probe_common::index::InterfaceIndex;
use rtnetlink::{
    packet_core::Parseable as _,
    packet_route::neighbour::{NeighbourAttribute, NeighbourMessage},
};

use super::{Link, Neighbour, Network, carrier::MAX_NESTING, dump::dump};

/// Bytes of `struct ndmsg`, which begins with the address family.
const NEIGHBOUR_HEADER: usize = 12;

/// The uplinks that the forwarding tables have shown, by bridge. They must be known in advance,
/// because the kernel flushes the entries of a port that fails.
#[derive(Clone, Debug, Default)]
pub struct Uplinks(HashMap<InterfaceIndex, InterfaceIndex>);

/// The neighbours behind each port of a bridge.
#[derive(Debug, Default)]
pub struct PortNeighbours(HashMap<InterfaceIndex, Vec<IpAddr>>);

impl PortNeighbours {
    /// Returns whether the uplink of some bridge depends on them.
    pub fn are_needed(network: &Network) -> bool {
        let links: Vec<_> = network.links.iter().collect();
        let mut bridges = links.iter().filter(|link| link.is_bridge);
        bridges.any(|bridge| match candidates(bridge, &links)[..] {
            [] => false,
            [port] => port.is_veth,
            _ => true,
        })
    }

    /// Reads the neighbour table and the forwarding tables. It can block.
    ///
    /// # Errors
    /// If netlink is not available.
    pub fn read(network: &Network) -> io::Result<Self> {
        let mut ports = HashMap::new();
        dump_neighbours(libc::AF_BRIDGE, |message| {
            let mut bridge = None;
            let mut mac = None;
            for attribute in message.attributes {
                match attribute {
                    NeighbourAttribute::Controller(index) => bridge = Some(InterfaceIndex(index)),
                    NeighbourAttribute::LinkLayerAddress(bytes) => mac = bytes.try_into().ok(),
                    _ => {}
                }
            }
            if let Some(key) = bridge.zip::<[u8; 6]>(mac) {
                ports.insert(key, InterfaceIndex(message.header.ifindex));
            }
        })?;
        let mut found = Self::default();
        dump_neighbours(libc::AF_UNSPEC, |message| {
            if let Some(neighbour) = Neighbour::read(&message)
                && let Some(mac) = neighbour.mac
                && let Some(bridge) = bridge_below(network, neighbour.interface)
                && let Some(&port) = ports.get(&(bridge, mac))
            {
                found.0.entry(port).or_default().push(neighbour.address);
            }
        })?;
        Ok(found)
    }

    fn behind(&self, port: &Link) -> impl Iterator<Item = &IpAddr> {
        self.0.get(&port.index).into_iter().flatten()
    }

    /// Counts the hosts behind a port. One host can have an address of each kind.
    fn count_hosts(&self, port: &Link) -> usize {
        let is_routable_ipv6 =
            |address: &&IpAddr| matches!(address, IpAddr::V6(v6) if !v6.is_unicast_link_local());
        let ipv4 = self.behind(port).filter(|address| address.is_ipv4()).count();
        ipv4.max(self.behind(port).filter(is_routable_ipv6).count())
    }
}

impl Uplinks {
    /// Takes the port that leads to a gateway, or else to most hosts, as each bridge's uplink. A
    /// failed uplink is replaced only by a port with a gateway, as after a failover by STP. Read
    /// `links` after `neighbours`, so that they show every failure that has flushed a table.
    pub fn learn(&mut self, links: &[Link], neighbours: &PortNeighbours, gateways: &[IpAddr]) {
        let links: Vec<_> = links.iter().collect();
        let mut learned = HashMap::new();
        for bridge in links.iter().filter(|link| link.is_bridge) {
            let ports = candidates(bridge, &links);
            let known = self.known(bridge, &ports);
            let has_failed = known.is_some_and(|port| !port.works);
            let has_gateway = |port| neighbours.behind(port).any(|at| gateways.contains(at));
            let rank = |port| (has_gateway(port), neighbours.count_hosts(port));
            let best = ports.iter().copied().max_by_key(|&port| rank(port));
            let best = best.filter(|&port| {
                has_gateway(port) || !has_failed && neighbours.count_hosts(port) > 1
            });
            if let Some(port) = best.or(known) {
                learned.insert(bridge.index, port.index);
            }
        }
        self.0 = learned;
    }

    /// Returns the ports of which a bridge needs one to reach other machines. There may be none.
    pub fn of<'a>(&self, bridge: &Link, links: &[&'a Link]) -> Vec<&'a Link> {
        let mut ports = candidates(bridge, links);
        if let Some(port) = self.known(bridge, &ports) {
            return vec![port];
        }
        ports.retain(|port| !port.is_veth);
        ports
    }

    fn known<'a>(&self, bridge: &Link, ports: &[&'a Link]) -> Option<&'a Link> {
        let index = *self.0.get(&bridge.index)?;
        ports.iter().copied().find(|port| port.index == index)
    }
}

/// Returns the bridge that an interface is, or is stacked on.
fn bridge_below(network: &Network, index: InterfaceIndex) -> Option<InterfaceIndex> {
    let stack = iter::successors(network.link(index), |link| network.link(link.lower?));
    let bridge = stack.take(MAX_NESTING.into()).find(|link| link.is_bridge)?;
    Some(bridge.index)
}

/// Returns the ports of a bridge that can be its uplink.
fn candidates<'a>(bridge: &Link, links: &[&'a Link]) -> Vec<&'a Link> {
    let is_port = |link: &&Link| link.master == Some(bridge.index) && !link.is_tap;
    let mut ports: Vec<_> = links.iter().copied().filter(is_port).collect();
    if ports.iter().any(|port| !port.is_veth) {
        ports.retain(|port| !port.is_veth);
    }
    ports
}

fn dump_neighbours(family: libc::c_int, mut each: impl FnMut(NeighbourMessage)) -> io::Result<()> {
    let mut request = [0; NEIGHBOUR_HEADER];
    request[0] = family as u8;
    dump(None, (libc::RTM_GETNEIGH, &request), |payload| {
        if let Ok(message) = NeighbourMessage::parse(payload) {
            each(message);
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BRIDGE: InterfaceIndex = InterfaceIndex(2);

    /// Returns a bridge with the ports 3 and 4.
    fn bridge_with_ports(is_veth: bool) -> Vec<Link> {
        let port = |index| Link {
            index: InterfaceIndex(index),
            master: Some(BRIDGE),
            is_veth,
            ..Link::loopback()
        };
        vec![Link { index: BRIDGE, is_bridge: true, ..Link::loopback() }, port(3), port(4)]
    }

    /// Returns the uplinks after a reading that finds these addresses behind the two ports.
    fn learn(uplinks: &mut Uplinks, links: &[Link], behind: [&str; 2]) -> Vec<u32> {
        let parse = |text: &str| text.split_whitespace().map(|at| at.parse().unwrap()).collect();
        let ports = [3, 4].map(InterfaceIndex).into_iter().zip(behind.map(parse));
        uplinks.learn(links, &PortNeighbours(ports.collect()), &["192.0.2.1".parse().unwrap()]);
        let links: Vec<_> = links.iter().collect();
        uplinks.of(links[0], &links).iter().map(|port| port.index.0).collect()
    }

    #[test]
    fn veth_is_an_uplink_if_it_leads_to_a_gateway_or_to_several_hosts() {
        let links = bridge_with_ports(true);
        let uplink = |behind| learn(&mut Uplinks::default(), &links, behind);
        assert!(uplink(["192.0.2.7 2001:db8::7 fe80::7", "192.0.2.8"]).is_empty());
        assert_eq!(uplink(["192.0.2.7 192.0.2.9", "192.0.2.8"]), [3]);
        assert_eq!(uplink(["192.0.2.7 192.0.2.9", "192.0.2.1"]), [4]);
    }

    #[test]
    fn failed_uplink_is_kept_until_the_gateway_moves() {
        let mut links = bridge_with_ports(false);
        let mut uplinks = Uplinks::default();
        assert_eq!(learn(&mut uplinks, &links, ["", ""]), [3, 4]);
        assert_eq!(learn(&mut uplinks, &links, ["192.0.2.1", ""]), [3]);
        links[1].works = false;
        assert_eq!(learn(&mut uplinks, &links, ["", "192.0.2.7 192.0.2.9"]), [3]);
        assert_eq!(learn(&mut uplinks, &links, ["", "192.0.2.1"]), [4]);
    }

    #[test]
    fn guests_are_no_uplink_beside_a_nic_or_on_a_tap() {
        let mut links = bridge_with_ports(false);
        links[2].is_veth = true;
        let behind = ["", "192.0.2.1 192.0.2.9"];
        assert_eq!(learn(&mut Uplinks::default(), &links, behind), [3]);
        links[1].master = None;
        links[2].is_veth = false;
        links[2].is_tap = true;
        assert!(learn(&mut Uplinks::default(), &links, behind).is_empty());
    }
}
