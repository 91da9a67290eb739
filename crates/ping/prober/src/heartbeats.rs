//! The services that send beats: their identities, their sessions, and when each is judged next.
//!
//! The first beat of a sender always arrives at the sockets, since its session is not open yet. The kernel receives those that
//! follow. When a session ends, the next beat arrives at the sockets again, so dead services need no attention.

mod beats;
mod doubt;
mod heard;
mod hosts;
mod identities;
mod judge;
mod kernel;
mod notes;
mod rare;
mod session;
mod sources;
mod summary;
mod sweep;
mod timers;
mod warnings;

use std::{
    cmp::Reverse,
    collections::{BTreeSet, BinaryHeap},
    net::IpAddr,
    sync::Arc,
};

use heartprobe_fleet::{Fleet, Part, Service, SharedAddresses, UnknownServices, mix};
use heartprobe_rows::sessions::Sessions;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    host::AGENT,
    session::SilenceLimits,
    verdict::{PingState, State},
};
use probe_common::{
    address::Address,
    index::{ClassIndex, InterfaceIndex, RowIndex, ServiceIndex, TargetIndex},
    row::Row,
};

pub(crate) use self::summary::Summary;
use self::{
    hosts::ServiceHosts,
    identities::IdentityIndex,
    session::ServiceSession,
    sources::SourceIndex,
    sweep::{Expectation, Sweep},
    warnings::{BeatWarning, BeatWarnings},
};
use crate::{context::Context, report::Report};

/// How many beats in a row must be late before the log says so.
const LATE_BEATS: u8 = 3;

/// A change of the directory by which the kernel finds services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryChange {
    /// Beats with this identity belong to this row.
    Insert([u64; 2], RowIndex),
    /// Beats with this identity belong to no service.
    Remove([u64; 2]),
}

/// The heartbeats and sessions of all services of the fleet.
#[derive(Default)]
pub(super) struct Heartbeats {
    known: Vec<Option<ServiceSession>>,
    /// By configured identity.
    names: IdentityIndex,
    /// By [`address_key`], for hosts that use another name.
    addresses: BTreeSet<(u32, ServiceIndex)>,
    /// Services by the identity that such hosts use now.
    aliases: IdentityIndex,
    sources: SourceIndex,
    /// Changes for the kernel, which finds each service by the identity that its beats have now.
    pub(super) directory: Vec<DirectoryChange>,
    checks: BinaryHeap<Reverse<(Moment, ServiceIndex)>>,
    sweep: Sweep,
    /// The interfaces by which beats have arrived at the sockets.
    interfaces: Vec<InterfaceIndex>,
    /// Services with a new session, source, key, failure or announcement, to be judged at once.
    opened: Vec<ServiceIndex>,
    /// The targets with services.
    hosts: ServiceHosts,
    /// Gets the senders of unknown services.
    unknown: UnknownServices,
    /// Which part of the fleet this monitor has, where several share it.
    part: Option<Arc<Part>>,
    /// The addresses at which the fleet lists several hosts.
    shared_addresses: Arc<SharedAddresses>,
    /// Whether the prober has yet to place some services of the newest fleet.
    pub(super) is_incomplete: bool,
    /// Warnings for the log.
    warnings: BeatWarnings,
}

impl Heartbeats {
    /// Creates it without services. `unknown_services` gets the senders of unknown services.
    pub(super) fn new(unknown_services: UnknownServices) -> Self {
        Self {
            unknown: unknown_services,
            ..Self::default()
        }
    }

    /// Begins the change to a new fleet. Each changed service must then be [placed](Self::place).
    pub(super) fn set_fleet(&mut self, fleet: &Fleet) {
        self.part.clone_from(&fleet.part);
        self.sources.shared_names = fleet.shared_names().clone();
        self.shared_addresses = fleet.shared_addresses().clone();
    }

