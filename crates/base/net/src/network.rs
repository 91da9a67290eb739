//! The network configuration of this machine, from rtnetlink: links, routes to targets, and the neighbours that are the next hops of
//! pings.
//!
//! Links and routes are read again completely when one of them changes, unless [`RouteFilter`]
//! skips the change. Neighbours are reported one by one, because thousands can change separately.
//!
//! The monitor works without netlink, as in some containers: sockets send the pings, and outages of
//! the monitor's own links are not noticed. If netlink fails or overflows, everything is read
//! again.

mod bridge;
mod carrier;
mod diversions;
mod dump;
mod follow;
mod gro;
mod ipsec;
mod limits;
mod link;
mod local;
mod losses;
mod neighbour;
mod netlink;
mod read;
mod route_filter;
mod routes;

use std::net::IpAddr;

use heartprobe_values::egress::Egress;
use probe_common::index::InterfaceIndex;

pub use self::{
    bridge::{PortNeighbours, Uplinks},
    carrier::{carriers, read_links},
    diversions::{Diversions, Region},
    follow::{NetworkFollower, SimulatedNetlink, follow},
    gro::enable_gro,
    limits::{Conntrack, NeighbourTable},
    link::{Exit, LOOPBACK, Link},
    local::local_prefixes,
    losses::{FrameLoss, FrameLosses, VethFacts, received_frames},
    neighbour::{Neighbour, NeighbourUpdate},
    netlink::{Netlink, Sources},
    route_filter::RouteFilter,
    routes::{RoutePath, Routes},
};

/// Links and routes at one moment.
#[derive(Debug, Default)]
pub struct Network {
    /// All interfaces.
    pub links: Vec<Link>,
    /// The interfaces that resolve no neighbours, such as an ipvlan in L3 mode.
    pub without_arp: Vec<InterfaceIndex>,
    /// The veths with GRO, which gives them a receive ring.
    pub veths_with_gro: Vec<InterfaceIndex>,
    /// The routes of the main and the local table. They are current only for the addresses that
    /// [`RouteFilter`] watches.
    pub routes: Routes,
    /// The destinations for which these routes may not apply.
    pub diversions: Diversions,
}

/// How pings reach a target: everything that their frames need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NextHop {
    /// The interface of the route.
    pub interface: InterfaceIndex,
    /// The destination of frames: the gateway, or the target itself.
    pub neighbour: IpAddr,
    /// This machine's address on that route. It has the target's address family, which can differ from the neighbour's.
    pub source: IpAddr,
}

impl Network {
    /// Returns a placeholder for when netlink is unavailable: everything is reached through one unknown interface.
    pub fn unknown() -> Self {
        Self {
            links: vec![Link::unknown()],
            without_arp: Vec::new(),
            veths_with_gro: Vec::new(),
            routes: Routes::all_by(InterfaceIndex::default()),
            diversions: Diversions::default(),
        }
    }

    /// Returns the link of an interface.
    pub fn link(&self, index: InterfaceIndex) -> Option<&Link> {
        self.links.iter().find(|link| link.index == index)
    }

    /// Returns the path of the main table to an address, unless probes with this egress take
    /// another one.
    pub fn main_path(&self, address: IpAddr, egress: &Egress) -> Option<&RoutePath> {
        let path = self.routes.path(self.routes.path_to(address)?);
        let is_by = |name: &str| self.link(path.interface).is_some_and(|by| by.name == name);
        let is_taken = egress.interface.as_deref().is_none_or(is_by)
            && !self.diversions.use_other_table(address, egress.source);
        is_taken.then_some(path)
    }

    /// Returns the distinct interfaces through which traffic for `interfaces` really leaves. For a VLAN that is its parent.
    pub fn served(&self, interfaces: &[InterfaceIndex]) -> Vec<InterfaceIndex> {
        let served =
            interfaces.iter().map(|&index| self.exit(index).map_or(index, |exit| exit.interface));
        let mut served: Vec<InterfaceIndex> = served.collect();
        served.sort_unstable();
        served.dedup();
        served
    }

    /// Returns the link under the name whose counters show its drops. A bridge does not count the
    /// drops of its NIC.
    pub fn drop_counter(&self, link: &Link) -> Link {
        if link.is_bridge
            && let links = self.links.iter().collect::<Vec<_>>()
            && let [nic] = Uplinks::default().of(link, &links)[..]
        {
            return Link { name: nic.name.clone(), ..link.clone() };
        }
        link.clone()
    }

    /// Returns how frames leave by an interface, if it is an Ethernet or a VLAN on one.
    pub fn exit(&self, index: InterfaceIndex) -> Option<Exit> {
        let link = self.link(index)?;
        let mac = link.ethernet?;
        let Some(vlan) = link.vlan else {
            return Some(Exit { interface: index, tag: 0, mac, mtu: link.mtu });
        };
        let parent = self.link(vlan.parent?)?;
        let is_plain = parent.ethernet.is_some() && parent.vlan.is_none();
        is_plain.then_some(Exit { interface: parent.index, tag: vlan.tag, mac, mtu: link.mtu })
    }

    /// Works like [`Self::exit`], but returns `None` if raw frames cannot leave that way. A bridge that filters VLANs looks for the
    /// tag in `skb->protocol`, which AF_XDP leaves at 0, so it would put a tagged frame into its default VLAN.
    pub fn raw_exit(&self, index: InterfaceIndex) -> Option<Exit> {
        let exit = self.exit(index)?;
        (exit.tag == 0 || !self.link(exit.interface)?.filters_vlans).then_some(exit)
    }
}

/// Reads a message of the kernel, as [`follow`] does.
pub fn read(message: &[u8]) {
    use rtnetlink::{
        packet_core::{NetlinkMessage, NetlinkPayload::InnerMessage},
        packet_route::RouteNetlinkMessage as Message,
    };
    ipsec::destination(message);
    let Ok(message) = NetlinkMessage::<Message>::deserialize(message) else {
        return;
    };
    match message.payload {
        InnerMessage(Message::NewLink(link)) => drop(Link::read(link)),
        InnerMessage(Message::NewNeighbour(neighbour)) => drop(Neighbour::read(&neighbour)),
        InnerMessage(Message::NewRoute(route)) => drop(Routes::read(&[route])),
        InnerMessage(Message::NewRule(rule)) => drop(Diversions::read(&[rule], &[], None)),
        _ => {}
    }
}

#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
