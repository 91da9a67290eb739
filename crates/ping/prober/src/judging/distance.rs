//! Tells a host that is far away from one that has become slow.
//!
//! The receivers mark each pong after `late_after`, and only those are compared with the host's
//! distance. The prompt pong of a healthy host runs none of this code. So a host's shorter times
//! are noted when its state changes, and from the pong before a marked one.

use std::time::Duration;

use heartprobe_rows::in_flight::PingInFlight;
use heartprobe_verdicts::verdict::{Outcome, PingState};
use probe_common::{index::TargetIndex, row::Row};

use crate::Prober;

impl Prober {
    /// Counts a pong that came after `late_after`, and returns its outcome.
    #[inline(never)]
    pub(super) fn judge_slow_pong(
        &self,
        row: &Row,
        flight: PingInFlight,
        before: PingState,
    ) -> Outcome {
        let target = flight.target;
        let states = &self.context.observed.target_states;
        // Only the first answered retry counts.
        if !flight.is_retry || before.missed > 0 {
            states.count_late(target);
        }
        if let Some((_, rtt_ns)) = states.previous_pong(target, row) {
            self.context.observed.distances.note(target, self.context.class(row), rtt_ns);
        }
        self.note_distance(target);
        if !self.is_only_distant(target, row, flight.seq) {
            Outcome::Late
        } else if self.is_overloaded(row) {
            Outcome::Loaded
        } else {
            Outcome::Good
        }
    }

    /// Returns whether a host's distance explains that its pong came after `late_after`.
    #[inline(never)]
    pub(super) fn is_only_distant(&self, target: TargetIndex, row: &Row, seq: u32) -> bool {
        let class = self.context.class(row);
        let limit = self.context.observed.distances.late_after(target, class);
        let (_, rtt_ns) = self.context.pong(target, row, seq);
        limit > class.late_after && Duration::from_nanos(rtt_ns) <= limit
    }

    /// Notes the round-trip time of a host's newest pong.
    #[inline(never)]
    pub(super) fn note_distance(&self, target: TargetIndex) {
        let observed = &self.context.observed;
        let class = self.context.class(self.context.row(target));
        observed.distances.note(target, class, observed.pong(target).1);
    }
}
