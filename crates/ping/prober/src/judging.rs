//! Judges each ping once, at its timeout, by its row.

mod connections;
mod distance;
mod figures;
mod fitness;
mod opinion;
mod pauses;
mod rivals;
mod silence;

use std::hint::black_box;

use heartprobe_fleet::Class;
use heartprobe_os::clock::Clock;
use heartprobe_rows::{
    engine::BATCH, in_flight::PingInFlight, outages::Excuse, recent_pings::PingResult,
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{
    confirm::SuspicionReason,
    verdict::{Outcome, PingState, State},
};
use probe_common::{
    index::{ClassIndex, TargetIndex},
    row::{PingAnswer, Row},
};

pub(crate) use self::{
    figures::DeferredResults, fitness::Fitness, pauses::ExcusedTargets, rivals::rival_of,
};
use self::{figures::record_result, rivals::own_answer};
use crate::{
    Prober,
    context::{prefetch, set_round},
    follow_ups::Silent,
    timing::{COUNT_DELAY, GRACE, seconds},
};

impl Prober {
    /// Judges every ping whose timeout ended before `read_until`, up to which all pongs have been read. Pings whose pongs may still be
    /// unread are judged in a later turn.
    pub(super) fn judge_pings(&mut self, read_until: Moment, now: Moment, clock: &dyn Clock) {
        let read_until = read_until.saturating_sub(nanos(GRACE));
        if self.pings.flights.next_end().is_none_or(|end| end > read_until) {
            return;
        }
        let observed = self.context.observed.clone();
        let rows = observed.table.rows();
        let mut ended = Vec::with_capacity(BATCH);
        loop {
            ended.extend(
                std::iter::from_fn(|| self.pings.flights.pop_ended(read_until)).take(BATCH),
            );
            if ended.is_empty() {
                let took = clock.monotonic() - now;
                return self.context.metrics.pings.evaluation.observe(seconds(took));
            }
            prefetch(&observed, ended.iter().map(|flight| flight.target));
            for flight in &ended {
                // Further cache misses: the schedule of several probers, and a silent host's check.
                black_box(self.context.has_target(flight.target));
                if rows[flight.target].pong().0 < flight.seq {
                    black_box(observed.table.hosts()[flight.target].has_matched());
                }
            }
            for flight in ended.drain(..) {
                self.end(flight, &rows[flight.target], false, now);
            }
        }
    }

    /// Returns whether a ping must be judged on time: it may change an opinion, or the next pong would soon replace its round-trip
    /// time in the row.
    pub(super) fn is_urgent(&self, flight: PingInFlight) -> bool {
        let row = self.context.row(flight.target);
        let state = self.context.observed.target_states.get(flight.target);
        let is_as_before = match row.answer(flight.seq) {
            PingAnswer::Good => state.is_well() && !self.is_overloaded(row),
            PingAnswer::Late if self.is_only_distant(flight.target, row, flight.seq) => {
                state.is_well() && !self.is_overloaded(row)
            }
            PingAnswer::Late => state.state == State::Overloaded && state.missed == 0,
            // If its pong is still to come, the recovery is noticed a moment later.
            PingAnswer::None => state.state == State::Dead && state.missed > 0,
        };
        let class = self.context.class(row);
        !is_as_before
            || class.interval < class.timeout + 2 * COUNT_DELAY
            || self.heartbeats.awaits_pings(flight.target, state)
    }

    /// Judges a ping whose timeout has ended. `has_failed`: the host answered it with a failure, so nothing else is to blame.
    pub(super) fn end(&mut self, flight: PingInFlight, row: &Row, has_failed: bool, now: Moment) {
        // The number may belong to another target now.
        if !row.is_open(flight.seq) || !self.context.has_target(flight.target) {
            return;
        }
        let before = self.context.observed.target_states.get(flight.target);
        let answer = own_answer(&self.context, flight.target, row, flight.seq);
        if answer == PingAnswer::None {
            self.ports.note_unanswered(self.context.host(flight.target), flight, now);
        }
        if flight.is_trial {
            return;
        }
        let outcome = match answer {
            PingAnswer::Good if self.is_overloaded(row) => Outcome::Loaded,
            PingAnswer::Good => Outcome::Good,
            PingAnswer::Late => self.judge_slow_pong(row, flight, before),
            PingAnswer::None if flight.is_retry || self.was_overtaken(row, flight, before) => {
                return self.count_without_verdict(row, flight, before);
            }
            PingAnswer::None if has_failed => {
                record_result(&self.context, flight, PingResult::Missed);
                Outcome::Missed
            }
            PingAnswer::None if let Some(excuse) = self.claim_lost_frame(row, flight) => {
                self.context.metrics.pings.unsent.inc();
                self.record_excuse(flight, excuse);
                Outcome::Unsent
            }
            PingAnswer::None if let Some(excuse) = self.context.excuse(row, flight) => {
                // `unknown` would page as a fault of the monitor, although its link is up. A link
                // that keeps beginning a new trial is such a fault.
                let stays_pending = before.state == State::Pending
                    && matches!(excuse, Excuse::Settling(_))
                    && !self.context.outages.has_repeated_trial();
                self.record_excuse(flight, excuse);
                if stays_pending {
                    return;
                }
                Outcome::Unsent
            }
            PingAnswer::None => {
                // A dead parent excuses the host, but the ping is lost all the same.
                record_result(&self.context, flight, PingResult::Missed);
                match self.judge_silence(flight.target, row.class(), now) {
                    Some(outcome) => outcome,
                    None => return,
                }
            }
        };
        match outcome {
            Outcome::Missed => self.record_miss(row, flight, before),
            Outcome::Unsent => {}
            _ => self.record_answer(row, flight, before, now),
        }
        // Only the first answered retry counts, or they would make a slow host overloaded at once.
        if flight.is_retry && before.missed == 0 {
            return;
        }
        self.judge(flight.target, row.class(), outcome, now);
        if outcome == Outcome::Missed {
            let host = self.context.host(flight.target);
            set_round(row, self.ports.after_miss(host, flight, now));
            self.follow_ups.suspect(&self.context, SuspicionReason::Missed, flight, now);
            let class = self.context.class(row);
            if before.missed == 0 && class.confirm_interval.is_none() {
                self.follow_ups.retries.begin(&self.context, flight, now);
            }
        }
    }

    /// Returns whether a silent target has answered a later ping, which ends its run of missed pings when it is judged.
    fn was_overtaken(&self, row: &Row, flight: PingInFlight, before: PingState) -> bool {
        before.missed > 0 && row.pong().0 > flight.seq && self.context.class(row).retries
    }

    /// Counts an unanswered ping that says nothing about its target's state.
    fn count_without_verdict(&mut self, row: &Row, flight: PingInFlight, before: PingState) {
        if let Some(excuse) = self.context.excuse(row, flight) {
            self.record_excuse(flight, excuse);
        } else {
            let class = self.context.class(row);
            self.context.metrics.count_missed(class.group, before.state);
            record_result(&self.context, flight, PingResult::Missed);
            // A later ping has overtaken this one.
            if flight.is_scheduled && self.was_alive(flight.target, before, class) {
                let states = &self.context.observed.target_states;
                states.record_loss(flight.target, 1, false, class.loss);
            }
            let path = self.context.path(row, flight).into();
            self.context.observed.paths.record_miss(flight.target, path);
        }
    }

    /// Returns whether a target's misses are loss. A host that is dead, booting or in an announced
    /// restart has had an outage instead.
    fn was_alive(&self, target: TargetIndex, before: PingState, class: &Class) -> bool {
        before.missed < class.policy.dead_after
            && !matches!(before.state, State::Dead | State::Pending | State::Unknown)
            && !self.heartbeats.is_restarting(target)
    }

    fn record_excuse(&mut self, flight: PingInFlight, excuse: Excuse) {
        record_result(&self.context, flight, PingResult::Unsent);
        let path = self.context.host_path(flight.target);
        self.fitness.need_links(&mut self.context.outages, &path);
        if flight.is_scheduled {
            self.fitness.count_excuse(path.outgoing, excuse);
        }
    }

    fn record_miss(&mut self, row: &Row, flight: PingInFlight, before: PingState) {
        let target = flight.target;
        let observed = &self.context.observed;
        if before.missed == 0 {
            self.heartbeats.note_first_miss(target, flight.at);
        }
        observed.table.hosts()[target].record_miss();
        observed.paths.record_miss(target, self.context.path(row, flight).into());
        self.follow_ups.rejections.miss(flight, self.rejection_key(row));
        self.follow_ups.confirmations.note_miss(flight, before.missed);
        let alive = self.follow_ups.witnesses.miss(&self.context, flight);
        self.reports.extend(alive);
    }

    fn record_answer(&mut self, row: &Row, flight: PingInFlight, before: PingState, now: Moment) {
        let target = flight.target;
        if self.context.outages.awaits_replies(flight.at) {
            self.context.note_reply(target, flight.at);
        }
        let observed = &self.context.observed;
        let class = self.context.class(row);
        let has_loss = before.missed > 0 && self.was_alive(target, before, class);
        self.heartbeats.note_answer(target, flight.at, self.ports.needs_sockets(target));
        self.fitness.answer(flight.at);
        if self.context.outages.has_link_failed() {
            observed.link_history.note_answer(target, flight.at);
        }
        self.follow_ups.retries.answer(row, flight.at, now);
        // A retry leaves together with the requests to witnesses, and outdates their reports.
        self.follow_ups.witnesses.answer(target, flight.seq + u32::from(flight.is_retry), now);
        self.follow_ups.rejections.forget(target);
        let path = self.context.path(row, flight);
        observed.paths.record_answer(target, path.into());
        observed.target_states.see_boot(target, row.boot());
        let missed = self.follow_ups.confirmations.end_misses(target, before.missed);
        let lost = if has_loss { missed } else { 0 };
        observed.target_states.record_loss(target, lost, flight.is_scheduled, class.loss);
        if lost > 0 {
            self.follow_ups.subnets.note_loss(&self.context, target, now);
        }
        let loss = || observed.target_states.loss(target);
        self.ports.note_answer(flight, path, row, loss);
        let pong = self.context.pong(target, row, flight.seq);
        record_result(&self.context, flight, PingResult::Answered(pong.1));
        if class.own_histogram {
            observed.rtt_histograms.observe(target, pong);
        }
    }

    /// Returns an excuse if a frame that this machine dropped explains a missing pong. That counts only for the first ping in a row
    /// without a pong: otherwise a NIC that always drops a few frames would hide a dead host.
    fn claim_lost_frame(&mut self, row: &Row, flight: PingInFlight) -> Option<Excuse> {
        let state = self.context.observed.target_states.get(flight.target);
        if state.missed > 0 || state.is_blind() {
            return None;
        }
        let end = flight.at + u64::from(self.context.classes[row.class()].timeout_ns);
        let path = self.context.host_path(flight.target);
        self.context.outages.claim_lost_frame(&path, (flight.at, end))
    }

    /// Returns whether the host's newest pong reported more load than its policy allows.
    fn is_overloaded(&self, row: &Row) -> bool {
        let class = self.context.class(row);
        class.policy.overload.shows(row.health())
    }

    /// Applies the outcome of a ping. The class is that of the target's row, which is already at hand.
    pub(super) fn judge(
        &mut self,
        target: TargetIndex,
        class: ClassIndex,
        outcome: Outcome,
        now: Moment,
    ) {
        let class = &self.context.fleet.classes[class.get()];
        let target_states = &self.context.observed.target_states;
        let before = target_states.get(target);
        if outcome == Outcome::Missed {
            self.context.metrics.count_missed(class.group, before.state);
        }
        if !matches!(outcome, Outcome::Missed | Outcome::Unsent) {
            self.excused.remove(&target);
        }
        let mut after = before.after(outcome, class.policy);
        let dead_after = class.policy.dead_after;
        if after.state == State::Dead && self.follow_ups.witnesses.prove_life(target, dead_after) {
            after.state = State::Critical;
        }
        let dies = after.state == State::Dead && before.state != State::Dead;
        if dies && self.follow_ups.deaths.defer(Silent::Target(target), now) {
            after.state = before.state;
        }
        if after == before && !self.heartbeats.awaits_pings(target, after) {
            return;
        }
        if before.missed == 0 && after != before {
            self.note_distance(target);
        }
        self.conclude(target, after, now);
    }
}
