//! Records the results of scheduled pings, from which jitter, loss counters and sparklines come.
//!
//! Retries and confirming pings are left out: they follow misses, so they would overstate a burst
//! of loss.

use std::collections::VecDeque;

use heartprobe_rows::{
    engine::OverdueReply,
    in_flight::{PingInFlight, PingsInFlight},
    recent_pings::PingResult,
};
use heartprobe_time::{Moment, nanos};
use probe_common::index::TargetIndex;

use crate::{
    context::Context,
    timing::{COUNT_DELAY, GRACE},
};

/// An older reply is a replay. It could pass for that of a recent ping, because a ring keeps only
/// the low bits of sequence numbers.
const MAX_PINGS_SINCE: u32 = 1_024;

/// Results that must wait until an earlier ping has been judged.
#[derive(Default)]
pub(crate) struct DeferredResults {
    unsent: PingsInFlight,
    overdue: VecDeque<OverdueReply>,
}

/// Records the result of a ping, if the ping was scheduled.
#[inline]
pub(super) fn record_result(context: &Context, flight: PingInFlight, result: PingResult) {
    if !flight.is_scheduled {
        return;
    }
    let target = flight.target;
    let observed = &context.observed;
    if result != PingResult::Unsent {
        observed.target_states.count_scheduled(target, result == PingResult::Missed);
    }
    observed.recent_pings.add(target, flight.seq, result);
    if let Some(listener) = observed.ping_listener.get() {
        listener.add(target, result);
    }
}

impl DeferredResults {
    /// Records a scheduled ping as unsent when its timeout ends, which keeps the pings in order.
    pub(crate) fn defer_unsent(&mut self, context: &Context, target: TargetIndex, now: Moment) {
        let row = context.row(target);
        // A name that is still being looked up has lost nothing.
        if row.address().is_some() {
            let timeout = nanos(context.class(row).timeout);
            self.unsent.push(timeout, PingInFlight::new(target, 0, now));
        }
    }

    /// Takes new overdue replies, and records what is due. Call it after the pings are judged.
    pub(crate) fn record(
        &mut self,
        context: &Context,
        replies: Vec<OverdueReply>,
        read_until: Moment,
    ) {
        let judged_until = read_until.saturating_sub(nanos(GRACE));
        while let Some(flight) = self.unsent.pop_ended(judged_until) {
            if context.schedule.has(flight.target) {
                record_result(context, flight, PingResult::Unsent);
            }
        }
        self.unsent.shrink();

        let overdue = &mut self.overdue;
        let observed = &context.observed;
        overdue.extend(replies);
        while let Some(reply) = overdue.pop_front_if(|reply| reply.at + COUNT_DELAY <= judged_until)
        {
            let OverdueReply { target, seq, rtt_ns, .. } = reply;
            let row = &observed.table.rows()[target];
            if context.schedule.has(target)
                && row.sent().wrapping_sub(seq) < MAX_PINGS_SINCE
                && observed.recent_pings.add_overdue(target, seq, rtt_ns)
                && let Some(listener) = observed.ping_listener.get()
            {
                listener.add_overdue(target, rtt_ns);
            }
        }
    }
}
