//! Chooses the path of each ping, if there are several.
//!
//! Scheduled pings take the paths in turn, so that each has the same weight in the figures. Retries
//! and confirming pings go the other way round. Together they try every path to a silent target
//! before they repeat one.

use probe_common::index::TargetIndex;

use super::{Prober, send::PingReason};

impl Prober {
    /// Steers the pings that are about to leave.
    pub(super) fn choose_paths(&self, targets: &[TargetIndex], reason: PingReason) {
        if self.ports.paths <= 1 {
            return;
        }
        let (rows, paths) = (self.observed.table.rows(), &self.observed.paths);
        for &target in targets {
            let row = &rows[target];
            let path = if reason == PingReason::Schedule {
                paths.next_turn(target)
            } else {
                let unanswered = row.sent().wrapping_sub(row.pong().0);
                paths.turn(target).wrapping_sub(unanswered as u8)
            };
            let round = (self.ports).steer(row.round(), row.sent().wrapping_add(1), path);
            if round != row.round() {
                row.set_round(round);
            }
        }
    }
}