    /// Takes over one service from the fleet. Returns a report if that changes its state.
    pub(super) fn place(
        &mut self,
        context: &Context,
        index: ServiceIndex,
        now: Moment,
    ) -> Option<Report> {
        let service = context.fleet.service(index).and_then(|service| {
            let host = context.fleet.host_of(service)?;
            Some((service, host.address.map(|at| at.ip()), host.class))
        });
        let observed = &context.observed;
        let before = observed.sessions.state(index);
        self.set(
            index,
            service,
            now,
            observed.table.rows(),
            &observed.sessions,
        );
        if let Some((service, _, class)) = service
            && let Some(known) = self.get_mut(index)
        {
            known.beats_from = context.fleet.classes[class.get()].beats_from;
            let sources = context.fleet.beat_sources(service);
            self.set_sources(index, sources, observed.table.rows(), &observed.sessions);
            self.restrict_kernel(context, index);
        }
        let state = observed.sessions.state(index);
        // A service that is found by another identity starts again.
        let (service, ..) = service.filter(|_| state != before)?;
        Some(Report::Opinion {
            target: service.target,
            service: Some(index),
            state,
            cause: Cause::NoResult,
            at: now,
        })
    }

    /// Returns whether a ping can change a target's opinion, although its ping state stays this.
    #[inline]
    pub(super) fn awaits_pings(&self, target: TargetIndex, state: PingState) -> bool {
        self.hosts.get(target).is_some_and(|host| {
            !state.is_well()
                || !host
                    .services
                    .iter()
                    .all(|&service| self.sweep.is_regular(service))
        })
    }

    /// Notes that a target has answered a ping that was `sent` then, and whether raw frames
    /// fail to reach it.
    #[inline]
    pub(super) fn note_answer(&mut self, target: TargetIndex, sent: Moment, needs_sockets: bool) {
        if let Some(host) = self.hosts.get_mut(target) {
            host.answered = sent;
            host.is_restarting = false;
            if std::mem::replace(&mut host.needs_sockets, needs_sockets) != needs_sockets {
                self.opened.extend(&host.services);
            }
        }
    }

    /// Returns whether an announced restart explains the pings that a target has just missed.
    pub(super) fn is_restarting(&self, target: TargetIndex) -> bool {
        self.hosts
            .get(target)
            .is_some_and(|host| host.is_restarting)
    }

    /// Notes that a service is in an announced restart. The agent's restart also covers the pings.
    fn note_restart(&mut self, target: TargetIndex, service: &str) {
        if let Some(host) = self.hosts.get_mut(target) {
            host.is_restarting |= service == AGENT;
        }
    }

    /// Notes that a target's run of missed pings began with one that was `sent` then.
    pub(super) fn note_first_miss(&mut self, target: TargetIndex, sent: Moment) {
        if let Some(host) = self.hosts.get_mut(target) {
            host.missed = sent;
        }
    }

    /// Logs new warnings, and returns the services that must be judged at once.
    pub(super) fn take_opened(&mut self, fleet: &Fleet) -> Vec<ServiceIndex> {
        self.warnings.log(fleet);
        std::mem::take(&mut self.opened)
    }

    pub(super) fn host_of(&self, number: ServiceIndex) -> Option<TargetIndex> {
        Some(self.get(number)?.target)
    }

    /// Returns a service, if there is one with this number.
    fn get(&self, number: ServiceIndex) -> Option<&ServiceSession> {
        self.known.get(number.get())?.as_ref()
    }

    /// Returns the service's session mutably.
    fn get_mut(&mut self, number: ServiceIndex) -> Option<&mut ServiceSession> {
        self.known.get_mut(number.get())?.as_mut()
    }

