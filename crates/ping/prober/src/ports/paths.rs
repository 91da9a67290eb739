//! Chooses the path of each ping, if there are several.
//!
//! Scheduled pings take the paths in turn, so that each has the same weight in the figures. The
//! first retry or confirming ping takes the path that last answered. Later ones go through the
//! paths in reverse, so that a silent target is soon tried on every path.

use probe_common::{index::TargetIndex, ports::Ports};

use super::host::{Batch, Host};
use crate::ping_reason::PingReason;

#[derive(Default)]
pub(super) struct Paths(Vec<TargetPaths>);

#[derive(Clone, Copy, Default)]
struct TargetPaths {
    turn: u8,
    last_sent: u8,
    last_answered: u8,
}

impl Paths {
    pub(super) fn grow(&mut self, targets: usize) {
        self.0
            .resize(targets.max(self.0.len()), TargetPaths::default());
    }

    pub(super) fn note_sent(
        &mut self,
        ports: Ports,
        target: TargetIndex,
        path: u8,
        reason: PingReason,
    ) {
        if let Some(paths) = self.0.get_mut(target.get()) {
            paths.last_sent = path;
            paths.turn = (paths.turn + u8::from(reason == PingReason::Schedule)) % ports.paths;
        }
    }

    pub(super) fn note_answer(&mut self, target: TargetIndex, path: u8) {
        if let Some(paths) = self.0.get_mut(target.get()) {
            paths.last_answered = path;
        }
    }

    /// Returns the round of the next ping.
    pub(super) fn choose(&self, ports: Ports, host: Host<'_>, batch: Batch) -> u8 {
        let (Host { target, row, class }, reason) = (host, batch.reason);
        let paths = self.0[target.get()];
        let unanswered = row.sent().wrapping_sub(row.pong().0);
        let mut path = match reason {
            PingReason::Schedule => paths.turn + 1,
            _ => paths.turn.wrapping_sub(unanswered as u8),
        };
        // A missed confirming ping counts towards a death, and its path may be the next in
        // turn. If no retry can make up for that, the verdict comes before the figure.
        let lacks_retries =
            class.confirm_interval.is_some() && (batch.are_retries_scarce || !class.retries);
        let last = paths.last_sent;
        // A path can repeat if the silence did not begin with a scheduled ping.
        let repeats = reason != PingReason::Schedule && path % ports.paths == last;
        if unanswered == 1 && reason != PingReason::Schedule && !lacks_retries {
            // Engines with raw frames send this ping through a socket. On a dead path, that
            // check could not show that the raw frames are at fault.
            path = paths.last_answered;
        } else if unanswered > 0 && (lacks_retries || repeats) {
            path = last.wrapping_sub(1);
        }
        ports.steer(row.round(), row.sent().wrapping_add(1), path)
    }
}
