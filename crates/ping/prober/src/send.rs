//! Sends the pings that are due, and records which of them left.

use std::collections::HashMap;

use heartprobe_fleet::mix;
use heartprobe_os::clock::Clock;
use heartprobe_rows::{
    engine::{Engine, EngineError},
    in_flight::{Departure, PingInFlight, PingsInFlight},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::Outcome;
use probe_common::index::TargetIndex;

use super::{Prober, figures::DeferredResults, prefetch, seconds};

/// Pings for one call of the engine: few enough that one timestamp is right for all.
const BATCH: usize = 1024;

/// Why pings are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PingReason {
    /// They are due.
    Schedule,
    /// Their targets seem silent.
    Confirmation,
    /// Loss may explain the silence of their targets.
    Retry,
}

impl PingReason {
    /// Returns a ping that left for this reason.
    pub(super) fn flight(self, target: TargetIndex, seq: u32, at: Moment) -> PingInFlight {
        PingInFlight {
            target,
            seq,
            at,
            is_retry: self == Self::Retry,
            is_scheduled: self == Self::Schedule,
            path: None,
        }
    }
}

/// The pings between the schedule and their timeout.
#[derive(Default)]
pub(super) struct Pings {
    pub(super) flights: PingsInFlight,
    /// The connections in flight that were not scheduled, by target and sequence number.
    pub(super) extra_connections: HashMap<(TargetIndex, u32), PingReason>,
    pub(super) deferred: DeferredResults,
    /// Buffers for the pings of one turn and their departures.
    targets: Vec<TargetIndex>,
    departures: Vec<Departure>,
}

impl Prober {
    /// Sends every ping that is due at `now`.
    pub(super) fn ping(
        &mut self,
        now: Moment,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        let mut due = std::mem::take(&mut self.pings.targets);
        let mut first = None;
        self.schedule.due(now, |target, at| {
            first.get_or_insert(at);
            due.push(target);
        });
        if let Some(first) = first {
            self.metrics.pings.lag.observe(seconds(now.since(first)));
        }
        self.admit_scheduled(&mut due, now);
        if let Some(listener) = self.observed.ping_listener.get() {
            let rows = self.observed.table.rows();
            due.retain(|&target| rows[target].address().is_none() || listener.admit(target, now));
        }
        for batch in due.chunks_mut(BATCH) {
            // A policer drops the end of a burst, which must not always hold the same targets.
            batch.rotate_left(mix(now.0) as usize % batch.len());
            self.send(batch, PingReason::Schedule, engine, clock)?;
        }
        due.clear();
        self.pings.targets = due;
        Ok(())
    }

    /// Sends a ping to each of these targets.
    pub(super) fn send(
        &mut self,
        targets: &[TargetIndex],
        reason: PingReason,
        engine: &mut dyn Engine,
        clock: &dyn Clock,
    ) -> Result<(), EngineError> {
        prefetch(&self.observed, targets.iter().copied());
        let mut departures = std::mem::take(&mut self.pings.departures);
        let mut unreached = targets.to_vec();
        if reason != PingReason::Schedule {
            self.admit_follow_ups(&mut unreached, clock);
        }
        self.choose_ports(&unreached, reason, clock);
        self.choose_paths(&unreached, reason, clock);
        let rows = self.observed.table.rows();
        for &target in &unreached {
            self.observed.target_states.save_rtt(target, &rows[target]);
        }
        engine.send(
            &self.observed.table,
            &self.classes,
            &mut unreached,
            &mut departures,
        )?;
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

    /// Records a ping in flight, or cancels one that did not leave.
    fn record_departure(&mut self, departure: Departure, reason: PingReason, now: Moment) {
        let Departure {
            target,
            seq,
            at,
            left,
        } = departure;
        let row = &self.observed.table.rows()[target];
        if !left {
            row.cancel(seq);
            self.unsent(target, reason, now);
            return;
        }
        let path = self.ports.path_in(row.round(), seq);
        self.observed.paths.record_sent(target, path);
        let flight = PingInFlight {
            path: Some(path),
            ..reason.flight(target, seq, at)
        };
        // The engine counts a connection once it is made, and reports its end.
        if !self.fleet.classes[row.class().get()].probe.is_connection() {
            self.observed.target_states.count_ping(target);
            self.pings
                .flights
                .push(self.classes[row.class()].timeout_ns.into(), flight);
        } else if !flight.is_scheduled {
            self.pings.extra_connections.insert((target, seq), reason);
        }
        match reason {
            PingReason::Schedule => {
                self.observed.paths.advance_turn(target);
                self.follow_ups.confirmations.watch(row.class(), flight);
            }
            PingReason::Confirmation => {}
            PingReason::Retry => self.metrics.pings.retries.inc(),
        }
    }

    /// Counts a ping that did not leave.
    pub(super) fn unsent(&mut self, target: TargetIndex, reason: PingReason, now: Moment) {
        if reason == PingReason::Schedule {
            self.defer_unsent(target, now);
        }
        self.judge_unsent(target, reason, now);
    }

    /// Applies a ping that did not leave to the opinion of its target.
    pub(super) fn judge_unsent(&mut self, target: TargetIndex, reason: PingReason, now: Moment) {
        if reason == PingReason::Retry {
            return self.metrics.pings.retries_skipped.inc();
        }
        self.metrics.pings.unsent.inc();
        let class = self.observed.table.rows()[target].class();
        self.judge(target, class, Outcome::Unsent, now);
    }
}
