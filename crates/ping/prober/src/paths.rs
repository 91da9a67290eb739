//! Chooses the path of each ping, if there are several.
//!
//! Scheduled pings take the paths in turn, so that each has the same weight in the figures. The
//! first retry or confirming ping takes the path that last answered. Later ones go through the
//! paths in reverse, so that a silent target is soon tried on every path.

use heartprobe_os::clock::Clock;
use probe_common::index::TargetIndex;

use super::{Prober, sending::PingReason};

impl Prober {
    /// Steers the pings that are about to leave.
    pub(super) fn choose_paths(
        &self,
        targets: &[TargetIndex],
        reason: PingReason,
        clock: &dyn Clock,
    ) {
        if self.context.ports.paths <= 1 {
            return;
        }
        let is_scarce = self.follow_ups.retries.are_scarce(clock.monotonic());
        let (rows, paths) = (
            self.context.observed.table.rows(),
            &self.context.observed.paths,
        );
        for &target in targets {
            let row = &rows[target];
            let unanswered = row.sent().wrapping_sub(row.pong().0);
            let mut path = match reason {
                PingReason::Schedule => paths.turn(target) + 1,
                _ => paths.turn(target).wrapping_sub(unanswered as u8),
            };
            // A missed confirming ping counts towards a death, and its path may be the next in
            // turn. If no retry can make up for that, the verdict comes before the figure.
            let class = self.context.class(row);
            let lacks_retries = class.confirm_interval.is_some() && (is_scarce || !class.retries);
            let last = paths.last_sent(target);
            // A path can repeat if the silence did not begin with a scheduled ping.
            let repeats = reason != PingReason::Schedule && path % self.context.ports.paths == last;
            if unanswered == 1 && reason != PingReason::Schedule && !lacks_retries {
                // Engines with raw frames send this ping through a socket. On a dead path, that
                // check could not show that the raw frames are at fault.
                path = paths.last_answered(target);
            } else if unanswered > 0 && (lacks_retries || repeats) {
                path = last.wrapping_sub(1);
            }
            let round = (self.context.ports).steer(row.round(), row.sent().wrapping_add(1), path);
            if round != row.round() {
                row.set_round(round);
            }
        }
    }
}
