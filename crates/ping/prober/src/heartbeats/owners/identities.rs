//! Finds services by the identities in their beats.
//!
//! A search reads 8 bytes for each service of the host. A judgement reads far more of each, so
//! this does not limit the services of one host.

use heartprobe_fleet::mix;
use probe_common::index::ServiceIndex;

use super::chains::{CHAIN_BITS, ServiceChains};

/// The bits of a hash that depend on the host alone, so that its services share a chain.
const HOST_MASK: u32 = (1 << CHAIN_BITS) - 1;

/// The services that may have an identity. To save memory, it keeps only hashes, so the caller must
/// compare the identities.
#[derive(Default)]
pub(super) struct IdentityIndex(pub(super) ServiceChains);

fn hash([host, service]: [u64; 2]) -> u32 {
    host as u32 & HOST_MASK | mix(host ^ mix(service)) as u32 & !HOST_MASK
}

impl IdentityIndex {
    pub(super) fn candidates(&self, identity: [u64; 2]) -> impl Iterator<Item = ServiceIndex> {
        self.0.get(hash(identity), u32::MAX)
    }

    pub(super) fn prefetch(&self, identity: [u64; 2]) {
        self.0.prefetch(hash(identity));
    }

    /// Returns the services of a host, and sometimes those of another one.
    pub(super) fn of_host(&self, host: u64) -> impl Iterator<Item = ServiceIndex> {
        self.0.get(host as u32, HOST_MASK)
    }

    /// Sets the identity of a service.
    pub(super) fn insert(&mut self, identity: [u64; 2], service: ServiceIndex) {
        self.0.insert(service, hash(identity));
    }

    pub(super) fn remove(&mut self, service: ServiceIndex) {
        self.0.remove(service);
    }
}
