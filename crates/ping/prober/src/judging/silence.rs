//! Applies what heartbeats, parents, witnesses and the check of the links say about a silence.

use std::iter;

use heartprobe_rows::{engine::Engine, in_flight::PingInFlight};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::{Outcome, PingState, State};
use probe_common::index::{ClassIndex, ServiceIndex, TargetIndex};

use crate::{
    Prober,
    follow_ups::{ParentSilence, Parents, Silent},
};

/// How many due services one turn judges, so that pings go on when a million fall silent.
const MAX_JUDGED: usize = 2048;

/// How many services are loaded into the CPU's cache together.
const PREFETCHED: usize = 32;

impl Prober {
    /// Judges the services that have just opened a session or reported a failure. All beats until `read_until` have been read.
    pub(crate) fn judge_opened(&mut self, read_until: Moment) {
        let opened = self.heartbeats.take_opened(&self.context.fleet);
        self.judge_services(&opened, read_until);
    }

    /// Judges the services that are due at `read_until`, until when all beats have been read.
    pub(crate) fn judge_sessions(&mut self, read_until: Moment) {
        self.heartbeats.sweep(&self.context, read_until);
        let due = iter::from_fn(|| self.heartbeats.due(read_until));
        let due: Vec<_> = due.take(MAX_JUDGED).collect();
        self.judge_services(&due, read_until);
    }

    fn judge_services(&mut self, services: &[ServiceIndex], now: Moment) {
        for batch in services.chunks(PREFETCHED) {
            self.heartbeats.prefetch(&self.context, batch);
            for &service in batch {
                self.judge_service(service, now, false);
            }
        }
    }

    /// Judges a service and its host. `is_checked`: the links were read after its session ran out.
    fn judge_service(&mut self, service: ServiceIndex, now: Moment, is_checked: bool) {
        let context = &self.context;
        let heartbeats = &mut self.heartbeats;
        let is_checked = is_checked || self.follow_ups.deaths.checked.is_none();
        let parents = self.follow_ups.parents(context);
        let Some(judged) = heartbeats.judge(context, parents, service, now, is_checked) else {
            return;
        };
        if self.context.outages.awaits_replies(now) {
            self.heartbeats.note_beat_link(&mut self.context, service);
        }
        if let Some(interface) = judged.failed_interface {
            self.fitness.need(&mut self.context.outages, interface);
        }
        if judged.awaits_link_check {
            self.follow_ups.deaths.defer(Silent::Service(service), now);
        }
        self.reports.extend(judged.report);
        let ping_state = self.context.observed.target_states.get(judged.host);
        self.conclude(judged.host, ping_state, now);
    }

    pub(crate) fn parents(&self) -> Parents<'_> {
        self.follow_ups.parents(&self.context)
    }

    /// Returns the outcome of a ping that a target has not answered. `None`: the target would be dead, but all of its parents are
    /// silent, too, and have to be judged first.
    pub(crate) fn judge_silence(
        &mut self,
        target: TargetIndex,
        class: ClassIndex,
        now: Moment,
    ) -> Option<Outcome> {
        let before = self.context.observed.target_states.get(target);
        let dead_after = self.context.fleet.classes[class.get()].policy.dead_after;
        match self.parents().silence(class) {
            ParentSilence::Missed if before.missed + 1 >= dead_after => None,
            ParentSilence::None | ParentSilence::Missed => Some(Outcome::Missed),
            // Excusing its second miss would keep it `up` for another interval, in which its
            // neighbours page without it.
            ParentSilence::Dead
                if before.state.is_up() && (1..dead_after - 1).contains(&before.missed) =>
            {
                Some(Outcome::Missed)
            }
            ParentSilence::Dead => {
                // Beats or witnesses may be keeping the target from being dead. That must also end when its parents die.
                let is_held_dead =
                    self.context.observed.target_states.opinion(target).state == State::Dead;
                if before.state == State::Dead
                    && (!is_held_dead || self.parents().may_have_died_with_parents(before, class))
                {
                    self.conclude(target, PingState::in_state(State::Unknown), now);
                }
                Some(Outcome::Unsent)
            }
        }
    }

    /// Asks witnesses about the silent targets, and processes their reports.
    pub(crate) fn ask_witnesses(&mut self, engine: &mut dyn Engine, now: Moment) {
        let witnesses = &mut self.follow_ups.witnesses;
        if witnesses.next_turn(now).is_none() {
            return;
        }
        let are_scarce = self.follow_ups.retries.are_scarce(now);
        let requests = witnesses.due_requests(&self.context, are_scarce, now);
        for report in engine.ask_witnesses(&requests) {
            let witnesses = &mut self.follow_ups.witnesses;
            let alive = witnesses.take_report(&self.context, report, &mut self.reports, now);
            let Some(target) = alive else { continue };
            let mut ping_state = self.context.observed.target_states.get(target);
            if ping_state.state == State::Dead {
                ping_state.state = State::Critical;
                self.conclude(target, ping_state, now);
            }
        }
        self.follow_ups.witnesses.give_up(&self.context, now);
    }

    /// Decides on the deaths whose check has arrived. All beats until `beats_until` have been read.
    pub(crate) fn judge_deaths(&mut self, beats_until: Moment, now: Moment) {
        while let Some((silent, found)) = self.follow_ups.deaths.pop_due(now) {
            match silent {
                Silent::Target(target) => self.judge_death(target, found, now),
                Silent::Service(service) => self.judge_service(service, beats_until, true),
            }
        }
    }

    fn judge_death(&mut self, target: TargetIndex, found: Moment, now: Moment) {
        let observed = self.context.observed.clone();
        let row = &observed.table.rows()[target];
        let class = self.context.class(row);
        let dead_after = class.policy.dead_after;
        let timeout = class.timeout.as_nanos() as u64;
        let mut ping_state = observed.target_states.get(target);
        // It may have answered since, or have been removed.
        if ping_state.state == State::Dead
            || ping_state.missed < dead_after
            || !self.context.has_target(target)
        {
            return;
        }
        let last_ping = PingInFlight::new(target, row.sent(), found.saturating_sub(timeout));
        if self.context.may_have_lost(row, last_ping) {
            let path = self.context.host_path(target);
            self.fitness.need_links(&mut self.context.outages, &path);
            ping_state = PingState::in_state(State::Unknown);
        } else if self.follow_ups.witnesses.prove_life(target, dead_after) {
            ping_state.state = State::Critical;
        } else {
            ping_state.state = State::Dead;
        }
        self.conclude(target, ping_state, now);
    }
}
