//! The prober: sends the scheduled pings, and forms this monitor's opinions from the answers. It does no I/O: an [`Engine`] sends
//! and receives, a [`Clock`] gives the time, and a driver calls [`Prober::turn`].
//!
//! Each turn reads what was received, sends the retries and pings that are due, and judges the
//! pings whose timeout has ended and the services that are due; silent targets then get their
//! confirming pings. The order matters: after a stall, pongs that waited in the sockets, with the
//! kernel's time, are read before their pings are judged. So a stall raises no false alarm.
//!
//! The stages of a turn are methods of [`Prober`], in `changes`, `receiving`, `sending` and
//! `judging`. The other modules do not see the prober: they own their state, and read a shared
//! `Context`.

#![forbid(unsafe_code)]

mod changes;
mod context;
mod follow_ups;
mod heartbeats;
mod interruptions;
mod judging;
mod ping_reason;
mod ports;
mod receiving;
mod report;
mod schedule;
mod sending;
mod share;
mod timing;

use std::{sync::Arc, time::Duration};

use heartprobe_fleet::UnknownServices;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::network::{FrameLoss, Link};
use heartprobe_os::clock::Clock;
use heartprobe_rows::{
    Observed,
    engine::{Engine, EngineError, EngineProgress},
    outages::Interface,
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::heard_beat::HeardBeat;
use probe_common::{
    index::{InterfaceIndex, RowIndex, ServiceIndex, TargetIndex},
    ports::Ports,
};

use self::{
    changes::PendingChanges,
    context::{Context, address},
    follow_ups::FollowUps,
    heartbeats::Heartbeats,
    judging::{DeferredResults, ExcusedTargets, Fitness},
    ports::PortChooser,
    sending::{Pace, Pings, WaitingPings},
    timing::{COUNT_DELAY, GRACE, IDLE, JUDGE_DELAY},
};
pub use self::{
    heartbeats::DirectoryChange, ports::ports_used, report::Report, sending::vacant_request_rate,
    share::ProberShare,
};

/// How often a new prober checks whether the others have released its targets.
const SHARE_INTERVAL: Duration = Duration::from_millis(1);

/// A prober.
pub struct Prober {
    context: Context,
    changes: PendingChanges,
    reports: Vec<Report>,

    // Sending.
    pings: Pings,
    waiting: WaitingPings,
    ports: PortChooser,
    pace: Pace,

    // Judging.
    follow_ups: FollowUps,
    heartbeats: Heartbeats,
    /// Until when the last turn has read the beats. A later overflow began after that.
    beats_read_until: Moment,
    deferred: DeferredResults,
    excused: ExcusedTargets,
    fitness: Fitness,
}

impl Prober {
    /// Creates a prober without targets, which sends from these ports. It starts at `now`. `unknown_services` gets the senders of
    /// beats that have a valid tag but are not known.
    pub fn new(
        observed: Arc<Observed>,
        metrics: Arc<MonitorMetrics>,
        ports: Ports,
        unknown_services: UnknownServices,
        share: ProberShare,
        now: Moment,
    ) -> Self {
        Self {
            context: Context::new(observed, metrics, ports, share),
            changes: PendingChanges::default(),
            reports: Vec::new(),
            pings: Pings::default(),
            waiting: WaitingPings::default(),
            ports: PortChooser::new(ports),
            pace: Pace::new(now),
            follow_ups: FollowUps::default(),
            heartbeats: Heartbeats::new(unknown_services),
            beats_read_until: now,
            deferred: DeferredResults::default(),
            excused: ExcusedTargets::default(),
            fitness: Fitness::default(),
        }
    }

    /// Sets the links that targets are reached through, and the interface of each next hop.
    pub fn set_links(&mut self, links: Vec<Link>, interfaces: Arc<[InterfaceIndex]>) {
        self.context.links = links;
        self.context.interfaces = interfaces;
    }

    /// Sets all interfaces of this machine at `now`: pongs and beats can arrive by any of them.
    pub fn set_interfaces(&mut self, interfaces: &[Interface], now: Moment) {
        self.context.outages.set_interfaces(interfaces, now);
        // A command that reports on its own pings shows a silent host at once, as `ping` does.
        if self.context.observed.ping_listener.get().is_some() {
            self.context.outages.skip_trials();
        }
        if interfaces.iter().any(|interface| interface.is_lossy) {
            self.fitness.lose(now);
        }
    }

    /// Notes frames that an interface of this machine has dropped.
    pub fn lose_frames(&mut self, loss: FrameLoss) {
        self.context.outages.lose_frames(loss);
    }

    /// Notes that the last [interfaces](Self::set_interfaces) were read at `at` or later.
    pub fn set_links_checked(&mut self, at: Moment) {
        self.follow_ups.deaths.checked = Some(at);
    }

    /// Returns whether a death was found since the last call, so that the links have to be read again.
    pub fn take_link_check_request(&mut self) -> bool {
        std::mem::take(&mut self.follow_ups.deaths.needs_check)
    }

    /// Sends a service's newest beat to another monitor of the cluster, because the two disagree on whether the service has failed.
    pub fn tell_beat(&mut self, to: usize, service: ServiceIndex, now: Moment) {
        let rows = self.context.observed.table.rows();
        let sessions = &self.context.observed.sessions;
        let beat = self.heartbeats.newest_beat(service, rows, sessions, now);
        self.reports.extend(beat.map(|beat| Report::Beat { to, beat }));
    }

    /// Processes the newest beat of a service that another monitor has sent because of such a disagreement.
    pub fn hear_beat(&mut self, from: usize, beat: &HeardBeat, now: Moment) {
        let rows = self.context.observed.table.rows();
        let sessions = &self.context.observed.sessions;
        let newer = self.heartbeats.compare_beat(beat, rows, sessions, now);
        self.reports.extend(newer.map(|beat| Report::Beat { to: from, beat }));
    }

    /// Does everything that is due. It takes trait objects, so that it is compiled here, with the optimization level of this crate.
    ///
    /// # Errors
    /// If the engine cannot continue.
    pub fn turn(&mut self, engine: &mut dyn Engine, clock: &dyn Clock) -> Result<(), EngineError> {
        let now = clock.monotonic();
        self.excuse_pause(now, clock.boot_time());
        self.change(now);
        let read = self.receive(engine)?;

        let now = clock.monotonic();
        self.record_errors(&read, now);
        // Before all judgements, which can take longer than the schedule allows.
        self.retry(now, engine, clock)?;
        self.ping(now, engine, clock)?;

        let now = clock.monotonic();
        self.context.poll_replies(now);
        self.judge_opened(read.beats_until);
        self.ask_witnesses(engine, now);
        self.judge_pings(read.pongs_until, now, clock);
        self.judge_connections(engine, now)?;
        self.deferred.record(&self.context, engine.overdue_replies(), read.pongs_until);
        self.judge_sessions(read.beats_until);
        self.judge_deaths(read.beats_until, now);

        self.confirm(read.pongs_until, engine, clock)?;
        self.try_first_ports(now, engine, clock)?;
        self.check_fitness(now);
        Ok(())
    }

    /// Records the overflows of sockets, and the ICMP errors.
    fn record_errors(&mut self, read: &EngineProgress, now: Moment) {
        let read_before = std::mem::replace(&mut self.beats_read_until, read.beats_until);
        for &port in &read.overflows {
            if self.context.ports.is_for_beats(port.number) {
                self.context.interruptions.overflow(port, read_before, now);
            }
            self.context.outages.overflow(port, now);
            self.fitness.overflow(&self.context, port, now);
        }
        for &ping in &read.rejected {
            if ping.proves_life && self.context.outages.awaits_replies(now) {
                self.context.note_reply(ping.target, now);
            }
            let to = address(self.context.row(ping.target));
            self.follow_ups.rejections.add(ping, to, now);
        }
    }

    /// Updates the monitor's fitness. With each measurement of the pace, it also frees the memory
    /// that a peak has left.
    fn check_fitness(&mut self, now: Moment) {
        if self.pace.check(&self.context, now) {
            self.pings.flights.shrink();
            self.heartbeats.shrink();
            self.follow_ups.confirmations.shrink();
            self.ports.expire(now);
            self.follow_ups.subnets.expire(now);
        }
        self.fitness.check(&self.context, self.pace.is_behind(), now);
    }

    /// Returns when the next turn is due at the latest, after a turn at `now`.
    pub fn next_turn(&self, now: Moment) -> Moment {
        if !self.has_settled() {
            return if self.awaits_targets() { now + SHARE_INTERVAL } else { now };
        }
        let turns = [
            self.context.schedule.next_due(),
            self.pings.flights.next_end().map(|end| end + GRACE + COUNT_DELAY),
            self.follow_ups.confirmations.next_turn(),
            self.follow_ups.retries.next_turn(self.context.schedule.next_due()),
            self.follow_ups.subnets.next_turn(),
            self.waiting.next_turn(now),
            self.heartbeats.next_check(),
            self.follow_ups.witnesses.next_turn(now),
        ];
        let next = turns.into_iter().flatten().fold(now + IDLE, Moment::min);
        let ended_by = next.saturating_sub(nanos(GRACE + JUDGE_DELAY));
        let end = self.pings.flights.first_end(ended_by, |flight| self.is_urgent(flight));
        end.map_or(next, |end| end + GRACE + JUDGE_DELAY)
    }

    /// Takes the reports since the last call.
    pub fn take_reports(&mut self) -> Vec<Report> {
        std::mem::take(&mut self.reports)
    }

    /// Returns the host of the service with this row.
    pub fn host_of(&self, row: RowIndex) -> Option<TargetIndex> {
        let first = self.context.observed.sessions.row_index(ServiceIndex(0));
        self.heartbeats.host_of(ServiceIndex(row.0 - first.0))
    }

    /// Takes the changes of the kernel's directory of services since the last call.
    pub fn take_directory_changes(&mut self) -> Vec<DirectoryChange> {
        self.heartbeats.take_directory_changes()
    }
}

#[cfg(test)]
mod tests;
