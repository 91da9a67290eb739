//! Matches beats by their source, if a host has several addresses or shares its name.
//!
//! A heartbeat may come from no address of the namesakes, as through NAT or by HTTP. It counts for
//! the first host, unless that host has sent from its own address since the monitor started. A
//! statically configured target is first, and the others follow by the name of their group.

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
};

use heartprobe_fleet::Claim;
use probe_common::{beat::Beat, index::ServiceIndex};

use super::{BeatOwners, ServicesView};
use crate::heartbeats::session::ServiceSession;

/// Bounds the work for one beat, because each of thousands of sites may have an `sql-1`.
const MAX_COMPARED: usize = 64;

const LAST: ServiceIndex = ServiceIndex(u32::MAX);

/// Finds services by their [sources](heartprobe_fleet::BeatSources).
#[derive(Default)]
pub(super) struct SourceIndex {
    /// By each address of the host's DNS name, and the identity of the service.
    addresses: BTreeSet<(IpAddr, u64, ServiceIndex)>,
    /// The services of namesakes by identity. The flag sorts later claims last.
    namesakes: BTreeSet<([u64; 2], bool, ServiceIndex)>,
    /// The same services by [`ServiceSession::cluster_identity`].
    in_cluster: HashMap<[u64; 2], ServiceIndex>,
}

impl SourceIndex {
    fn insert(&mut self, number: ServiceIndex, known: &ServiceSession) {
        for &ip in known.rare.sources.addresses.as_deref().unwrap_or_default() {
            self.addresses.insert((ip, known.name[1], number));
        }
        if let Some(claim) = known.claim() {
            self.namesakes.insert((known.name, claim == Claim::Later, number));
            self.in_cluster.insert(known.cluster_identity(), number);
        }
    }

    pub(super) fn remove(&mut self, number: ServiceIndex, known: &ServiceSession) {
        for &ip in known.rare.sources.addresses.as_deref().unwrap_or_default() {
            self.addresses.remove(&(ip, known.name[1], number));
        }
        if let Some(claim) = known.claim() {
            self.namesakes.remove(&(known.name, claim == Claim::Later, number));
            self.in_cluster.remove(&known.cluster_identity());
        }
    }

    /// Returns the services with this identity on hosts whose DNS name has this address.
    pub(super) fn at(&self, ip: IpAddr, service: u64) -> impl Iterator<Item = ServiceIndex> {
        let range = (ip, service, ServiceIndex(0))..=(ip, service, LAST);
        self.addresses.range(range).map(|&(.., number)| number)
    }
}

/// What the address of a beat says about its sender, if several hosts have its name.
pub(in crate::heartbeats) enum NamesakeMatch {
    /// It comes from the address of a host with this service; `None` in another monitor's shard.
    Listed(Option<ServiceIndex>),
    /// Only one of the hosts has the service.
    Uncontested(ServiceIndex),
    /// It comes from no host that has the service.
    Uncertain {
        /// The service for which it counts, if any.
        guess: Option<ServiceIndex>,
        /// The service with the first claim.
        first: ServiceIndex,
        /// Whether it comes from a namesake without this service.
        is_other_namesake: bool,
        /// Whether the guess already has this sender.
        is_continued: bool,
    },
}

impl BeatOwners {
    /// Forgets the sources of a service. Call it before they change.
    pub(in crate::heartbeats) fn remove_sources(
        &mut self,
        number: ServiceIndex,
        services: ServicesView<'_>,
    ) {
        let Some(known) = services.get(number) else {
            return;
        };
        // A namesake that leaves may take the entries for the common identity with it.
        if known.is_contested() {
            self.set_name(number, known.name, services);
            if services.row(number).identity() == known.name {
                self.tell_kernel(known.name, number, services);
            }
        }
        self.sources.remove(number, known);
    }

    pub(in crate::heartbeats) fn add_sources(
        &mut self,
        number: ServiceIndex,
        known: &ServiceSession,
    ) {
        self.sources.insert(number, known);
    }

    /// Returns the services with this identity, if several hosts have its name.
    pub(in crate::heartbeats) fn namesakes(
        &self,
        identity: [u64; 2],
    ) -> impl Iterator<Item = ServiceIndex> {
        let range = (identity, false, ServiceIndex(0))..=(identity, true, LAST);
        self.sources.namesakes.range(range).take(MAX_COMPARED).map(|&(.., number)| number)
    }

    /// Finds the service that another monitor means.
    pub(in crate::heartbeats) fn find_for_peer(
        &self,
        identity: [u64; 2],
        services: ServicesView<'_>,
    ) -> Option<ServiceIndex> {
        let namesake = self.sources.in_cluster.get(&identity).copied();
        let number = namesake.or_else(|| self.by_name(identity, services))?;
        (services.get(number)?.cluster_identity() == identity).then_some(number)
    }

    /// Decides between namesakes. Returns `None` if the beat's host has none.
    pub(in crate::heartbeats) fn match_namesakes(
        &self,
        beat: &Beat,
        source: IpAddr,
        services: ServicesView<'_>,
    ) -> Option<NamesakeMatch> {
        let identity = beat.identity();
        let first = self.namesakes(identity).next()?;
        let listed = self
            .at(source, identity[1], services)
            .chain(self.sources.at(source, identity[1]))
            .find(|&number| services.has_name(number, identity));
        let has_service = self.shared_names.has_service_at(identity, source);
        if listed.is_some() || has_service == Some(true) {
            return Some(NamesakeMatch::Listed(listed));
        }
        let known = services.get(first)?;
        let is_other_namesake = has_service.is_some();
        if !is_other_namesake && !known.is_contested() {
            return Some(NamesakeMatch::Uncontested(first));
        }
        // A sender keeps its service when its route changes.
        let continued = self.namesakes(identity).find(|&number| {
            services.get(number).is_some_and(|known| known.epoch == beat.message().epoch)
        });
        let may_be_first = !is_other_namesake
            && known.claim() != Some(Claim::Later)
            && !known.sends_from_own_address();
        Some(NamesakeMatch::Uncertain {
            guess: continued.or(may_be_first.then_some(first)),
            first,
            is_other_namesake,
            is_continued: continued.is_some(),
        })
    }
}