    /// Adds, changes or removes one service at `now`; `host` is the address of its target. Numbers can come in any order: an
    /// identity that another service has taken over stays with that one.
    fn set(
        &mut self,
        number: ServiceIndex,
        service: Option<(&Service, Option<IpAddr>, ClassIndex)>,
        now: Moment,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let is_same = |known: &ServiceSession, service: &Service| {
            (known.target, known.name) == (service.target, service.identity)
        };
        let stays = match (self.get(number), service) {
            (Some(known), Some((service, ..))) => is_same(known, service),
            _ => false,
        };
        let row = sessions.row(rows, number);
        if !stays {
            self.forget(number, row, sessions);
        }
        let Some((service, address, class)) = service else {
            return;
        };
        if !stays {
            self.add(number, service, now, rows, sessions);
        }
        row.set_class(class);
        if let Some(known) = self.get_mut(number) {
            known.set_policy(service, row.newest_beat().session, now);
            if known.address != address {
                self.set_address(number, address, rows, sessions);
            }
        }
        self.schedule_check(number, now);
    }

    fn add(
        &mut self,
        number: ServiceIndex,
        service: &Service,
        now: Moment,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        if self.known.len() <= number.get() {
            self.known.resize_with(number.get() + 1, || None);
        }
        let mut known = ServiceSession::new(service, now);
        let row = sessions.row(rows, number);
        match sessions.memory(number) {
            Some(memory) => known.resume(memory, row, sessions.lost(number), now),
            None => row.assign_service(service.identity),
        }
        // Carry over only the saved silence. This run counts its own silence from now.
        if let Some(silence) = sessions.silence(rows, number, Moment(0)) {
            known.rare.edit().carried = (silence, Moment(row.newest_beat().at));
        }
        self.known[number.get()] = Some(known);
        self.hosts.add(service.target, number);
        if let Some(other) = self.aliases.get(service.identity) {
            self.drop_alias(other, rows, sessions);
        }
        self.recheck_aliases(service.identity[0]);
        self.names.insert(service.identity, number);
        self.directory.push(DirectoryChange::Insert(
            service.identity,
            sessions.row_index(number),
        ));
    }

    fn forget(&mut self, number: ServiceIndex, row: &Row, sessions: &Sessions) {
        let known = self.known.get_mut(number.get()).and_then(Option::take);
        let Some(known) = known else {
            return;
        };
        self.sweep.expect(number, Expectation::Nothing);
        self.sources.remove(number, &known);
        self.release(number, row.identity());
        if self.names.get(known.name) == Some(number) {
            self.names.remove(known.name);
        }
        if let Some(ip) = known.address {
            self.addresses
                .remove(&(address_key(ip, known.name[1]), number));
        }
        self.hosts.remove(known.target, number);
        sessions.clear(number);
        row.clear();
    }

    /// Sets another address for the host of a service. Services that were found by their address are matched again.
    fn set_address(
        &mut self,
        number: ServiceIndex,
        address: Option<IpAddr>,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        self.drop_alias(number, rows, sessions);
        let Some(known) = self.get_mut(number) else {
            return;
        };
        let [_, service] = known.name;
        if let Some(ip) = std::mem::replace(&mut known.address, address) {
            if address.is_some() && sessions.is_named(number) {
                // The name may belong to another host now. Closing the session brings the next beat
                // to the sockets, where its name is compared again.
                sessions.set_named(number, false);
                sessions.row(rows, number).close_session();
            }
            self.addresses.remove(&(address_key(ip, service), number));
        }
        if let Some(ip) = address {
            for other in self.at(ip, service).collect::<Vec<_>>() {
                self.drop_alias(other, rows, sessions);
            }
            self.addresses.insert((address_key(ip, service), number));
        }
    }

