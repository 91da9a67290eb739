//! Names the link or the missing route that keeps the monitor from reaching an address.

use std::{
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
};

use heartprobe_net::network::Network;

const MAX_NETWORKS: usize = 4;

/// The present network, followed by those from just before links went down. The kernel removes the
/// routes of such a link, so only these tell what it led to.
#[derive(Debug, Default)]
pub struct Obstacles(Mutex<Vec<Arc<Network>>>);

fn works(network: &Network, name: &str) -> bool {
    network
        .links
        .iter()
        .any(|link| link.name == name && link.works)
}

impl Obstacles {
    pub fn set_network(&self, new: Arc<Network>) {
        let mut networks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        networks.retain(|old| {
            old.links
                .iter()
                .any(|link| link.works && !works(&new, &link.name))
        });
        networks.insert(0, new);
        networks.truncate(MAX_NETWORKS);
    }

    pub fn before(&self, address: IpAddr) -> Option<String> {
        let networks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let present = networks.first()?;
        let link = networks.iter().find_map(|network| {
            network.link(
                network
                    .routes
                    .path(network.routes.path_to(address)?)
                    .interface,
            )
        });
        match link.filter(|link| !works(present, &link.name)) {
            Some(link) => Some(format!("{} is down", link.name)),
            None => present
                .routes
                .path_to(address)
                .is_none()
                .then(|| "no route".to_owned()),
        }
    }
}
