//! The services that send beats: their identities, their sessions, and when each is judged next.
//!
//! The first beat of a sender always arrives at the sockets, since its session is not open yet. The kernel receives those that
//! follow. When a session ends, the next beat arrives at the sockets again, so dead services need no attention.

mod beats;
mod doubt;
mod heard;
mod hosts;
mod judge;
mod kernel;
mod known;
mod links;
mod namesakes;
mod notes;
mod owners;
mod rare;
mod session;
mod summary;
mod sweep;
mod timers;
mod warnings;

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
    net::IpAddr,
};

use heartprobe_fleet::{BeatSources, Fleet, Service, UnknownServices};
use heartprobe_rows::sessions::Sessions;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    host::AGENT,
    session::SilenceLimits,
    verdict::{PingState, State},
};
use probe_common::{
    index::{ClassIndex, InterfaceIndex, ServiceIndex, TargetIndex},
    row::Row,
};

pub use self::owners::DirectoryChange;
pub(crate) use self::summary::Summary;
use self::{
    hosts::ServiceHosts,
    known::KnownServices,
    owners::BeatOwners,
    session::ServiceSession,
    sweep::{Expectation, Sweep},
    warnings::{BeatWarning, BeatWarnings},
};
use crate::{context::Context, report::Report};

/// How many beats in a row must be late before the log says so.
const LATE_BEATS: u8 = 3;

/// The heartbeats and sessions of all services of the fleet.
#[derive(Default)]
pub(super) struct Heartbeats {
    known: KnownServices,
    owners: BeatOwners,
    checks: BinaryHeap<Reverse<(Moment, ServiceIndex)>>,
    /// The services that await a check since they were placed, with that time. Timers get most
    /// turns, so that a million placed services delay no verdict.
    placed: VecDeque<(Moment, ServiceIndex)>,
    /// How many timers have been served since `placed` had its turn.
    timers_in_a_row: u8,
    sweep: Sweep,
    /// The interfaces by which beats have arrived at the sockets.
    interfaces: Vec<InterfaceIndex>,
    /// Services with a new session, source, key, failure or announcement, to be judged at once.
    opened: Vec<ServiceIndex>,
    /// The targets with services.
    hosts: ServiceHosts,
    /// Gets the senders of unknown services.
    unknown: UnknownServices,
    /// Whether the prober has yet to place some services of the newest fleet.
    pub(super) is_incomplete: bool,
    /// Warnings for the log.
    warnings: BeatWarnings,
}

impl Heartbeats {
    /// Creates it without services. `unknown_services` gets the senders of unknown services.
    pub(super) fn new(unknown_services: UnknownServices) -> Self {
        Self { unknown: unknown_services, ..Self::default() }
    }

    /// Begins the change to a new fleet. Each changed target must then be
    /// [taken over](Self::take_over_host), and its changed services [placed](Self::place).
    pub(super) fn set_fleet(&mut self, fleet: &Fleet) {
        self.owners.set_fleet(fleet);
        self.hosts.set_fleet(fleet);
    }

    /// Gives a target the services that it has in the new fleet. Targets come in ascending order.
    pub(super) fn take_over_host(&mut self, target: TargetIndex) {
        self.hosts.take_over(target);
    }

    /// Ends the change to a new fleet.
    pub(super) fn settle(&mut self) {
        self.hosts.settle();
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
        self.set(index, service, now, observed.table.rows(), &observed.sessions);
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
        let is_quiet = |&service| state.is_well() && self.sweep.is_regular(service);
        !self.hosts.services(target).iter().all(is_quiet)
    }

    /// Notes that a target has answered a ping that was `sent` then, and whether raw frames
    /// fail to reach it.
    #[inline]
    pub(super) fn note_answer(&mut self, target: TargetIndex, sent: Moment, needs_sockets: bool) {
        if let Some(host) = self.hosts.get_mut(target) {
            host.answered = sent;
            self.hosts.restarting.remove(target);
            if self.hosts.need_sockets.contains(target) != needs_sockets {
                if needs_sockets {
                    self.hosts.need_sockets.insert(target);
                } else {
                    self.hosts.need_sockets.remove(target);
                }
                self.opened.extend(self.hosts.services(target));
            }
        }
    }

    /// Returns whether an announced restart explains the pings that a target has just missed.
    pub(super) fn is_restarting(&self, target: TargetIndex) -> bool {
        self.hosts.restarting.contains(target)
    }

