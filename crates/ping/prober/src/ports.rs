//! Chooses the source port of each ping, and whether the ping must leave by a socket.

mod escapes;
mod host;
mod paths;
mod sockets;
mod trials;

use heartprobe_rows::in_flight::PingInFlight;
use heartprobe_time::Moment;
use heartprobe_verdicts::loss::LossHistory;
use probe_common::{index::TargetIndex, ports::Ports};

pub use self::escapes::ports_used;
pub(crate) use self::host::{Batch, Host};
use self::{paths::Paths, sockets::SocketChecks, trials::Detours};
use crate::ping_reason::PingReason;

/// How a ping leaves.
pub(crate) struct Choice {
    pub(crate) round: u8,
    pub(crate) by_socket: bool,
}

/// The only owner of that choice.
pub(crate) struct PortChooser {
    ports: Ports,
    paths: Paths,
    trials: Detours,
    sockets: SocketChecks,
}

impl PortChooser {
    pub(crate) fn new(ports: Ports) -> Self {
        let mut sockets = SocketChecks::default();
        sockets.paths = ports.paths;
        Self {
            ports,
            paths: Paths::default(),
            trials: Detours::default(),
            sockets,
        }
    }

    pub(crate) fn set_fleet_size(&mut self, targets: usize) {
        self.sockets.targets = targets;
        if self.ports.paths > 1 {
            self.paths.grow(targets);
        }
    }

    pub(crate) fn choose(&mut self, host: Host<'_>, batch: Batch) -> Choice {
        let round = if self.ports.paths > 1 {
            self.paths.choose(self.ports, host, batch)
        } else {
            self.trials.choose(host, batch)
        };
        let by_socket = batch.has_raw_frames
            && !host.class.probe.is_connection()
            && host.class.egress.is_usual()
            && self.sockets.is_due(host.target, host.row, batch.now);
        Choice { round, by_socket }
    }

    pub(crate) fn note_sent(&mut self, target: TargetIndex, path: u8, reason: PingReason) {
        self.paths.note_sent(self.ports, target, path, reason);
    }

    pub(crate) fn note_answer(&mut self, target: TargetIndex, path: u8) {
        self.paths.note_answer(target, path);
    }

    pub(crate) fn note_miss(&mut self, flight: PingInFlight) {
        self.trials.note_miss(flight);
    }

    pub(crate) fn escape(&mut self, host: Host<'_>, missed: u32, now: Moment) -> u8 {
        self.trials.escape(self.ports, host, missed, now)
    }

    pub(crate) fn lost(&self, target: TargetIndex, missed: u32, history: LossHistory) -> u32 {
        self.trials.lost(target, missed, history)
    }

    pub(crate) fn forget(&mut self, target: TargetIndex) {
        self.trials.forget(target);
    }

    pub(crate) fn shrink(&mut self) {
        self.trials.shrink();
    }
}
