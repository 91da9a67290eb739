//! Reads the rows of all services in order, once a second, so that healthy ones need no timer.
//!
//! The sweep decides nothing. It hands a service to the judge well before its beats are overdue,
//! and a timer then gives the verdict its exact time.

use std::{iter, time::Duration};

use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{session::SilenceLimits, verdict::State};
use probe_common::{
    index::{ServiceIndex, TargetIndex},
    row::{Row, session::NewestBeat},
};

use super::links::last_beat;
use crate::context::Context;

/// The time for one pass over all rows.
const PASS: Duration = Duration::from_secs(1);

/// How long before its beats are overdue a service needs a timer. It covers a pass and an idle turn.
const MARGIN: Duration = Duration::from_millis(1500);

/// A healthy service is judged once in this many passes, which keeps its sender's time recent.
const REFRESH_PASSES: usize = 4096;

const MILLISECOND: u64 = 1_000_000;

/// What the sweep looks for in the row of a service.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Expectation {
    /// Nothing: a timer or a beat at a socket has the service judged.
    #[default]
    Nothing,
    /// The service is silent, and the beat after this one ends that.
    Recovery { seq: u32 },
    /// The service is up, and has no timer.
    Regular(RegularBeats),
}

impl Expectation {
    /// Returns the expectation for a service that was just judged to be in this state.
    pub(super) fn after(state: State, newest: NewestBeat, regular: Option<RegularBeats>) -> Self {
        match (regular, state) {
            (Some(beats), _) => Self::Regular(beats),
            (None, State::Critical | State::Unknown) => Self::Recovery { seq: newest.seq },
            (None, _) => Self::Nothing,
        }
    }
}

/// The beats of a healthy service.
#[derive(Clone, Copy, Debug)]
pub(super) struct RegularBeats {
    host: TargetIndex,
    /// The newest beat that needs no judgement.
    pub(super) seq: u32,
    /// The sequence number less the count of beats. A lost beat changes it.
    uncounted: u32,
    max_age_ms: u32,
}

impl RegularBeats {
    /// Returns `None` if the next pass could be too late for the service.
    pub(super) fn new(
        host: TargetIndex,
        row: &Row,
        newest: NewestBeat,
        limits: SilenceLimits,
        now: Moment,
    ) -> Option<Self> {
        let max_age = limits.overdue.saturating_sub(nanos(MARGIN));
        (max_age > now.since(Moment(newest.at)).max(limits.interval)).then(|| Self {
            host,
            seq: newest.seq,
            uncounted: newest.seq.wrapping_sub(row.received()),
            max_age_ms: u32::try_from(max_age / MILLISECOND).unwrap_or(u32::MAX),
        })
    }

    /// Reads the row, and returns whether it can change no verdict and no count of lost beats.
    #[inline]
    fn continue_in(&mut self, row: &Row, context: &Context, now: Moment) -> bool {
        let newest = row.newest_beat();
        if now.since(Moment(newest.at)) >= u64::from(self.max_age_ms) * MILLISECOND {
            return false;
        }
        if newest.seq == self.seq {
            return true;
        }
        let class = context.class(row);
        let states = &context.observed.target_states;
        if newest.seq.wrapping_sub(row.received()) != self.uncounted
            || !states.get(self.host).is_well()
            || !class.pinged && class.policy.overload.shows(row.health())
        {
            return false;
        }
        if !class.pinged {
            context.row(self.host).set_health(row.health(), row.boot());
            states.see_boot(self.host, row.boot());
        }
        self.seq = newest.seq;
        true
    }
}

/// Returns whether a beat after `seq` has arrived by a link that awaits its first reply.
#[inline]
fn may_prove_link(context: &Context, service: ServiceIndex, seq: u32, now: Moment) -> bool {
    let observed = &context.observed;
    context.outages.awaits_replies(now)
        && observed.sessions.row(observed.table.rows(), service).newest_beat().seq != seq
        && context.outages.awaits_reply_by(last_beat(context, service).0, now)
}

/// The position of the sweep, and what it expects of each service.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    expected: Vec<Expectation>,
    /// How many services await their recovery.
    pub(super) silent: u64,
    position: usize,
    passes: usize,
    advanced: Moment,
}

impl Sweep {
    /// Sets the expectation of a service, and returns the previous one.
    pub(super) fn expect(
        &mut self,
        service: ServiceIndex,
        expectation: Expectation,
    ) -> Expectation {
        let missing = (service.get() + 1).saturating_sub(self.expected.len());
        self.expected.extend(iter::repeat_n(Expectation::Nothing, missing));
        let previous = std::mem::replace(&mut self.expected[service.get()], expectation);
        let count = |of| u64::from(matches!(of, Expectation::Recovery { .. }));
        self.silent = self.silent + count(expectation) - count(previous);
        previous
    }

    /// Returns whether a service is up, and has no timer.
    #[inline]
    pub(super) fn is_regular(&self, service: ServiceIndex) -> bool {
        matches!(self.expected.get(service.get()), Some(Expectation::Regular(_)))
    }

    /// Reads the rows that are due at `now`, and returns the services that must be judged.
    pub(super) fn advance(&mut self, context: &Context, now: Moment) -> Vec<ServiceIndex> {
        let sessions = &context.observed.sessions;
        let rows = context.observed.table.rows();
        let mut found = Vec::new();
        for _ in 0..self.take_due(now) {
            let service = ServiceIndex(self.position as u32);
            let row = sessions.row(rows, service);
            let is_as_expected = match &mut self.expected[self.position] {
                Expectation::Nothing => true,
                Expectation::Recovery { seq } => row.newest_beat().seq == *seq,
                Expectation::Regular(beats) => {
                    !(self.position + self.passes + 1).is_multiple_of(REFRESH_PASSES)
                        && !may_prove_link(context, service, beats.seq, now)
                        && beats.continue_in(row, context, now)
                }
            };
            if !is_as_expected {
                found.push(service);
            }
            self.position += 1;
            if self.position == self.expected.len() {
                self.position = 0;
                self.passes += 1;
            }
        }
        found
    }

    /// Returns how many rows have become due since the last call.
    fn take_due(&mut self, now: Moment) -> usize {
        let len = self.expected.len() as u128;
        let before = self.advanced;
        self.advanced = before.max(now);
        let rows_until = |at: Moment| u128::from(at.0) * len / PASS.as_nanos();
        (rows_until(self.advanced) - rows_until(before)).min(len) as usize
    }
}
