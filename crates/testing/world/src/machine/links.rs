//! The links and routes of a monitor.

use heartprobe_net::network::{Network, testing};
use probe_common::index::InterfaceIndex;

use crate::{
    fleet::{IN_RACK, REMOTE, Set},
    scenario::Fault,
    state::MonitorState,
};

const ETHERNET: InterfaceIndex = InterfaceIndex(2);
const TUNNEL: InterfaceIndex = InterfaceIndex(4);

/// Returns the interface that leads to some hosts of one site.
pub fn interface(hosts: Set) -> InterfaceIndex {
    if hosts & *REMOTE == 0 { ETHERNET } else { TUNNEL }
}

/// Returns the links and routes of a monitor, which were `old` before.
pub fn network(state: &MonitorState, old: &Network) -> Network {
    let racks = IN_RACK.iter().enumerate();
    let routed = racks.filter(|(_, hosts)| state.unrouted & **hosts == 0);
    let route = |(rack, &hosts): (usize, _)| {
        let site = rack / 2;
        let interface = interface(hosts).0;
        (format!("10.{site}.{rack}.0/24"), interface, format!("10.{site}.255.1"))
    };
    let routes: Vec<_> = routed.map(route).collect();
    let routes = routes.iter().map(|(to, by, gateway)| (&**to, *by, Some(&**gateway)));
    let mut network = testing::network(&routes.collect::<Vec<_>>());
    network.links.retain(|link| [ETHERNET, TUNNEL].contains(&link.index));
    let [ethernet, tunnel] = &mut network.links[..] else {
        unreachable!("the sample has both links");
    };
    ethernet.name = "eth0".into();
    tunnel.name = "tun0".into();
    tunnel.works = !state.has(Fault::TunnelDown);
    if let Some(old) = old.link(TUNNEL) {
        tunnel.carrier_changes = old.carrier_changes + u32::from(old.works != tunnel.works);
    }
    network
}
