//! Chooses the source port of each ping, and whether the ping must leave by a socket.
//!
//! | word | meaning |
//! | --- | --- |
//! | [path](paths) | one of the `source_ports` that a target uses in turn |
//! | [escape](escapes) | a silent target's move to the ports that it used longest ago |
//! | [trial](trials) | an extra ping from the port that a target has left, so that it can return |
//!
//! By default, only three pings are sure to leave before a verdict. So the second one takes a path
//! that has answered, and both it and the last one leave by a [socket](sockets). With one path, the
//! last one always follows an escape.

mod escapes;
mod host;
mod paths;
mod sockets;
mod trials;

use heartprobe_rows::in_flight::PingInFlight;
use heartprobe_time::Moment;
use heartprobe_verdicts::loss::LossHistory;
use probe_common::{index::TargetIndex, ports::Ports, row::Row};

pub use self::escapes::ports_used;
pub(crate) use self::host::Host;
use self::{escapes::Escapes, paths::Paths, sockets::SocketChecks, trials::Trials};
use crate::ping_reason::PingReason;

/// How a ping leaves.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Choice {
    /// The source port, as a row encodes it. See [`probe_common::ports`].
    pub(crate) round: u8,
    pub(crate) by_socket: bool,
    /// See [`PingInFlight::is_check`].
    pub(crate) is_check: bool,
    /// Whether a scheduled ping avoids a dead path. It is no measure of loss then.
    pub(crate) is_out_of_turn: bool,
    pub(crate) follows_trial: bool,
}

/// The only owner of that choice. It has no clock, and writes to no row.
pub(crate) struct PortChooser {
    ports: Ports,
    paths: Paths,
    escapes: Escapes,
    trials: Trials,
    sockets: SocketChecks,
}

impl PortChooser {
    pub(crate) fn new(ports: Ports) -> Self {
        let ports = Ports { paths: ports.paths.max(1), ..ports };
        Self {
            ports,
            paths: Paths::new(ports.paths),
            escapes: Escapes::new(ports),
            trials: Trials::default(),
            sockets: SocketChecks::default(),
        }
    }

    pub(crate) fn set_fleet_size(&mut self, targets: usize) {
        self.sockets.fleet_size = targets;
        self.paths.grow(targets);
    }

    /// Returns the round of the next ping to a target that answers and needs no socket. Other
    /// targets take the slower [`Self::choose`].
    #[inline]
    pub(crate) fn routine_round(&mut self, target: TargetIndex, row: &Row) -> Option<u8> {
        if row.pong().0 != row.sent() || self.trials.has(target) || self.sockets.is_pinned(target) {
            return None;
        }
        if self.ports.paths == 1 {
            return Some(row.round());
        }
        let (path, _) = self.paths.choose(target, PingReason::Schedule, 0);
        Some(self.ports.steer(row.round(), row.sent().wrapping_add(1), path))
    }

    /// Chooses how the next ping leaves. `has_raw_frames`: the engine may send raw frames.
    pub(crate) fn choose(
        &mut self,
        host: Host<'_>,
        reason: PingReason,
        has_raw_frames: bool,
    ) -> Choice {
        let Host { target, row, class, .. } = host;
        let mut choice = Choice { round: row.round(), ..Choice::default() };
        // The kernel chooses the port of a connection.
        if class.probe.is_connection() {
            return choice;
        }
        let mut unanswered = row.sent().wrapping_sub(row.pong().0);
        if self.trials.has(target) {
            unanswered = self.trials.unanswered(host);
            choice.follows_trial = self.trials.was_last(host);
            choice.round = self.trials.choose(host, reason);
        }
        let is_last = unanswered > 0 && self.escapes.count_ping(host, reason, unanswered);
        // With confirmation or a long timeout, it leaves before the misses that cause an escape.
        // With several paths, a port that has answered is safer: routers hash a fresh one again.
        if is_last && self.ports.paths == 1 && host.missed == 0 && !host.is_blind {
            choice.round = self.escape_early(host);
        }
        if self.ports.paths > 1 {
            let path;
            (path, choice.is_out_of_turn) = self.paths.choose(target, reason, unanswered);
            choice.round = self.ports.steer(choice.round, row.sent().wrapping_add(1), path);
        }
        if has_raw_frames && class.egress.is_usual() {
            let is_pinned = self.sockets.is_pinned(target);
            choice.is_check = unanswered == 1 && !is_pinned;
            choice.by_socket =
                is_pinned || is_last || sockets::is_due(host, unanswered, self.ports.paths);
        }
        choice
    }

    /// Returns whether a target has answered only the pings from sockets.
    #[inline]
    pub(crate) fn needs_sockets(&self, target: TargetIndex) -> bool {
        self.sockets.is_pinned(target)
    }

    /// Notes a ping that has left by `path`.
    #[inline]
    pub(crate) fn note_sent(&mut self, flight: PingInFlight, path: u8) {
        self.paths.note_sent(flight, path);
        if flight.is_trial {
            self.trials.note_sent(flight);
        }
    }

    /// Notes an answered ping other than a trial. `loss` returns the target's history with it.
    #[inline]
    pub(crate) fn note_answer(
        &mut self,
        flight: PingInFlight,
        path: u8,
        row: &Row,
        loss: impl FnOnce() -> LossHistory,
    ) {
        self.paths.note_answer(flight.target, path);
        self.sockets.note_answer(flight, row, loss);
        self.trials.queue(flight.target);
    }

    /// Notes an unanswered ping of any kind.
    pub(crate) fn note_unanswered(&mut self, host: Host<'_>, flight: PingInFlight, now: Moment) {
        if flight.is_trial {
            self.trials.note_miss(host, now);
        } else if flight.is_check {
            self.sockets.acquit(host.target);
        }
    }

    /// Returns the round for a target whose run of missed pings has grown by `flight`.
    pub(crate) fn after_miss(&mut self, host: Host<'_>, flight: PingInFlight, now: Moment) -> u8 {
        let round =
            if self.escapes.note_miss(host, flight) { self.escape(host) } else { host.row.round() };
        self.trials.note_silence(host, now);
        round
    }

    /// Escapes before any miss. The pongs may only be late, so repeats take no further port.
    fn escape_early(&mut self, host: Host<'_>) -> u8 {
        if let Some(round) = self.escapes.repeat_early(host) {
            if host.class.retries {
                self.trials.begin(host);
            }
            return round;
        }
        let round = self.escape(host);
        self.escapes.note_early(host, round);
        round
    }

    fn escape(&mut self, host: Host<'_>) -> u8 {
        // With several paths, one miss moves no target, so no loss can fade.
        if self.ports.paths > 1 || !host.class.retries || host.class.probe.is_connection() {
            return self.ports.next_round(host.row.round());
        }
        let may_return = self.trials.begin(host);
        self.escapes.next_round(host, may_return)
    }

    /// Takes the targets that may [want a trial](Self::wants_trial).
    pub(crate) fn take_trial_candidates(&mut self, now: Moment) -> Vec<TargetIndex> {
        self.trials.take_queued(now)
    }

    pub(crate) fn wants_trial(&self, host: Host<'_>, now: Moment) -> bool {
        self.trials.is_due(host, now)
    }

    /// Forgets a target that was removed, or that another prober has now.
    pub(crate) fn forget(&mut self, target: TargetIndex) {
        self.trials.forget(target);
        self.sockets.acquit(target);
    }

    /// Drops outdated state. Call it every few seconds.
    pub(crate) fn expire(&mut self, now: Moment) {
        self.trials.shrink();
        self.sockets.expire(now);
    }
}
