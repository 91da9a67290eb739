//! Judges probes that connect. Their engine keeps their timeouts, so one that lags behind delays no other verdict.

use std::net::SocketAddr;

use heartprobe_rows::{
    engine::{EndedConnection, Engine, EngineError},
    recent_pings::PingResult,
    rejections::RejectedPing,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    connection::{ConnectionResult, FailedProbe},
    rejection::RejectionReason,
};
use probe_common::row::Row;

use super::figures::record_result;
use crate::{Prober, context::address, ping_reason::PingReason};

impl Prober {
    /// Judges the connections whose timeout has ended.
    pub(crate) fn judge_connections(
        &mut self,
        engine: &mut dyn Engine,
        now: Moment,
    ) -> Result<(), EngineError> {
        for ended in engine.ended_connections()? {
            self.end_connection(ended, now);
        }
        Ok(())
    }

    /// Judges a connection like a ping. One that failed is missed, and shows that the host lives.
    fn end_connection(&mut self, ended: EndedConnection, now: Moment) {
        let EndedConnection { target, seq, at, result, detail } = ended;
        let sent_for = self.pings.extra_connections.remove(&(target, seq));
        let sent_for = sent_for.unwrap_or(PingReason::Schedule);
        let flight = sent_for.flight(target, seq, at);
        let observed = self.context.observed.clone();
        let row = &observed.table.rows()[target];
        // The number may belong to another target now.
        if !row.is_open(seq) || !self.context.has_target(target) {
            return;
        }
        let host = address(row).map(|at| at.ip());
        let is_icmp_error = matches!(result, ConnectionResult::Rejected(..));
        let result = host.map_or(result, |host| result.for_host(host));
        // `connect` does not report a SYN that the kernel drops for lack of a neighbour entry.
        let may_be_dropped = |host| observed.neighbours.lock().may_have_dropped(host, at);
        let result = match result {
            ConnectionResult::Silent if host.is_some_and(may_be_dropped) => {
                ConnectionResult::Unsent
            }
            result => result,
        };
        let (reason, by, failure) = match result {
            ConnectionResult::Unsent => {
                record_result(&self.context, flight, PingResult::Unsent);
                return self.judge_unsent(target, sent_for, now);
            }
            ConnectionResult::Answered { .. } | ConnectionResult::Silent => (None, None, None),
            ConnectionResult::Rejected(reason, by) => (Some(reason), by, None),
            ConnectionResult::Failed(failure) => (Some(RejectionReason::Port), host, Some(failure)),
        };
        if let Some(failure) = failure {
            if host.is_some() && self.context.outages.awaits_replies(at) {
                self.context.note_reply(target, at);
            }
            let failed = FailedProbe { failure, detail };
            observed.connections.set_failure(target, failed);
        }
        if let Some(reason) = reason {
            let proves_life = failure.is_some();
            let rejected = RejectedPing { target, by, reason, proves_life, failure };
            // Other failures are not rate-limited, and another target there may ask for another path.
            let shared = self.rejection_key(row).filter(|_| is_icmp_error);
            self.follow_ups.rejections.add(rejected, shared, at);
        }
        self.end(flight, row, failure.is_some(), now);
    }

    /// Returns the key under which targets share an ICMP error. For connections it has no port, because a host's firewall sends about
    /// one error per second for all ports together.
    pub(super) fn rejection_key(&self, row: &Row) -> Option<SocketAddr> {
        let mut key = address(row)?;
        if self.context.class(row).probe.is_connection() {
            key.set_port(0);
        }
        Some(key)
    }
}
