//! Links and routes as the kernel reports them, for tests.

#![expect(clippy::unwrap_used, reason = "a helper of tests")]

use std::net::IpAddr;

use ipnet::IpNet;
use rtnetlink::packet_route::{
    AddressFamily,
    link::{
        InfoData, InfoKind, InfoVlan, LinkAttribute, LinkFlags, LinkInfo, LinkLayerType,
        LinkMessage, VlanProtocol,
    },
    route::{RouteAttribute, RouteMessage, RouteType},
};

use super::{Link, Network, Routes};

/// The Ethernet address of every link.
pub const MAC: [u8; 6] = [2, 0, 0, 0, 0, 7];

pub(super) fn link(index: u32, kind: LinkLayerType, more: Vec<LinkAttribute>) -> Link {
    let mut message = LinkMessage::default();
    message.header.index = index;
    message.header.link_layer_type = kind;
    message.header.flags = LinkFlags::Up | LinkFlags::Running | LinkFlags::LowerUp;
    message.attributes = vec![
        LinkAttribute::IfName(format!("if{index}")),
        LinkAttribute::Mtu(1500),
        LinkAttribute::Address(MAC.to_vec()),
    ];
    message.attributes.extend(more);
    Link::read(message)
}

pub(super) fn vlan(index: u32, parent: u32, tag: u16, protocol: VlanProtocol) -> Link {
    let more = vec![
        LinkAttribute::Link(parent),
        LinkAttribute::LinkInfo(vec![
            LinkInfo::Kind(InfoKind::Vlan),
            LinkInfo::Data(InfoData::Vlan(vec![InfoVlan::Protocol(protocol), InfoVlan::Id(tag)])),
        ]),
    ];
    link(index, LinkLayerType::Ether, more)
}

/// Returns a network with loopback, Ethernet interfaces 2 and 3, a tunnel 4, a VLAN 5 on interface 2, and these routes: prefix,
/// interface, gateway.
pub fn network(routes: &[(&str, u32, Option<&str>)]) -> Network {
    let routes = routes.iter().map(|&(prefix, interface, gateway)| {
        gateway.map_or_else(
            || on_link(prefix, interface),
            |gateway| route(prefix, via(interface, gateway)),
        )
    });
    let routes: Vec<_> = routes.collect();
    Network {
        links: vec![
            Link::loopback(),
            link(2, LinkLayerType::Ether, Vec::new()),
            link(3, LinkLayerType::Ether, Vec::new()),
            link(4, LinkLayerType::None, Vec::new()),
            vlan(5, 2, 100, VlanProtocol::Ieee8021Q),
        ],
        routes: Routes::read(&routes),
        ..Network::default()
    }
}

/// An IPv4 or IPv6 route in the main table.
pub(super) fn route(prefix: &str, attributes: Vec<RouteAttribute>) -> RouteMessage {
    let prefix: IpNet = prefix.parse().unwrap();
    let mut message = RouteMessage::default();
    message.header.address_family = match prefix {
        IpNet::V4(_) => AddressFamily::Inet,
        IpNet::V6(_) => AddressFamily::Inet6,
    };
    message.header.table = libc::RT_TABLE_MAIN;
    message.header.kind = RouteType::Unicast;
    message.header.destination_prefix_length = prefix.prefix_len();
    message.attributes = attributes;
    if prefix.prefix_len() > 0 {
        let destination = RouteAttribute::Destination(prefix.addr().into());
        message.attributes.push(destination);
    }
    message
}

pub(super) fn via(interface: u32, gateway: &str) -> Vec<RouteAttribute> {
    let gateway: IpAddr = gateway.parse().unwrap();
    vec![RouteAttribute::Oif(interface), RouteAttribute::Gateway(gateway.into())]
}

pub(super) fn on_link(prefix: &str, interface: u32) -> RouteMessage {
    route(prefix, vec![RouteAttribute::Oif(interface)])
}
