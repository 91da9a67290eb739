//! Forms this monitor's opinion of a target from pings and beats, with its reason.

use std::time::Duration;

use heartprobe_rows::{rejections::RejectedPing, targets::Opinion};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    host,
    verdict::{PingState, State},
};
use probe_common::index::TargetIndex;

use crate::{Prober, heartbeats::Summary, report::Report};

impl Prober {
    /// Forms the opinion of a target from its ping state and its services.
    pub(crate) fn conclude(&mut self, target: TargetIndex, ping_state: PingState, now: Moment) {
        let row = self.context.row(target);
        let class = self.context.class(row);
        let before = self.context.observed.target_states.opinion(target);
        let pings = class.pinged.then_some(ping_state.state);
        let summary = self.heartbeats.summary(&self.context, target, ping_state);
        let state = match &summary {
            None => pings.unwrap_or_default(),
            Some(summary) => host::opinion(pings, summary.services, before.state),
        };
        let rejection = self.follow_ups.rejections.current(target, class.policy.dead_after, now);
        let state = match rejection {
            Some(ping) if state == State::Dead && class.pinged && ping.proves_life => State::Zombie,
            _ => state,
        };
        let beats = summary.as_ref().map(|summary| summary.services.arrive);
        let opinion = Opinion { state, beats };
        self.context.observed.target_states.set(target, ping_state, opinion);
        let is_new = state != before.state;
        let begins_to_beat = opinion.beats == Some(true) && before.beats != opinion.beats;
        if !is_new && (state != State::Critical || !begins_to_beat) {
            return;
        }
        let cause =
            self.cause(target, state, ping_state.missed, &summary.unwrap_or_default(), rejection);
        let at = now;
        self.reports.push(if is_new {
            let service = None;
            Report::Opinion { target, service, state, cause, at }
        } else {
            Report::Alive { target, cause, at }
        });
    }

    /// Returns why a target is in this state, after this many missed pings in a row, the last of which may have been rejected.
    fn cause(
        &self,
        target: TargetIndex,
        state: State,
        missed: u32,
        summary: &Summary,
        rejection: Option<RejectedPing>,
    ) -> Cause {
        let row = self.context.row(target);
        let class = self.context.class(row);
        if let Some(failed) = summary.failed
            && (state == State::Zombie || state == State::Dead && !class.pinged)
        {
            return Cause::FailureReported(self.context.service_name(failed));
        }
        if state == State::Critical
            && missed > 0
            && let Some(hosts) = self.follow_ups.witnesses.names(target)
        {
            return Cause::ReachedFrom(hosts);
        }
        if state == State::Critical && summary.services.restarts {
            return Cause::RestartAnnounced;
        }
        if matches!(state, State::Critical | State::Zombie)
            && missed > 0
            && let Some(failure) = rejection.and_then(|ping| ping.failure)
        {
            let failed = self.context.observed.connections.failure(target);
            return Cause::Failed(failed.unwrap_or_else(|| failure.into()));
        }
        match state {
            State::Pending => Cause::NoResult,
            State::Up if class.pinged => Cause::Answers,
            State::Up => Cause::Beats,
            State::Overloaded => {
                let rtt = Duration::from_nanos(self.context.observed.pong(target).1);
                let load = class.policy.overload.cause(row.health());
                let limit = self.context.observed.distances.late_after(target, class);
                match load {
                    Some(load) if !class.pinged || rtt <= limit => load,
                    _ => Cause::Late(rtt.as_millis() as u32),
                }
            }
            State::Critical | State::Dead
                if missed > 0 && self.context.observed.table.hosts()[target].is_replaced() =>
            {
                Cause::AnotherHost
            }
            State::Critical | State::Dead
                if missed > 0
                    && summary.arriving.is_none()
                    && self.context.observed.table.hosts()[target].has_overdue_replies() =>
            {
                Cause::RepliesOverdue(missed)
            }
            State::Critical | State::Dead => match (summary.arriving, summary.silent) {
                (Some(arriving), _) if missed > 0 => {
                    Cause::PingsBlocked(missed, self.context.service_name(arriving))
                }
                (_, Some(silent)) if missed == 0 => {
                    Cause::HostSilent(self.context.service_name(silent))
                }
                _ => rejection.map_or(Cause::Missed(missed), |ping| match ping.by {
                    None => Cause::NoNeighbour(missed),
                    by => Cause::Rejected(missed, ping.reason, by),
                }),
            },
            State::Zombie if missed > 0 && rejection.is_some_and(|ping| ping.proves_life) => {
                Cause::PortClosed
            }
            State::Zombie => {
                let silent = summary.silent.map(|silent| self.context.service_name(silent));
                Cause::ServiceSilent(silent.unwrap_or_default())
            }
            State::Unknown if let Some(parent) = self.parents().dead_parent(row.class()) => {
                Cause::Behind(parent)
            }
            State::Unknown if !class.pinged => Cause::BeatsUnheard,
            State::Unknown => match self.context.fleet.target(target) {
                Some(target) if target.address.is_none() => Cause::NameUnresolved,
                _ => Cause::PingsUnsent,
            },
        }
    }
}
