//! Connects a monitor to the world: routes, DNS, the pager and the restarter.

use std::{any::Any, sync::Arc, time::Duration};

use heartprobe_actions::SimulatedCommands;
use heartprobe_cluster::transport::SimulatedPeers;
use heartprobe_http::SimulatedServer;
use heartprobe_net::{
    network::{Network, SimulatedNetlink, testing},
    resolve::{LookupResult, ResolvedName, SimulatedDns, Unresolved},
};
use heartprobe_pipeline::SimulatedEngines;
use probe_common::index::InterfaceIndex;
use serde_json::Value;
use tokio::sync::watch;

use super::{SharedWorld, World, clock, engine::WorldEngine, files::DOMAIN, peers::Peers};
use crate::{
    fleet::{self, IN_RACK, REMOTE, Set, members},
    messages::Message,
    scenario::Fault,
    state::MonitorState,
};

const ETHERNET: InterfaceIndex = InterfaceIndex(2);
const TUNNEL: InterfaceIndex = InterfaceIndex(4);
const DNS_TTL: Duration = Duration::from_secs(30);

pub fn all(
    own: usize,
    world: &SharedWorld,
    network: watch::Receiver<Arc<Network>>,
) -> Vec<Box<dyn Any>> {
    let [engine, dns, pager, restarter, peers] = std::array::from_fn(|_| world.clone());
    let json = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap();
    vec![
        Box::new(SimulatedNetlink(network)),
        Box::new(SimulatedEngines(Arc::new(move |observed| {
            Box::new(WorldEngine::new(own, engine.clone(), observed))
        }))),
        Box::new(SimulatedDns(Arc::new(move |name| {
            dns.lock().look_up(own, name)
        }))),
        Box::new(SimulatedServer(Arc::new(move |body| {
            let mut world = pager.lock();
            let arrives = world.state.monitors[own].reaches_pager();
            if arrives {
                world.receive(own, json(body)["data"].take());
            }
            arrives
        }))),
        Box::new(SimulatedCommands(Arc::new(move |input| {
            restarter.lock().receive(own, json(input));
        }))),
        Box::new(Arc::new(Peers { own, world: peers }) as Arc<dyn SimulatedPeers>),
    ]
}

impl World {
    fn receive(&mut self, monitor: usize, body: Value) {
        self.messages.push(Message {
            received: clock::seconds(),
            monitor,
            body: serde_json::from_value(body).unwrap(),
        });
    }

    fn look_up(&self, monitor: usize, name: &str) -> LookupResult {
        if self.state.monitors[monitor].has(Fault::LoseUplink) {
            return Err(Unresolved::NoAnswer(
                "no answer from the name server".into(),
            ));
        }
        let hosts = fleet::select(name.trim_end_matches(DOMAIN)) & !self.state.without_dns;
        let host = members(hosts).next().ok_or(Unresolved::NoSuchName)?;
        Ok(ResolvedName {
            addresses: vec![self.state.addresses.of(host).into()],
            ttl: DNS_TTL,
            doubt: None,
        })
    }
}

/// Returns the interface that leads to some hosts of one site.
pub fn interface(hosts: Set) -> InterfaceIndex {
    if hosts & *REMOTE == 0 {
        ETHERNET
    } else {
        TUNNEL
    }
}

/// Returns the links and routes of a monitor, which were `old` before.
pub fn network(state: &MonitorState, old: &Network) -> Network {
    let racks = IN_RACK.iter().enumerate();
    let routed = racks.filter(|(_, hosts)| state.unrouted & **hosts == 0);
    let route = |(rack, &hosts): (usize, _)| {
        let (site, interface) = (rack / 2, interface(hosts).0);
        (
            format!("10.{site}.{rack}.0/24"),
            interface,
            format!("10.{site}.255.1"),
        )
    };
    let routes: Vec<_> = routed.map(route).collect();
    let routes = routes
        .iter()
        .map(|(to, by, gateway)| (&**to, *by, Some(&**gateway)));
    let mut network = testing::network(&routes.collect::<Vec<_>>());
    network
        .links
        .retain(|link| [ETHERNET, TUNNEL].contains(&link.index));
    let [ethernet, tunnel] = &mut network.links[..] else {
        unreachable!("the sample has both links");
    };
    (ethernet.name, tunnel.name) = ("eth0".into(), "tun0".into());
    tunnel.works = !state.has(Fault::TunnelDown);
    if let Some(old) = old.link(TUNNEL) {
        tunnel.carrier_changes = old.carrier_changes + u32::from(old.works != tunnel.works);
    }
    network
}
