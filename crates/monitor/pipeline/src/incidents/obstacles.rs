//! Names the link or the missing route that keeps the monitor from reaching a host. It judges by
//! the same facts as the probers.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use heartprobe_fleet::{Class, Target};
use heartprobe_net::network::Network;
use heartprobe_os::clock;
use heartprobe_rows::{
    Observed,
    outages::{Interface, LocalOutages},
};
use probe_common::index::{InterfaceIndex, ServiceIndex, TargetIndex};

#[derive(Debug, Default)]
pub struct Obstacles(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    network: Option<Arc<Network>>,
    outages: LocalOutages,
    /// The interface of each next hop.
    hops: Arc<[InterfaceIndex]>,
}

impl Obstacles {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_network(&self, network: Arc<Network>) {
        self.lock().network = Some(network);
    }

    pub fn set_interfaces(&self, interfaces: &[Interface]) {
        let now = clock::monotonic();
        self.lock().outages.set_interfaces(interfaces, now);
    }

    pub fn set_hops(&self, hops: Arc<[InterfaceIndex]>) {
        self.lock().hops = hops;
    }

    /// Returns the failed link that hides a target of this monitor, or one of these services.
    pub fn failed_link(
        &self,
        observed: &Observed,
        target: TargetIndex,
        services: impl Iterator<Item = ServiceIndex>,
    ) -> Option<Arc<str>> {
        let known = self.lock();
        let link = observed.failed_link(&known.outages, &known.hops, target, services)?;
        Some(link.name.clone())
    }

    /// Returns what the routes alone say against a target.
    pub fn of_routes(&self, target: &Target, class: &Class) -> Option<String> {
        let known = self.lock();
        let network = known.network.as_ref().filter(|_| known.outages.knows_routes())?;
        let address = target.address?.ip();
        if let Some(name) = &class.egress.interface {
            let mut links = network.links.iter();
            let works = links.any(|link| link.name == **name && link.works);
            return (!works).then(|| format!("{name} is down"));
        }
        if let Some(path) = network.main_path(address, &class.egress) {
            let link = network.link(path.interface).filter(|link| !link.works)?;
            return Some(format!("{} is down", link.name));
        }
        let has_route =
            network.routes.path_to(address).is_some() || network.diversions.contain(address);
        (!has_route).then(|| "no route".to_owned())
    }
}