    /// Returns the services with this identity on hosts at this address.
    fn at(&self, ip: IpAddr, service: u64) -> impl Iterator<Item = ServiceIndex> + '_ {
        let key = address_key(ip, service);
        let alike = self.addresses.range((key, ServiceIndex(0))..);
        let alike = alike.map_while(move |&(found, number)| (found == key).then_some(number));
        alike.filter(move |&number| {
            self.get(number)
                .is_some_and(|known| (known.address, known.name[1]) == (Some(ip), service))
        })
    }

    /// Binds a service to another identity: its host was found by its address, and uses this name.
    fn set_alias(
        &mut self,
        number: ServiceIndex,
        identity: [u64; 2],
        rows: &[Row],
        sessions: &Sessions,
    ) {
        if let Some(other) = self.aliases.get(identity) {
            self.drop_alias(other, rows, sessions);
        }
        let row = sessions.row(rows, number);
        self.release(number, row.identity());
        row.close_session();
        row.set_identity(identity);
        self.aliases.insert(identity, number);
        self.directory.push(DirectoryChange::Insert(
            identity,
            sessions.row_index(number),
        ));
    }

    /// Binds a service to its configured identity again.
    fn drop_alias(&mut self, number: ServiceIndex, rows: &[Row], sessions: &Sessions) {
        let row = sessions.row(rows, number);
        let Some(name) = self.get(number).map(|known| known.name) else {
            return;
        };
        if row.identity() == name {
            return;
        }
        self.release(number, row.identity());
        row.close_session();
        row.set_identity(name);
        if self.names.get(name) == Some(number) {
            self.directory
                .push(DirectoryChange::Insert(name, sessions.row_index(number)));
        }
    }

    /// Removes an identity from a service, unless it already belongs to another one.
    fn release(&mut self, number: ServiceIndex, identity: [u64; 2]) {
        let owner = self.aliases.get(identity);
        if owner.or_else(|| self.names.get(identity)) != Some(number) {
            return;
        }
        self.aliases.remove(identity);
        self.directory.push(DirectoryChange::Remove(identity));
    }

    /// Notes that a service, which was in state `before`, is judged at `now`: updates its lost beats, and warns if beats come
    /// less often than they should, or if a second sender has ended.
    fn watch(
        &mut self,
        service: ServiceIndex,
        row: &Row,
        before: State,
        limits: SilenceLimits,
        sessions: &Sessions,
        now: Moment,
    ) {
        let Some(Some(known)) = self.known.get_mut(service.get()) else {
            return;
        };
        let newest = row.newest_beat();
        let at = Moment(newest.at);
        let checked = std::mem::replace(&mut known.checked, at);
        known.settle(newest, now);
        known.follow_sender_time(row);
        sessions.set_lost(service, known.lost(row));
        if let Some(duplicate) = known.rare.take_ended_duplicate(limits.timeout, now)
            && duplicate.reported
        {
            let source = duplicate.source;
            self.warnings
                .add(BeatWarning::DuplicateEnded { service, source }, now);
        }
        if at == checked {
            return;
        }
        let is_next = checked != Moment(0) && newest.seq == known.checked_seq.wrapping_add(1);
        let is_slow = is_next && matches!(before, State::Critical | State::Dead);
        known.slow = if is_slow {
            known.slow.saturating_add(1)
        } else {
            0
        };
        if known.has_failed(newest) {
            // These beats end a failure, not a silence.
            known.slow = 0;
        }
        known.checked_seq = newest.seq;
        if known.slow >= LATE_BEATS {
            let warning = BeatWarning::Slow {
                service,
                interval: at.since(checked),
                expected: limits.interval,
            };
            self.warnings.add(warning, now);
        }
    }

    /// Returns whether the newest beat of a service, in this row, reported a failure.
    fn has_failed(&self, number: ServiceIndex, row: &Row) -> bool {
        self.get(number)
            .is_some_and(|known| known.has_failed(row.newest_beat()))
    }
}

/// Returns a hash of a host's address and a service's identity, to save memory.
fn address_key(ip: IpAddr, service: u64) -> u32 {
    let Address([high, low]) = ip.into();
    mix(mix(high ^ service) ^ low) as u32
}

#[cfg(test)]
mod tests;
