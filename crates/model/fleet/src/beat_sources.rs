//! The addresses from which a host may send its beats.

use std::{net::IpAddr, sync::Arc};

use heartprobe_values::egress::AddressSets;

use super::{Claim, Fleet, Service, Target};

/// What decides whether a beat is a service's own, besides the probed address of its host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BeatSources {
    /// All addresses of the host's DNS name, if it has several.
    pub addresses: Option<Arc<[IpAddr]>>,
    /// Set if another host has the same name: the service's claim, and the key of its target.
    pub namesake: Option<(Claim, u64)>,
}

impl Fleet {
    /// Returns this fleet with all addresses of its DNS names.
    #[must_use]
    pub fn with_address_sets(mut self, sets: Arc<AddressSets>) -> Self {
        self.index.address_sets = sets;
        self.index.shared_names.take();
        self
    }

    pub(super) fn address_set(&self, target: &Target) -> Option<&Arc<[IpAddr]>> {
        let name = target.host_name()?.to_ascii_lowercase();
        self.index.address_sets.get(&*name)
    }

    /// Returns the probed address of a target, and all addresses of its DNS name.
    pub(super) fn addresses_of(&self, target: &Target) -> impl Iterator<Item = IpAddr> {
        let all = self.address_set(target).into_iter().flat_map(|set| set.iter().copied());
        target.address.map(|at| at.ip()).into_iter().chain(all)
    }

    /// Returns what decides whether a beat is this service's own.
    pub fn beat_sources(&self, service: &Service) -> BeatSources {
        let Some(host) = self.host_of(service) else {
            return BeatSources::default();
        };
        let namesake = self.shared_names().claim(service.identity, || self.key_of(host));
        BeatSources { addresses: self.address_set(host).cloned(), namesake }
    }
}
