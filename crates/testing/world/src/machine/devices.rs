//! Connects a monitor to the world: routes, DNS, the pager and the restarter.

use std::{any::Any, sync::Arc, time::Duration};

use heartprobe_actions::SimulatedCommands;
use heartprobe_cluster::transport::SimulatedPeers;
use heartprobe_http::SimulatedServer;
use heartprobe_net::{
    network::{Network, SimulatedNetlink},
    resolve::{LookupResult, ResolvedName, SimulatedDns, Unresolved},
};
use heartprobe_pipeline::SimulatedEngines;
use serde_json::Value;
use tokio::sync::watch;

use super::{SharedWorld, World, clock, engine::WorldEngine, files::DOMAIN, peers::Peers};
use crate::{
    fleet::{self, members},
    messages::Message,
    scenario::Fault,
};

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
        Box::new(SimulatedDns(Arc::new(move |name| dns.lock().look_up(own, name)))),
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
        let log = match body["rule"].as_str() {
            Some("sms") => &mut self.commands.sms,
            Some("failover") => &mut self.commands.failover,
            Some("revive") => &mut self.commands.revive,
            _ => &mut self.messages,
        };
        log.push(Message {
            received: clock::seconds(),
            monitor,
            body: serde_json::from_value(body).unwrap(),
        });
    }

    fn look_up(&self, monitor: usize, name: &str) -> LookupResult {
        if self.state.monitors[monitor].has(Fault::LoseUplink) {
            return Err(Unresolved::NoAnswer("no answer from the name server".into()));
        }
        let hosts = fleet::select(name.trim_end_matches(DOMAIN)) & !self.state.without_dns;
        let host = members(hosts).next().ok_or(Unresolved::NoSuchName)?;
        if fleet::has(self.state.with_partial_dns, host) {
            return Ok(ResolvedName {
                addresses: vec![fleet::address(host, true).into()],
                ttl: DNS_TTL,
                doubt: Some(Unresolved::NoAnswer("one query timed out".into())),
                ipv6_failure: None,
            });
        }
        Ok(ResolvedName {
            addresses: vec![self.state.addresses.of(host).into()],
            ttl: DNS_TTL,
            doubt: None,
            ipv6_failure: None,
        })
    }
}
