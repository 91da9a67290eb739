//! What the services of a host say about that host.

use heartprobe_time::Moment;
use heartprobe_verdicts::{
    host::{AGENT, ServiceSummary},
    verdict::{PingState, State},
};
use probe_common::index::{ServiceIndex, TargetIndex};

use super::Heartbeats;
use crate::context::Context;

/// The state of a target's services together.
#[derive(Default)]
pub(crate) struct Summary {
    pub(crate) services: ServiceSummary,
    /// A service whose beats arrive.
    pub(crate) arriving: Option<ServiceIndex>,
    /// A service without beats, if possible one whose session has ended.
    pub(crate) silent: Option<ServiceIndex>,
    /// A service that reported a failure.
    pub(crate) failed: Option<ServiceIndex>,
}

impl Heartbeats {
    /// Returns the state of a target's services; `None` if it has none.
    pub(crate) fn summary(
        &self,
        context: &Context,
        target: TargetIndex,
        ping_state: PingState,
    ) -> Option<Summary> {
        let host = self.hosts.get(target)?;
        let sessions = &context.observed.sessions;
        let rows = context.observed.table.rows();
        let mut summary = Summary::default();
        summary.services.loaded = ping_state.state == State::Overloaded;
        // A dead target may have answered its last ping, see `Policy::up_after`.
        let answers = ping_state.missed == 0 && ping_state.state != State::Dead;
        let check = &context.observed.table.hosts()[target];
        for &service in self.hosts.services(target) {
            // A service that was matched or adopted by address belongs to the host that is there now.
            let [sender, _] = sessions.row(rows, service).identity();
            if check.is_replaced() && !check.expects(sender as u32) {
                continue;
            }
            let state = sessions.state(service);
            summary.services.add(state);
            let newest = sessions.row(rows, service).newest_beat();
            let at = Moment(newest.at);
            let known = self.get(service);
            let is_planned =
                known.is_some_and(|known| known.details.restart.until(newest.seq) != Moment(0));
            if is_planned && state != State::Dead && &*context.service_name(service) == AGENT {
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
                    let has_failed = self.has_failed(service, sessions.row(rows, service));
                    // A service without any beat may have died with its host before it was configured.
                    let since = known.map_or(at, |known| known.begun().max(at));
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
