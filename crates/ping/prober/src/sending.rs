//! Sends the pings that are due, and records which of them left.

mod on_link;
mod pace;

use foldhash::HashMap;
use heartprobe_fleet::mix;
use heartprobe_os::clock::Clock;
use heartprobe_rows::{
    engine::{Engine, EngineError},
    in_flight::{Departure, PingsInFlight},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::Outcome;
use probe_common::index::TargetIndex;

pub use self::on_link::vacant_request_rate;
pub(crate) use self::{on_link::WaitingPings, pace::Pace};
use crate::{
    Prober,
    context::{prefetch, set_round},
    follow_ups::Extra,
    ping_reason::PingReason,
    ports::Choice,
    timing::seconds,
};

/// Pings for one call of the engine: few enough that one timestamp is right for all.
const BATCH: usize = 1024;

/// The pings between the schedule and their timeout.
#[derive(Default)]
pub(super) struct Pings {
    pub(super) flights: PingsInFlight,
    /// The connections in flight that were not scheduled, by target and sequence number.
    pub(super) extra_connections: HashMap<(TargetIndex, u32), PingReason>,
    /// The choices that pings of the current batch take with them.
    choices: HashMap<TargetIndex, Choice>,
    /// Buffers for the pings of one turn and their departures.
    targets: Vec<TargetIndex>,
    departures: Vec<Departure>,
}

impl Prober {
    /// Sends every ping that is due at `now`, with the retries and trials that wait for them.
    pub(super) fn ping(
        &mut self,
        now: Moment,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        let mut due = std::mem::take(&mut self.pings.targets);
        let mut first = None;
        self.context.schedule.due(now, |target, at| {
            first.get_or_insert(at);
            due.push(target);
        });
        if let Some(first) = first {
            self.context.metrics.pings.lag.observe(seconds(now.since(first)));
        }
        self.waiting.admit_scheduled(&self.context, &mut due, now);
        for target in std::mem::take(&mut self.waiting.unsent) {
            self.unsent(target, PingReason::Schedule, now);
        }
        if let Some(listener) = self.context.observed.ping_listener.get() {
            let rows = self.context.observed.table.rows();
            due.retain(|&target| rows[target].address().is_none() || listener.admit(target, now));
        }
        let held = self.follow_ups.subnets.release(&self.context, &due, now);
        self.send(&held.urgent, PingReason::Retry, engine, clock)?;
        for batch in due.chunks_mut(BATCH) {
            // A policer drops the end of a burst, which must not always hold the same targets.
            batch.rotate_left(mix(now.0) as usize % batch.len());
            self.send(batch, PingReason::Schedule, engine, clock)?;
        }
        due.clear();
        self.pings.targets = due;
        self.send(&held.early, PingReason::Retry, engine, clock)?;
        self.send_trials(held.trials, now, engine, clock)
    }

    /// Sends the retries that are due at `now`.
    pub(super) fn retry(
        &mut self,
        now: Moment,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        let retries = &mut self.follow_ups.retries;
        let rejections = &self.follow_ups.rejections;
        let due = retries.take_due(
            &self.context,
            rejections,
            &mut self.follow_ups.subnets,
            self.pace.is_behind(),
            now,
        );
        self.send(&due, PingReason::Retry, engine, clock)
    }

    /// Sends the confirming pings that are due. All pongs until `read_until` have been read.
    pub(super) fn confirm(
        &mut self,
        read_until: Moment,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        self.follow_ups.suspect_silent(&self.context, read_until);
        let confirmations = &mut self.follow_ups.confirmations;
        let due = confirmations.take_due(&self.context, clock.monotonic());
        self.send(&due, PingReason::Confirmation, engine, clock)
    }

    /// Sends the trials that are due.
    pub(super) fn try_first_ports(
        &mut self,
        now: Moment,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        let context = &self.context;
        let subnets = &mut self.follow_ups.subnets;
        let mut due = self.ports.take_trial_candidates(now);
        due.retain(|&target| {
            let host = context.host(target);
            let is_wanted = context.schedule.has(target) && self.ports.wants_trial(host, now);
            let waits = is_wanted && subnets.is_lossy(host.row);
            if waits {
                subnets.hold(context, target, Extra::Trial, now + host.class.interval / 10);
            }
            is_wanted && !waits
        });
        self.send_trials(due, now, engine, clock)
    }

    /// Sends trials, as far as retries leave any budget.
    fn send_trials(
        &mut self,
        mut due: Vec<TargetIndex>,
        now: Moment,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        let context = &self.context;
        let retries = &mut self.follow_ups.retries;
        due.sort_unstable();
        due.dedup();
        due.retain(|&target| {
            !self.pace.is_behind()
                && self.ports.wants_trial(context.host(target), now)
                && retries.grant_trial(context, now)
        });
        // The targets stay on their ports.
        let rounds: Vec<_> = due.iter().map(|&target| context.row(target).round()).collect();
        self.send(&due, PingReason::Trial, engine, clock)?;
        for (target, round) in due.into_iter().zip(rounds) {
            self.context.row(target).set_round(round);
        }
        Ok(())
    }

    /// Sends a ping to each of these targets.
    fn send(
        &mut self,
        targets: &[TargetIndex],
        reason: PingReason,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        if targets.is_empty() {
            return Ok(());
        }
        prefetch(&self.context.observed, targets.iter().copied());
        let mut departures = std::mem::take(&mut self.pings.departures);
        let mut unreached = targets.to_vec();
        if reason != PingReason::Schedule {
            self.waiting.admit_follow_ups(&self.context, &mut unreached, clock);
        }
        let mut by_socket = self.choose_ports(&mut unreached, reason, engine.sends_raw_frames());
        let table = &self.context.observed.table;
        let classes = &self.context.classes;
        engine.send(table, classes, &mut unreached, &mut departures)?;
        if !by_socket.is_empty() {
            engine.send_by_socket(table, classes, &mut by_socket, &mut departures)?;
            unreached.append(&mut by_socket);
        }
        let now = clock.monotonic();
        for departure in departures.drain(..) {
            self.record_departure(departure, reason, now);
        }
        self.pings.departures = departures;
        for target in unreached {
            self.unsent(target, reason, now);
        }
        Ok(())
    }

    /// Prepares the rows for the next pings. Removes and returns the targets that need a socket.
    fn choose_ports(
        &mut self,
        targets: &mut Vec<TargetIndex>,
        reason: PingReason,
        has_raw_frames: bool,
    ) -> Vec<TargetIndex> {
        let rows = self.context.observed.table.rows();
        let states = &self.context.observed.target_states;
        let mut by_socket = Vec::new();
        self.pings.choices.clear();
        targets.retain(|&target| {
            let row = &rows[target];
            if let Some(round) = self.ports.routine_round(target, row) {
                set_round(row, round);
                states.save_rtt(target, row);
                return true;
            }
            let choice = self.ports.choose(self.context.host(target), reason, has_raw_frames);
            set_round(row, choice.round);
            // The ping before the trial may not have been judged yet.
            if !choice.follows_trial {
                states.save_rtt(target, row);
            }
            if choice.is_check || choice.is_out_of_turn {
                self.pings.choices.insert(target, choice);
            }
            if choice.by_socket {
                by_socket.push(target);
            }
            !choice.by_socket
        });
        by_socket
    }

    /// Records a ping in flight, or cancels one that did not leave.
    fn record_departure(&mut self, departure: Departure, reason: PingReason, now: Moment) {
        let Departure { target, seq, at, left } = departure;
        let row = self.context.row(target);
        if !left {
            row.cancel(seq);
            self.unsent(target, reason, now);
            return;
        }
        let mut flight = reason.flight(target, seq, at);
        flight.port = Some(self.context.port(row, flight));
        if let Some(choice) = self.pings.choices.get(&target) {
            flight.is_check = choice.is_check;
            flight.is_scheduled &= !choice.is_out_of_turn;
        }
        self.ports.note_sent(flight, self.context.path(row, flight));
        // The engine counts a connection once it is made, and reports its end.
        if !self.context.class(row).probe.is_connection() {
            self.context.observed.target_states.count_ping(target);
            self.pings.flights.push(self.context.classes[row.class()].timeout_ns.into(), flight);
        } else if !flight.is_scheduled {
            self.pings.extra_connections.insert((target, seq), reason);
        }
        match reason {
            PingReason::Schedule => {
                self.follow_ups.confirmations.watch(row.class(), flight);
            }
            PingReason::Confirmation => {}
            PingReason::Retry | PingReason::Trial => self.context.metrics.pings.retries.inc(),
        }
    }

    /// Counts a ping that did not leave.
    fn unsent(&mut self, target: TargetIndex, reason: PingReason, now: Moment) {
        if reason == PingReason::Schedule {
            self.deferred.defer_unsent(&self.context, target, now);
        }
        self.judge_unsent(target, reason, now);
    }

    /// Applies a ping that did not leave to the opinion of its target.
    pub(super) fn judge_unsent(&mut self, target: TargetIndex, reason: PingReason, now: Moment) {
        if matches!(reason, PingReason::Retry | PingReason::Trial) {
            return self.context.metrics.pings.retries_skipped.inc();
        }
        self.context.metrics.pings.unsent.inc();
        let class = self.context.row(target).class();
        self.judge(target, class, Outcome::Unsent, now);
    }
}