    /// Notes that a service is in an announced restart. The agent's restart also covers the pings.
    fn note_restart(&mut self, target: TargetIndex, service: &str) {
        if service == AGENT {
            self.hosts.restarting.insert(target);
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

    /// Takes the changes of the kernel's directory since the last call.
    pub(super) fn take_directory_changes(&mut self) -> Vec<DirectoryChange> {
        std::mem::take(&mut self.owners.directory)
    }

    pub(super) fn host_of(&self, number: ServiceIndex) -> Option<TargetIndex> {
        Some(self.get(number)?.target)
    }

    /// Returns a service, if there is one with this number.
    fn get(&self, number: ServiceIndex) -> Option<&ServiceSession> {
        self.known.get(number)
    }

    /// Returns the service's session mutably.
    fn get_mut(&mut self, number: ServiceIndex) -> Option<&mut ServiceSession> {
        self.known.get_mut(number)
    }

    /// Adds, changes or removes one service at `now`, with the address and the class of its target.
    /// Numbers can come in any order: an identity that another service has taken over stays with
    /// that one.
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
            self.forget(number, rows, sessions);
        }
        let Some((service, address, class)) = service else {
            return;
        };
        if !stays {
            self.add(number, service, now, rows, sessions);
        }
        row.set_class(class);
        if let Some(known) = self.get_mut(number) {
            known.set_policy(service, row.newest_beat(), now);
            if known.address() != address {
                self.set_address(number, address, rows, sessions);
            }
        }
        self.check_placed(number, now);
    }

    fn add(
        &mut self,
        number: ServiceIndex,
        service: &Service,
        now: Moment,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let mut known = ServiceSession::new(service, now);
        let row = sessions.row(rows, number);
        if sessions.is_heard(number) {
            known.epoch = sessions.epoch(number);
            known.details = sessions.details(number);
            known.resume(row, sessions.lost(number), now);
        } else {
            row.assign_service(service.identity);
        }
        // Carry over only the saved silence. This run counts its own silence from now.
        if let Some(silence) = sessions.silence(rows, number, Moment(0)) {
            known.rare.edit().carried = (silence, Moment(row.newest_beat().at));
        }
        self.known.insert(number, known);
        let services = self.known.view(rows, sessions);
        self.owners.add(number, service.identity, services);
        // A target now has the name of these senders, so their next beats must come to the sockets.
        for other in self.owners.aliases_of(service.identity[0], services) {
            if let Some(known) = self.known.get_mut(other) {
                known.set_arrival(None);
                self.opened.push(other);
            }
        }
    }

    fn forget(&mut self, number: ServiceIndex, rows: &[Row], sessions: &Sessions) {
        self.owners.remove(number, self.known.view(rows, sessions));
        if self.known.remove(number).is_none() {
            return;
        }
        self.sweep.expect(number, Expectation::Nothing);
        sessions.clear(number);
        sessions.row(rows, number).clear();
    }

    /// Sets another address for the host of a service.
    fn set_address(
        &mut self,
        number: ServiceIndex,
        address: Option<IpAddr>,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let Some(known) = self.get_mut(number) else {
            return;
        };
        let before = known.replace_address(address);
        if before.is_some() && address.is_some() && sessions.is_named(number) {
            // The name may belong to another host now. Closing the session brings the next beat
            // to the sockets, where its name is compared again.
            sessions.set_named(number, false);
            sessions.row(rows, number).close_session();
        }
        let services = self.known.view(rows, sessions);
        self.owners.move_service(number, services);
    }

    /// Sets the sources of a service that [`Self::set`] has placed.
    fn set_sources(
        &mut self,
        number: ServiceIndex,
        sources: BeatSources,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let services = self.known.view(rows, sessions);
        self.owners.remove_sources(number, services);
        if let Some(known) = self.known.get_mut(number) {
            if known.rare.sources != sources {
                known.rare.edit().sources = sources;
            }
            self.owners.add_sources(number, known);
        }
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
        let Some(known) = self.known.get_mut(service) else {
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
            self.warnings.add(BeatWarning::DuplicateEnded { service, source }, now);
        }
        if at == checked {
            return;
        }
        let is_next = checked != Moment(0) && newest.seq == known.checked_seq.wrapping_add(1);
        let is_slow = is_next && matches!(before, State::Critical | State::Dead);
        known.slow = if is_slow { known.slow.saturating_add(1) } else { 0 };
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
        self.get(number).is_some_and(|known| known.has_failed(row.newest_beat()))
    }
}

#[cfg(test)]
mod tests;
