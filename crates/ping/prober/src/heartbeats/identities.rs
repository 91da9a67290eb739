//! Finds services by the identities in their beats.

use std::collections::BTreeSet;

use foldhash::HashMap;
use heartprobe_fleet::mix;
use probe_common::index::ServiceIndex;

/// A map from identities to services. Each service has at most one identity in it.
#[derive(Default)]
pub(super) struct IdentityIndex {
    pub(super) services: HashMap<[u32; 2], ServiceIndex>,
    /// By the low bits of the host's identity.
    hosts: BTreeSet<(u32, ServiceIndex)>,
}

/// Returns 64 bits, as many as tell two hosts apart. As halves they need no padding.
fn key([host, service]: [u64; 2]) -> [u32; 2] {
    let key = host ^ mix(service);
    [key as u32, (key >> 32) as u32]
}

impl IdentityIndex {
    pub(super) fn get(&self, identity: [u64; 2]) -> Option<ServiceIndex> {
        self.services.get(&key(identity)).copied()
    }

    pub(super) fn insert(&mut self, identity: [u64; 2], number: ServiceIndex) {
        self.remove(identity);
        self.services.insert(key(identity), number);
        self.hosts.insert((identity[0] as u32, number));
    }

    pub(super) fn remove(&mut self, identity: [u64; 2]) {
        if let Some(number) = self.services.remove(&key(identity)) {
            self.hosts.remove(&(identity[0] as u32, number));
        }
    }

    /// Returns the services of a host, and rarely those of another one.
    pub(super) fn of_host(&self, host: u64) -> impl Iterator<Item = ServiceIndex> {
        let key = host as u32;
        let from = self.hosts.range((key, ServiceIndex(0))..);
        from.map_while(move |&(found, number)| (found == key).then_some(number))
    }
}
