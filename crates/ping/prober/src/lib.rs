//! The prober: sends the scheduled pings, and forms this monitor's opinions from the answers. It does no I/O: an [`Engine`] sends
//! and receives, a [`Clock`] gives the time, and a driver calls [`Prober::turn`].
//!
//! Each turn reads what was received, sends the retries and pings that are due, and judges the
//! pings whose timeout has ended and the services that are due; silent targets then get their
//! confirming pings. The order matters: after a stall, pongs that waited in the sockets, with the
//! kernel's time, are read before their pings are judged. So a stall raises no false alarm.

#![forbid(unsafe_code)]

mod changes;
mod confirm;
mod connections;
mod deaths;
mod detours;
mod figures;
mod fitness;
mod hosts;
mod judge;
mod on_link;
mod opinion;
mod pace;
mod parents;
mod paths;
mod pauses;
mod retries;
mod rivals;
mod rotation;
mod schedule;
mod send;
mod services;
mod sessions;
mod share;
mod warnings;
mod witnesses;

use std::{hint::black_box, net::SocketAddr, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, UnknownServices};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::network::{FrameLoss, Link};
use heartprobe_os::clock::Clock;
use heartprobe_rows::{
    Observed,
    engine::{Engine, EngineError},
    outages::{Interface, LocalOutages},
    rejections::Rejections,
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{cause::Cause, heard_beat::HeardBeat, verdict::State};
use probe_common::{
    index::{InterfaceIndex, ServiceIndex, TargetIndex},
    maps,
    ports::Ports,
    row::Row,
};

use self::{
    changes::PendingChanges, confirm::Confirmations, deaths::PendingDeaths, fitness::Fitness,
    on_link::WaitingPings, pace::Pace, pauses::ExcusedTargets, retries::Retries, send::Pings,
    services::Services, witnesses::Witnesses,
};
pub use self::{
    on_link::vacant_request_rate, rotation::ports_used, services::DirectoryChange,
    share::ProberShare,
};
use crate::schedule::Schedule;

/// How long after its timeout a ping is judged. Its pong may have arrived in time and still be passing through this machine.
const GRACE: Duration = Duration::from_millis(5);

/// How long verdicts may wait for a turn that also sends pings. Otherwise each slot of the schedule would wake the loop twice: for its
/// pings, and a timeout later for their verdicts.
const JUDGE_DELAY: Duration = Duration::from_millis(32);

/// The same for pings that change no opinion, and are only counted. It covers the longest tick of the schedule.
const COUNT_DELAY: Duration = Duration::from_millis(100);

/// The longest time between two turns. The loop must show that it is alive, even if there is nothing to do.
const IDLE: Duration = Duration::from_millis(200);

/// How often a new prober checks whether the others have released its targets.
const SHARE_INTERVAL: Duration = Duration::from_millis(1);

/// Reports of the prober, in order.
#[derive(Clone, Debug)]
pub enum Report {
    /// From now on, the numbers of targets, services and groups are those of this fleet. Targets in both fleets keep their
    /// number; a removed one can still be reported for a moment.
    Fleet(Arc<Fleet>),
    /// This monitor's opinion of a target or of a service has changed.
    Opinion {
        /// The target.
        target: TargetIndex,
        /// The service, if the opinion is about one.
        service: Option<ServiceIndex>,
        /// The new state.
        state: State,
        /// The reason.
        cause: Cause,
        /// When it changed.
        at: Moment,
    },
    /// A target that stays critical is known to be alive from now on. Other monitors have to know that.
    Alive {
        /// The target.
        target: TargetIndex,
        /// How it is known.
        cause: Cause,
        /// Since when.
        at: Moment,
    },
    /// Another monitor of the cluster has to know this beat.
    Beat {
        /// The number of the other monitor.
        to: usize,
        /// The beat.
        beat: HeardBeat,
    },
}

/// A prober.
pub struct Prober {
    // Results for other threads.
    observed: Arc<Observed>,
    metrics: Arc<MonitorMetrics>,
    reports: Vec<Report>,

    // What to probe.
    ports: Ports,
    fleet: Arc<Fleet>,
    classes: Arc<[maps::ProbePolicy]>,
    share: ProberShare,
    changes: PendingChanges,

    // Sending and judging.
    schedule: Schedule,
    pings: Pings,
    waiting: WaitingPings,
    follow_ups: FollowUps,
    services: Services,

    // Whether this machine can send and receive.
    links: Vec<Link>,
    /// The interface of each next hop.
    interfaces: Arc<[InterfaceIndex]>,
    outages: LocalOutages,
    fitness: Fitness,
    pace: Pace,
}

/// The checks between a target's first missed ping and its verdict.
#[derive(Default)]
struct FollowUps {
    confirmations: Confirmations,
    retries: Retries,
    witnesses: Witnesses,
    rejections: Rejections,
    deaths: PendingDeaths,
    detours: detours::Detours,
    excused: ExcusedTargets,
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
            observed,
            metrics,
            ports,
            fleet: Arc::default(),
            schedule: Schedule::new(),
            pings: Pings::default(),
            waiting: WaitingPings::default(),
            follow_ups: FollowUps::default(),
            outages: LocalOutages::default(),
            fitness: Fitness::default(),
            pace: Pace::new(now),
            services: Services::new(unknown_services),
            classes: Arc::default(),
            links: Vec::new(),
            changes: PendingChanges::default(),
            share,
            interfaces: Arc::default(),
            reports: Vec::new(),
        }
    }

    /// Sets the links that targets are reached through, and the interface of each next hop.
    pub fn set_links(&mut self, links: Vec<Link>, interfaces: Arc<[InterfaceIndex]>) {
        (self.links, self.interfaces) = (links, interfaces);
    }

    /// Sets all interfaces of this machine at `now`: pongs and beats can arrive by any of them.
    pub fn set_interfaces(&mut self, interfaces: &[Interface], now: Moment) {
        self.outages.set_interfaces(interfaces, now);
        if interfaces.iter().any(|interface| interface.is_lossy) {
            self.fitness.lose(now);
        }
    }

    /// Notes frames that an interface of this machine has dropped.
    pub fn lose_frames(&mut self, loss: FrameLoss) {
        self.outages.lose_frames(loss);
    }

    /// Does everything that is due. It takes trait objects, so that it is compiled here, with the optimization level of this crate.
    ///
    /// # Errors
    /// If the engine cannot continue.
    pub fn turn(&mut self, engine: &mut dyn Engine, clock: &dyn Clock) -> Result<(), EngineError> {
        let now = clock.monotonic();
        if let Some(pause) = self.outages.measure_turn(now, clock.boot_time()) {
            self.forget_misses(pause, now);
        }
        self.change(now);
        // The fleet before the first one has no group.
        self.services.is_incomplete = !self.has_settled() || self.fleet.groups.is_empty();
        if !self.services.is_incomplete {
            let prober = self.share.prober;
            self.observed
                .probers
                .set_settled(prober, self.fleet.version);
        }

        let observed = self.observed.clone();
        let (rows, classes) = (observed.table.rows(), self.classes.clone());
        let progress = engine.receive(&observed.table, &classes, &mut |beat, arrival| {
            if let Some(receiver) = observed.beat_receiver.get()
                && let Some(answer) = receiver.receive_beat(beat, arrival)
            {
                return answer;
            }
            self.services
                .receive(beat, arrival, rows, &observed.sessions)
        })?;
        let now = clock.monotonic();
        self.overflow(&progress.overflows, now);
        for ping in progress.rejected {
            self.follow_ups
                .rejections
                .add(ping, address(&rows[ping.target]), now);
        }
        // Before all judgements, which can take longer than the schedule allows.
        self.retry(now, engine, clock)?;
        self.ping(now, engine, clock)?;
        let now = clock.monotonic();
        self.judge_opened(progress.beats_until);
        self.ask_witnesses(engine, now);
        if self.evaluate(progress.pongs_until, now) {
            let took = clock.monotonic() - now;
            self.metrics.pings.evaluation.observe(seconds(took));
        }
        for ended in engine.ended_connections()? {
            self.end_connection(ended, now);
        }
        self.record_deferred(engine.overdue_replies(), progress.pongs_until);
        self.judge_sessions(progress.beats_until);
        self.judge_deaths(progress.beats_until, now);

        self.confirm(progress.pongs_until, engine, clock)?;
        self.check_fitness(now);
        Ok(())
    }

    /// Returns when the next turn is due at the latest, after a turn at `now`.
    pub fn next_turn(&self, now: Moment) -> Moment {
        if !self.has_settled() {
            return if self.awaits_targets() {
                now + SHARE_INTERVAL
            } else {
                now
            };
        }
        let turns = [
            self.schedule.next_due(),
            self.pings
                .flights
                .next_end()
                .map(|end| end + GRACE + COUNT_DELAY),
            self.follow_ups.confirmations.next_turn(),
            self.follow_ups.retries.next_turn(self.schedule.next_due()),
            self.waiting.next_turn(now),
            self.services.next_check(),
            self.follow_ups.witnesses.next_turn(now),
        ];
        let next = turns.into_iter().flatten().fold(now + IDLE, Moment::min);
        let ended_by = next.saturating_sub(nanos(GRACE + JUDGE_DELAY));
        let end = self
            .pings
            .flights
            .first_end(ended_by, |flight| self.is_urgent(flight));
        end.map_or(next, |end| end + GRACE + JUDGE_DELAY)
    }

    /// Takes the reports since the last call.
    pub fn take_reports(&mut self) -> Vec<Report> {
        std::mem::take(&mut self.reports)
    }

    /// Takes the changes of the kernel's directory of services since the last call.
    pub fn take_directory_changes(&mut self) -> Vec<DirectoryChange> {
        std::mem::take(&mut self.services.directory)
    }
}

/// Loads rows and states into the CPU's cache side by side, which is faster than one after the other.
fn prefetch(observed: &Observed, targets: impl Iterator<Item = TargetIndex>) {
    let rows = observed.table.rows();
    for target in targets {
        black_box(rows[target].sent());
        black_box(observed.target_states.get(target));
    }
}

/// Returns where the pings of a target go.
fn address(row: &Row) -> Option<SocketAddr> {
    let (address, port) = row.address()?;
    Some(SocketAddr::new(address.ip(), port))
}

fn seconds(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}

#[cfg(test)]
mod tests;
