//! Decides whose heartbeat this is, and keeps the kernel's directory of services in step.
//!
//! If no target has the heartbeat's host name, the monitor looks for a target that has this service
//! and the heartbeat's source address, and then for another spelling of the name. Configured names
//! take precedence, and a service accepts only one unknown name at a time. A sender that was
//! matched at one address is accepted at another only after it has stopped sending from the first.
//! A renamed host takes over its service as soon as the heartbeats of its old name are overdue,
//! unless its new name is another target's.

mod chains;
mod identities;
mod sources;

use std::{cell::LazyCell, net::IpAddr, sync::Arc};

use heartprobe_fleet::{Fleet, HostSpellings, Part, SharedAddresses, SharedNames, mix};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::{
    address::Address,
    index::{RowIndex, ServiceIndex, TargetIndex},
    wire::Message,
};

pub(super) use self::sources::NamesakeMatch;
use self::{chains::ServiceChains, identities::IdentityIndex, sources::SourceIndex};
use super::known::ServicesView;

/// A change of the directory by which the kernel finds services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryChange {
    /// Beats with this identity belong to this row.
    Insert([u64; 2], RowIndex),
    /// Beats with this identity belong to no service.
    Remove([u64; 2]),
}

/// Finds the service that a beat belongs to.
#[derive(Default)]
pub(super) struct BeatOwners {
    /// By configured identity. Of several services with one identity, it has the last one added.
    names: IdentityIndex,
    /// By [`address_key`], for hosts that use another name.
    addresses: ServiceChains,
    /// By the identity that such hosts use now, which is the one in their rows.
    aliases: IdentityIndex,
    sources: SourceIndex,
    /// Changes for the kernel, which finds each service by the identity that its beats have now.
    pub(super) directory: Vec<DirectoryChange>,
    /// Which part of the fleet this monitor has, where several share it.
    pub(super) part: Option<Arc<Part>>,
    pub(super) shared_names: Arc<SharedNames>,
    /// The addresses at which the fleet lists several hosts.
    pub(super) shared_addresses: Arc<SharedAddresses>,
    spellings: Arc<HostSpellings>,
}

impl BeatOwners {
    pub(super) fn set_fleet(&mut self, fleet: &Fleet) {
        self.part.clone_from(&fleet.part);
        self.shared_names = fleet.shared_names().clone();
        self.shared_addresses = fleet.shared_addresses().clone();
        self.spellings = fleet.host_spellings().clone();
    }

    /// Returns whether a host with this identity and address belongs to another monitor's shard.
    pub(super) fn is_elsewhere(&self, host: u64, source: IpAddr) -> bool {
        let host = self.spellings.get(host).unwrap_or(host);
        self.part.as_ref().is_some_and(|part| part.is_elsewhere(host, source))
    }

    /// Loads the index for these identities into the CPU's cache, and returns their likely services.
    pub(super) fn prefetch(&self, identities: &[[u64; 2]]) -> Vec<ServiceIndex> {
        for &identity in identities {
            self.names.prefetch(identity);
        }
        let likely = |&identity| self.names.candidates(identity).next();
        identities.iter().filter_map(likely).collect()
    }

    /// Returns the service that is configured with this identity.
    fn by_name(&self, identity: [u64; 2], services: ServicesView<'_>) -> Option<ServiceIndex> {
        let mut candidates = self.names.candidates(identity);
        candidates.find(|&number| services.has_name(number, identity))
    }

    /// Returns the service that was found by its address, and whose sender has this identity.
    pub(super) fn by_alias(
        &self,
        identity: [u64; 2],
        services: ServicesView<'_>,
    ) -> Option<ServiceIndex> {
        let mut candidates = self.aliases.candidates(identity);
        candidates.find(|&number| services.row(number).identity() == identity)
    }

    /// Returns the services whose alias has this host identity.
    pub(super) fn aliases_of(&self, host: u64, services: ServicesView<'_>) -> Vec<ServiceIndex> {
        let candidates = self.aliases.of_host(host);
        candidates.filter(|&number| services.row(number).identity()[0] == host).collect()
    }

    /// Returns the target that has services under this host's identity.
    pub(super) fn target_of(&self, host: u64, services: ServicesView<'_>) -> Option<TargetIndex> {
        let candidates = self.names.of_host(host);
        let first = candidates
            .filter_map(|number| services.get(number))
            .filter(|known| known.name[0] == host)
            .min_by_key(|known| known.name)?;
        Some(first.target)
    }

    /// Returns the services with this identity on hosts at this address.
    fn at(
        &self,
        ip: IpAddr,
        service: u64,
        services: ServicesView<'_>,
    ) -> impl Iterator<Item = ServiceIndex> {
        let candidates = self.addresses.get(address_key(ip, service), u32::MAX);
        candidates.filter(move |&number| {
            services
                .get(number)
                .is_some_and(|known| (known.address(), known.name[1]) == (Some(ip), service))
        })
    }

