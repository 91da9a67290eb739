//! Forms this monitor's opinion of a target from pings and beats, with its reason.

use std::{sync::Arc, time::Duration};

use heartprobe_rows::{rejections::RejectedPing, targets::Opinion};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    host,
    host::{AGENT, ServiceSummary},
    verdict::{PingState, State},
};
use probe_common::index::{ServiceIndex, TargetIndex};

use super::{Prober, Report};

/// The state of a target's services together.
#[derive(Default)]
struct Summary {
    services: ServiceSummary,
    /// A service whose beats arrive.
    arriving: Option<ServiceIndex>,
    /// A service without beats, if possible one whose session has ended.
    silent: Option<ServiceIndex>,
    /// A service that reported a failure.
    failed: Option<ServiceIndex>,
}

impl Prober {
    /// Forms the opinion of a target from its ping state and its services.
    pub(super) fn conclude(&mut self, target: TargetIndex, ping_state: PingState, now: Moment) {
        let row = &self.observed.table.rows()[target];
        let class = &self.fleet.classes[row.class().get()];
        let before = self.observed.target_states.opinion(target);
        let pings = class.pinged.then_some(ping_state.state);
        let summary = self.summary(target, ping_state);
        let state = match &summary {
            None => pings.unwrap_or_default(),
            Some(summary) => host::opinion(pings, summary.services, before.state),
        };
        let rejection = self.rejection(target, now);
        let state = match rejection {
            Some(ping) if state == State::Dead && class.pinged && ping.proves_life => State::Zombie,
            _ => state,
        };
        let beats = summary.as_ref().map(|summary| summary.services.arrive);
        let opinion = Opinion { state, beats };
        self.observed.target_states.set(target, ping_state, opinion);
        let is_new = state != before.state;
        let begins_to_beat = opinion.beats == Some(true) && before.beats != opinion.beats;
        if !is_new && (state != State::Critical || !begins_to_beat) {
            return;
        }
        let cause = self.cause(
            target,
            state,
            ping_state.missed,
            &summary.unwrap_or_default(),
            rejection,
        );
        let at = now;
        self.reports.push(if is_new {
            let service = None;
            Report::Opinion {
                target,
                service,
                state,
                cause,
                at,
            }
        } else {
            Report::Alive { target, cause, at }
        });
    }

    /// Returns the last of the target's pings that came back within an ICMP error, if it still counts at `now`.
    pub(super) fn rejection(&self, target: TargetIndex, now: Moment) -> Option<RejectedPing> {
        let class = self.observed.table.rows()[target].class();
        let dead_after = self.fleet.classes[class.get()].policy.dead_after;
        self.follow_ups.rejections.current(target, dead_after, now)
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
        let row = &self.observed.table.rows()[target];
        let class = &self.fleet.classes[row.class().get()];
        if let Some(failed) = summary.failed
            && (state == State::Zombie || state == State::Dead && !class.pinged)
        {
            return Cause::FailureReported(self.service_name(failed));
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
            let failed = self.observed.connections.failure(target);
            return Cause::Failed(failed.unwrap_or_else(|| failure.into()));
        }
        match state {
            State::Pending => Cause::NoResult,
            State::Up if class.pinged => Cause::Answers,
            State::Up => Cause::Beats,
            State::Overloaded => {
                let rtt = Duration::from_nanos(self.observed.pong(target).1);
                let load = class.policy.overload.cause(row.health());
                let is_late = class.pinged && rtt > class.late_after;
                load.filter(|_| !is_late)
                    .unwrap_or(Cause::Late(rtt.as_millis() as u32))
            }
            State::Critical | State::Dead
                if missed > 0 && self.observed.table.hosts()[target].is_replaced() =>
            {
                Cause::AnotherHost
            }
            State::Critical | State::Dead
                if missed > 0
                    && summary.arriving.is_none()
                    && self.observed.table.hosts()[target].has_overdue_replies() =>
            {
                Cause::RepliesOverdue(missed)
            }
            State::Critical | State::Dead => match (summary.arriving, summary.silent) {
                (Some(arriving), _) if missed > 0 => {
                    Cause::PingsBlocked(missed, self.service_name(arriving))
                }
                (_, Some(silent)) if missed == 0 => Cause::HostSilent(self.service_name(silent)),
                _ => rejection.map_or(Cause::Missed(missed), |ping| match ping.by {
                    None => Cause::NoNeighbour(missed),
                    by => Cause::Rejected(missed, ping.reason, by),
                }),
            },
            State::Zombie if missed > 0 && rejection.is_some_and(|ping| ping.proves_life) => {
                Cause::PortClosed
            }
            State::Zombie => {
                let silent = summary.silent.map(|silent| self.service_name(silent));
                Cause::ServiceSilent(silent.unwrap_or_default())
            }
            State::Unknown if let Some(parent) = self.dead_parent(row.class()) => {
                Cause::Behind(parent)
            }
            State::Unknown if !class.pinged => Cause::BeatsUnheard,
            State::Unknown => match self.fleet.target(target) {
                Some(target) if target.address.is_none() => Cause::NameUnresolved,
                _ => Cause::PingsUnsent,
            },
        }
    }

    pub(super) fn service_name(&self, service: ServiceIndex) -> Arc<str> {
        let service = self.fleet.service(service);
        service.map_or_else(Arc::default, |service| service.name.clone())
    }

    /// Returns the state of a target's services; `None` if it has none.
    fn summary(&self, target: TargetIndex, ping_state: PingState) -> Option<Summary> {
        let host = self.services.hosts.get(target)?;
        let sessions = &self.observed.sessions;
        let rows = self.observed.table.rows();
        let mut summary = Summary::default();
        summary.services.loaded = ping_state.state == State::Overloaded;
        // A dead target may have answered its last ping, see `Policy::up_after`.
        let answers = ping_state.missed == 0 && ping_state.state != State::Dead;
        let check = &self.observed.table.hosts()[target];
        for &service in &host.services {
            // A service that was matched or adopted by address belongs to the host that is there now.
            let [sender, _] = sessions.row(rows, service).identity();
            if check.is_replaced() && !check.expects(sender as u32) {
                continue;
            }
            let state = sessions.state(service);
            summary.services.add(state);
            let newest = sessions.row(rows, service).newest_beat();
            let at = Moment(newest.at);
            let known = self.services.get(service);
            let is_planned =
                known.is_some_and(|known| known.memory.restart.until(newest.seq) != Moment(0));
            if is_planned && state != State::Dead && &*self.service_name(service) == AGENT {
                summary.services.restarts = true;
            }
            match state {
                State::Up if answers || at > host.missed => {
                    summary.services.arrive = true;
                    summary.arriving = Some(service);
                }
                // A beat remains a sign of life while the monitor cannot receive the next one.
                State::Unknown if ping_state.state == State::Dead && at > host.missed => {
                    summary.services.arrive = true;
                    summary.arriving = Some(service);
                }
                State::Critical => summary.silent = summary.silent.or(Some(service)),
                State::Dead => {
                    // A host that reports a failure is alive.
                    let has_failed = self
                        .services
                        .has_failed(service, sessions.row(rows, service));
                    // A service without any beat may have died with its host before it was configured.
                    let since = known.map_or(at, |known| known.begun.max(at));
                    // After a missed ping, the host or its reflector may have died with the service.
                    summary.services.outlived |= has_failed || answers && host.answered > since;
                    summary.silent = Some(service);
                    if has_failed {
                        summary.failed = Some(service);
                    }
                }
                _ => {}
            }
        }
        Some(summary)
    }
}