    /// Finds the service of a beat by its identity, or else by its source address. The address
    /// counts only if the sender's name is no other target's, and the service has no other sender.
    /// If several hosts have the same address, the choice is the same after every reload.
    pub(super) fn find(
        &self,
        beat: &Message,
        source: IpAddr,
        now: Moment,
        services: ServicesView<'_>,
    ) -> Option<ServiceIndex> {
        let identity @ [host, service] = [beat.received, beat.sent];
        if let Some(number) = self.by_name(identity, services) {
            return Some(number);
        }
        // An alias holds until something changes, which also ends its acks from eBPF.
        if let Some(number) = self.by_alias(identity, services)
            && services.certain_source(number) == Some(source)
        {
            return Some(number);
        }
        let target = LazyCell::new(|| self.target_of(host, services));
        let rank = |number: ServiceIndex| {
            let row = services.row(number);
            let sessions = services.sessions;
            let is_known = row.identity() == identity || row.session() == beat.epoch;
            let known = services.get(number)?;
            let is_named = sessions.is_named(number);
            let hosts = [known.name[0] as u32, host as u32];
            if is_named && self.shared_addresses.are_rivals(source, hosts) {
                return None;
            }
            // A renamed host must take over before the session of its old name ends as a death.
            // `critical` may be too short for that, so the same boot waits only for one late beat.
            let is_same_boot = row.boot() != 0 && row.boot() == beat.boot;
            let is_overdue = is_same_boot && known.is_late(row.newest_beat(), now)
                || is_named && sessions.state(number) == State::Critical;
            let is_free = is_known || is_overdue || row.session() == 0;
            let is_meant = is_free && target.is_none_or(|target| target == known.target);
            is_meant.then_some((!is_known, known.name, number))
        };
        // A name with many addresses must not take the beats of a host that is listed at one.
        let mut listed = self.at(source, service, services).peekable();
        let is_listed = listed.peek().is_some();
        let by_dns = self.sources.at(source, service).filter(|_| !is_listed);
        let respelled = || {
            let number = self.by_name([self.spellings.get(host)?, service], services)?;
            // In another shard, the address would have come first.
            if self.is_elsewhere(host, source) { None } else { rank(number) }
        };
        let (.., number) = listed.chain(by_dns).filter_map(&rank).min().or_else(respelled)?;
        Some(number)
    }

    /// Adds a new service, which takes its identity from any other one.
    pub(super) fn add(&mut self, number: ServiceIndex, name: [u64; 2], services: ServicesView<'_>) {
        if let Some(other) = self.by_alias(name, services) {
            self.drop_alias(other, services);
        }
        self.set_name(number, name, services);
        self.tell_kernel(name, number, services);
    }

    fn set_name(&mut self, number: ServiceIndex, name: [u64; 2], services: ServicesView<'_>) {
        if let Some(other) = self.by_name(name, services) {
            self.names.remove(other);
        }
        self.names.insert(name, number);
    }

    fn tell_kernel(
        &mut self,
        identity: [u64; 2],
        number: ServiceIndex,
        services: ServicesView<'_>,
    ) {
        let row = services.sessions.row_index(number);
        self.directory.push(DirectoryChange::Insert(identity, row));
    }

    /// Removes a service, which `services` must still have.
    pub(super) fn remove(&mut self, number: ServiceIndex, services: ServicesView<'_>) {
        let Some(known) = services.get(number) else {
            return;
        };
        self.sources.remove(number, known);
        self.release(number, services);
        self.names.remove(number);
        self.addresses.remove(number);
    }

    /// Notes that the host of a service has a new address. Services that were found by their
    /// address are matched again.
    pub(super) fn move_service(&mut self, number: ServiceIndex, services: ServicesView<'_>) {
        self.drop_alias(number, services);
        self.addresses.remove(number);
        if let Some(known) = services.get(number)
            && let Some(ip) = known.address()
        {
            let [_, service] = known.name;
            for other in self.at(ip, service, services).collect::<Vec<_>>() {
                self.drop_alias(other, services);
            }
            self.addresses.insert(number, address_key(ip, service));
        }
    }

    /// Binds a service to the identity of a beat that counts for it.
    pub(super) fn bind(
        &mut self,
        number: ServiceIndex,
        identity: [u64; 2],
        services: ServicesView<'_>,
    ) {
        let row = services.row(number);
        if services.has_name(number, identity) {
            self.drop_alias(number, services);
        } else if row.identity() != identity {
            if let Some(other) = self.by_alias(identity, services) {
                self.drop_alias(other, services);
            }
            self.release(number, services);
            row.close_session();
            row.set_identity(identity);
            self.aliases.insert(identity, number);
            self.tell_kernel(identity, number, services);
        }
    }

    /// Binds a service to its configured identity again.
    fn drop_alias(&mut self, number: ServiceIndex, services: ServicesView<'_>) {
        let row = services.row(number);
        let name = services.get(number).map(|known| known.name);
        let Some(name) = name.filter(|&name| row.identity() != name) else {
            return;
        };
        self.release(number, services);
        row.close_session();
        row.set_identity(name);
        if self.by_name(name, services) == Some(number) {
            self.tell_kernel(name, number, services);
        }
    }

    /// Takes the identity in its row from a service, unless that already belongs to another one.
    fn release(&mut self, number: ServiceIndex, services: ServicesView<'_>) {
        let identity = services.row(number).identity();
        let owner = self.by_alias(identity, services);
        if owner.or_else(|| self.by_name(identity, services)) == Some(number) {
            self.directory.push(DirectoryChange::Remove(identity));
        }
        self.aliases.remove(number);
    }

    /// Returns the name of an index, a hash and a service for each entry.
    #[cfg(test)]
    pub(super) fn entries(&self) -> impl Iterator<Item = (&'static str, u32, ServiceIndex)> {
        let indexes =
            [("name", &self.names.0), ("alias", &self.aliases.0), ("address", &self.addresses)];
        indexes.into_iter().flat_map(|(name, index)| {
            index.iter().map(move |(service, hash)| (name, hash, service))
        })
    }
}

/// Returns a hash of a host's address and a service's identity, to save memory.
fn address_key(ip: IpAddr, service: u64) -> u32 {
    let Address([high, low]) = ip.into();
    mix(mix(high ^ service) ^ low) as u32
}
